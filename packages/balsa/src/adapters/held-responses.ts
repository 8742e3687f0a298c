/**
 * Holds a response back until its session's write has ended. A browser follows a redirect as soon as it has the headers, possibly to
 * another instance, and the session libraries do not always wait for their store.
 *
 * The bytes wait in the connection, or in the stream of HTTP/2, so the response behaves as it does on a slow network.
 * `cork()` would not do: `end()` undoes it.
 */
import { subscribe } from 'node:diagnostics_channel'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { ServerHttp2Stream } from 'node:http2'
import { type Server, Socket } from 'node:net'
import type { Duplex } from 'node:stream'

type HeldRequest = IncomingMessage & { readonly upgrade?: boolean; readonly stream?: ServerHttp2Stream }
type Writes = Set<Promise<unknown>>

const sessionWrites = new WeakMap<Duplex, Writes>()
const openResponses = new Map<Duplex, Set<ServerResponse>>()
const trackedServers = new WeakSet<Server>()
let isTracking = false

/** Makes each chunk wait for the promises that are in the returned set when it is sent. Later promises do not hold it up. */
function delayChunks(output: Duplex): Writes {
  const writes: Writes = new Set()
  output._write = delayed(output, writes, output._write.bind(output))
  if (output._writev) output._writev = delayed(output, writes, output._writev.bind(output))
  sessionWrites.set(output, writes)
  return writes
}

function delayed<Given extends unknown[]>(output: Duplex, writes: Writes, send: (...given: Given) => void): (...given: Given) => void {
  return (...given) => {
    if (writes.size === 0) return send(...given)
    Promise.allSettled(writes)
      .then(() => send(...given))
      .catch((error: Error) => output.destroy(error))
  }
}

/** Like `delayChunks`. `server.close()` destroys each connection whose response has ended, so that must wait for the held bytes. */
function delayConnection(socket: Socket): Writes {
  const writes = delayChunks(socket)
  const destroy = socket.destroy.bind(socket)
  socket.destroy = (error) => {
    const [response] = openResponses.get(socket) ?? []
    if (error || writes.size === 0 || !response?.writableEnded) return destroy(error)
    void Promise.allSettled(writes).then(() => setImmediate(() => socket.destroy()))
    return socket
  }
  return writes
}

function holdUntil(writes: Writes, write: Promise<unknown>): void {
  const end = (): void => void writes.delete(write)
  writes.add(write)
  write.then(end, end)
}

/** Like `delayChunks`. HTTP/2 sends the headers and the end of a stream apart from its chunks. */
function delayStream(stream: ServerHttp2Stream): Writes {
  const writes = delayChunks(stream)
  const respond = stream.respond.bind(stream)
  stream._final = delayed(stream, writes, stream._final.bind(stream))
  stream.respond = (headers, options) => {
    if (writes.size === 0) return respond(headers, options)
    // Node.js would otherwise send default headers before the first chunk.
    Object.defineProperty(stream, 'headersSent', { value: true, configurable: true })
    const responding = Promise.allSettled(writes).then(() => {
      Reflect.deleteProperty(stream, 'headersSent')
      if (!stream.destroyed && !stream.closed) respond(headers, options)
    })
    holdUntil(
      writes,
      responding.catch((error: Error) => stream.destroy(error)),
    )
  }
  return writes
}

/** Sends nothing more of the response until `write` has ended. Leaves WebSockets and requests without a connection alone. */
export function holdResponse(request: HeldRequest | undefined, write: Promise<unknown>): void {
  if (request?.httpVersionMajor === 2 && typeof request.stream?.respond === 'function')
    holdUntil(sessionWrites.get(request.stream) ?? delayStream(request.stream), write)
  else if (request?.httpVersionMajor === 1 && request.upgrade !== true && request.socket instanceof Socket)
    holdUntil(sessionWrites.get(request.socket) ?? delayConnection(request.socket), write)
}

function track(output: Duplex, response: ServerResponse): void {
  // A pipelined response emits no `close` if its connection ends before its turn.
  if (!openResponses.has(output)) output.once('close', () => openResponses.delete(output))
  const responses = (openResponses.get(output) ?? new Set()).add(response)
  openResponses.set(output, responses)
  response.once('close', () => responses.delete(response))
}

/** Starts to record the open responses of this process, because the libraries do not tell a store which request destroys a session. */
export function trackResponses(): void {
  if (isTracking) return
  isTracking = true
  subscribe('http.server.request.start', (message) => {
    const { socket, response } = message as { socket: Socket; response: ServerResponse }
    track(socket, response)
  })
  // No channel has the responses of HTTP/2, so each such server is found by its first connection.
  subscribe('net.server.socket', (message) => {
    const { server } = (message as { socket: { server?: Server } }).socket
    // A first listener for `request` would change how a server of plain streams responds.
    if (!server || trackedServers.has(server) || !('updateSettings' in server) || server.listenerCount('request') === 0) return
    trackedServers.add(server)
    server.prependListener('request', ({ stream }: HeldRequest, response: ServerResponse) => stream && track(stream, response))
  })
}

/** Like `holdResponse`, for each open response that `matches`. */
export function holdResponses(matches: (response: ServerResponse) => boolean, write: Promise<unknown>): void {
  for (const responses of openResponses.values()) for (const response of responses) if (matches(response)) holdResponse(response.req, write)
}
