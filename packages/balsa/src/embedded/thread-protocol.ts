/** The messages between an application and its member's thread. Store calls travel as the native protocol, on a port of their own. */
import type { MessagePort } from 'node:worker_threads'
import { BalsaError, type Connection, type ConnectionHandlers, type ErrorCode, messageOf } from '@balsa/raft'
import type { Logger } from '@balsa/server'
import type { ManagementRequest } from './management.js'
import type { StoreSettings } from './store-options.js'

export type ThreadCall =
  | { readonly type: 'open'; readonly settings: StoreSettings; readonly logs: boolean }
  | { readonly type: 'manage'; readonly request: ManagementRequest }
  | { readonly type: 'close' }

export type ToMember =
  | (ThreadCall & { readonly id: number })
  | { readonly type: 'abort' }
  | { readonly type: 'connect'; readonly port: MessagePort }

export type FromMember =
  | { readonly type: 'result'; readonly id: number; readonly result: unknown }
  | { readonly type: 'error'; readonly id: number; readonly error: PlainError }
  | { readonly type: 'log'; readonly level: keyof Logger; readonly fields: object; readonly message: string }
  | { readonly type: 'warning'; readonly message: string }
  | { readonly type: 'stopped'; readonly error: PlainError | null }

/** Structured cloning would drop the class, code and hint of a BalsaError. */
interface PlainError {
  readonly code: ErrorCode
  readonly message: string
  readonly hint: string | undefined
}

export function toPlain(error: unknown): PlainError {
  if (error instanceof BalsaError) return { code: error.code, message: error.message, hint: error.hint }
  return { code: 'INVARIANT', message: `the member's thread failed: ${messageOf(error)}`, hint: undefined }
}

export const fromPlain = ({ code, message, hint }: PlainError): BalsaError => new BalsaError(code, message, { hint })

/** Frames between threads are copied in memory, so nothing can corrupt them on the way. */
export const noChecksum = (): number => 0

/** Wraps a port as one end of a byte stream. The limit on calls in flight and watch flow control bound the port's queue. */
export const portConnection = (port: MessagePort): Connection => ({
  // Posting a view would clone the whole buffer behind it.
  write: (bytes) => port.postMessage(bytes.length === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes)),
  bufferedBytes: 0,
  close: () => port.close(),
})

export function readPort(port: MessagePort, handlers: ConnectionHandlers): void {
  port.on('message', (bytes: Uint8Array) => handlers.onData(bytes))
  port.once('close', () => handlers.onClose('the member is stopping or restarting'))
}
