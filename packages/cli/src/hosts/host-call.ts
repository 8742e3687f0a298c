/** Makes one call on an operator's connection (node/host/operator/protocol.ts), and then closes it. */
import { type IncomingMessage, request } from 'node:http'
import { json } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { ERROR_TRAILER, errorFrom, type OperatorCall, pathOfCall, type ReportedError } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import type { HostSocket } from './host-dialer.js'

export interface Connection extends HostSocket {
  /** How long the host may send nothing. It sends a sign of life every second until it responds. */
  readonly silenceMs: number
}

/** Resolves with the response once it begins. */
function send({ socket, silenceMs }: Connection, call: OperatorCall, body?: AsyncIterable<Uint8Array>): Promise<IncomingMessage> {
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>()
  const headers = { Connection: 'keep-alive', ...(body && { Expect: '100-continue' }) }
  const sent = request({ createConnection: () => socket, method: 'POST', path: pathOfCall(call), headers }, resolve).on('error', reject)
  socket.setTimeout(silenceMs, () => socket.destroy(new Error(`it has sent nothing for ${silenceMs} ms`)))
  if (body === undefined) sent.end()
  else sent.once('continue', () => void pipeline(body, sent).catch(reject))
  return promise
}

async function accepted(response: IncomingMessage): Promise<IncomingMessage> {
  if (response.statusCode === 200) return response
  throw errorFrom((await json(response)) as ReportedError)
}

function lost({ name, socket }: Connection, { type }: OperatorCall, cause: unknown): BalsaError {
  if (cause instanceof BalsaError) return cause
  const message = `the connection to the host ${name} was lost: ${messageOf(socket.errored ?? cause)}`
  if (type !== 'report' && type !== 'backup') return new BalsaError('OUTCOME_UNKNOWN', message, { cause })
  return new BalsaError('UNAVAILABLE', message, { cause, hint: "Read that host's log, and try again." })
}

/** Returns the call's result. Throws the host's error, or OUTCOME_UNKNOWN if a change got no response. */
export async function callHost(connection: Connection, call: OperatorCall, body?: AsyncIterable<Uint8Array>): Promise<unknown> {
  try {
    return await json(await accepted(await send(connection, call, body)))
  } catch (error) {
    throw lost(connection, call, error)
  } finally {
    connection.socket.destroy()
  }
}

/** Yields the bytes of the response. Throws unless the host has sent all of them. */
export async function* download(connection: Connection, call: OperatorCall, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const abort = (): void => void connection.socket.destroy(new Error('interrupted'))
  signal.addEventListener('abort', abort)
  try {
    signal.throwIfAborted()
    const response = await accepted(await send(connection, call))
    yield* response
    const failure = response.trailers[ERROR_TRAILER]
    if (failure !== undefined) throw errorFrom(JSON.parse(decodeURIComponent(failure)) as ReportedError)
  } catch (error) {
    throw lost(connection, call, error)
  } finally {
    signal.removeEventListener('abort', abort)
    connection.socket.destroy()
  }
}
