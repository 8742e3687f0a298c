/** The control messages between an application and its member's thread. Store calls use the native protocol on a separate port. */
import type { MessagePort } from 'node:worker_threads'
import { BalsaError, type ErrorCode } from '@balsa/raft'
import type { Connection, ConnectionHandlers, Logger } from '@balsa/raft/internal'
import { messageOf } from '@balsa/util/internal'
import type { ManagementRequest } from './management.js'
import type { StoreSettings } from './store-options.js'

export type ThreadCall =
  | { readonly type: 'open'; readonly settings: StoreSettings; readonly logs: boolean }
  | { readonly type: 'manage'; readonly request: ManagementRequest }
  | { readonly type: 'close' }

export type ToMember =
  (ThreadCall & { readonly id: number }) | { readonly type: 'abort' } | { readonly type: 'connect'; readonly port: MessagePort }

export type FromMember =
  | { readonly type: 'result'; readonly id: number; readonly result: unknown }
  | { readonly type: 'error'; readonly id: number; readonly error: PlainError }
  | { readonly type: 'log'; readonly level: keyof Logger; readonly fields: object; readonly message: string }
  | { readonly type: 'warning'; readonly message: string }
  | { readonly type: 'locked'; readonly error: PlainError }
  | { readonly type: 'stopped'; readonly error: PlainError | null }

/** A BalsaError as plain data. Structured cloning of the error itself would drop its class, code and hint. */
export interface PlainError {
  readonly code: ErrorCode
  readonly message: string
  readonly hint: string | undefined
}

export function toPlain(error: unknown): PlainError {
  if (error instanceof BalsaError) return { code: error.code, message: error.message, hint: error.hint }
  return { code: 'INVARIANT', message: `the member's thread failed: ${messageOf(error)}`, hint: undefined }
}

export const fromPlain = ({ code, message, hint }: PlainError): BalsaError => new BalsaError(code, message, { hint })

/** A constant checksum: frames between threads are copied in memory, so they cannot be corrupted in transit. */
export const noChecksum = (): number => 0

/** Wraps a port as one end of a byte stream. The in-flight call limit and watch flow control keep the port's queue bounded. */
export const portConnection = (port: MessagePort): Connection => ({
  // Copy a partial view first, because posting it would clone its whole underlying buffer.
  write: (bytes) => port.postMessage(bytes.length === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes)),
  bufferedBytes: 0,
  close: () => port.close(),
})

export function readPort(port: MessagePort, handlers: ConnectionHandlers): void {
  port.on('message', (bytes: Uint8Array) => handlers.onData(bytes))
  port.once('close', () => handlers.onClose('the member is stopping or restarting'))
}
