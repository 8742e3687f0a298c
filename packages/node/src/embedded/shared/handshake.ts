/**
 * How a connection to a shared store's member begins. The member listens at the entry `m-SECRET` of the sockets directory. The caller sends
 * one line of JSON, and the member responds with one when it is ready:
 *
 *     purpose   result          then
 *     attach    a Greeting      the connection stays idle, and closes when the directory's lock is free
 *     store                     the native protocol, without checksums
 *     manage    the call's      the connection closes
 *     client                    the protocols of a client port
 *
 * For example, `mail` first sends `attach`, and keeps that connection to learn when the member in `web` is gone. It then opens a second one
 * with `store` for its calls, and a third with `manage` for `store.status()`.
 *
 * Each line has a `proof` that its sender knows the entry's name. A Windows pipe lacks the directory's permissions, and another user
 * can take its name once the member is dead. Releases must be able to share a store, so fields may only be added.
 */
import { hash, timingSafeEqual } from 'node:crypto'
import type { Socket } from 'node:net'
import type { ManagementRequest } from '../management.js'
import { fromPlain, type PlainError } from '../thread-protocol.js'
import type { OpenerRole } from './openings.js'

export type Hello =
  | { readonly purpose: 'attach'; readonly role: OpenerRole }
  | { readonly purpose: 'store' | 'client' }
  | { readonly purpose: 'manage'; readonly request: ManagementRequest }

export interface Greeting {
  /** The cluster version that the store has, or is about to have. */
  readonly clusterVersion: number
  /** The member's options, as `describeOptions` gives them. */
  readonly options: Readonly<Record<string, string>>
  /** When the member's process opened the store, as the time of its entry. */
  readonly openedMs: number
}

interface Reply {
  readonly result?: unknown
  readonly error?: PlainError
}

type Sender = 'caller' | 'member'

const MAX_LINE_BYTES = { caller: 64 * 1024, member: 16 * 1024 * 1024 }
const NEWLINE = 0x0a

const proofOf = (sender: Sender, name: string): string => hash('sha256', `${sender} ${name}`)

/** JSON has no Infinity, which deadlines and statuses use. */
const keepInfinity = (_key: string, value: unknown): unknown =>
  typeof value === 'number' && !Number.isFinite(value) ? { $number: String(value) } : value
const restoreInfinity = (_key: string, value: unknown): unknown =>
  typeof value === 'object' && value !== null && '$number' in value ? Number(value.$number) : value

function send(socket: Socket, sender: Sender, name: string, message: Hello | Reply): void {
  socket.write(`${JSON.stringify({ ...message, proof: proofOf(sender, name) }, keepInfinity)}\n`)
}

/** Reads the other side's line, after which that side waits. Rejects, and closes the socket, unless the line has the proof. */
function receive(socket: Socket, sender: Sender, name: string): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let bytes = 0
    const onData = (chunk: Buffer): void => {
      chunks.push(chunk)
      bytes += chunk.length
      if (bytes > MAX_LINE_BYTES[sender]) return void socket.destroy()
      if (chunk.at(-1) !== NEWLINE) return
      socket.off('data', onData)
      try {
        const message = JSON.parse(Buffer.concat(chunks).toString(), restoreInfinity) as { readonly proof: unknown }
        if (timingSafeEqual(Buffer.from(String(message.proof)), Buffer.from(proofOf(sender, name)))) resolve(message)
        else socket.destroy()
      } catch {
        socket.destroy()
      }
    }
    socket.on('data', onData).on('error', reject)
    socket.once('close', () => reject(new Error('the connection was closed')))
  })
}

/** Resolves to the result. Rejects with the member's BalsaError, or with another error if the connection fails. */
export async function greet(socket: Socket, name: string, hello: Hello): Promise<unknown> {
  send(socket, 'caller', name, hello)
  const { result, error } = (await receive(socket, 'member', name)) as Reply
  if (error !== undefined) throw fromPlain(error)
  return result
}

export const receiveHello = (socket: Socket, name: string): Promise<Hello> => receive(socket, 'caller', name) as Promise<Hello>
export const reply = (socket: Socket, name: string, message: Reply): void => send(socket, 'member', name, message)
