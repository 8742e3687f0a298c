/**
 * Holds a response back until its session's write has ended. A browser follows a redirect as soon as it has the headers, possibly to
 * another instance, and the session libraries do not always wait for their store.
 *
 * The bytes wait in the connection, so the response behaves as it does on a slow network. `cork()` would not do: `end()` undoes it.
 */
import { subscribe } from 'node:diagnostics_channel'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'

const sessionWrites = new WeakMap<Socket, Set<Promise<unknown>>>()
const openResponses = new Map<Socket, Set<ServerResponse>>()
let isTracking = false

/** Makes each chunk wait for the promises that are in the returned set when it is sent. Later promises do not hold it up. */
function delayChunks(socket: Socket): Set<Promise<unknown>> {
  const writes = new Set<Promise<unknown>>()
  const delayed =
    <Given extends unknown[]>(send: (...given: Given) => void) =>
    (...given: Given): void => {
      if (writes.size === 0) return send(...given)
      Promise.allSettled(writes)
        .then(() => send(...given))
        .catch((error: Error) => socket.destroy(error))
    }
  socket._write = delayed(socket._write.bind(socket))
  if (socket._writev) socket._writev = delayed(socket._writev.bind(socket))
  sessionWrites.set(socket, writes)
  return writes
}

/** Sends nothing more to the client until `write` has ended. Leaves WebSockets, HTTP/2 and requests without a connection alone. */
export function holdResponse(request: (IncomingMessage & { readonly upgrade?: boolean }) | undefined, write: Promise<unknown>): void {
  if (request?.httpVersionMajor !== 1 || request.upgrade === true || !(request.socket instanceof Socket)) return
  const writes = sessionWrites.get(request.socket) ?? delayChunks(request.socket)
  const end = (): void => void writes.delete(write)
  writes.add(write)
  write.then(end, end)
}

/** Starts to record the open responses of this process, because the libraries do not tell a store which request destroys a session. */
export function trackResponses(): void {
  if (isTracking) return
  isTracking = true
  subscribe('http.server.request.start', (message) => {
    const { socket, response } = message as { socket: Socket; response: ServerResponse }
    // A pipelined response emits no `close` if its connection ends before its turn.
    if (!openResponses.has(socket)) socket.once('close', () => openResponses.delete(socket))
    const responses = (openResponses.get(socket) ?? new Set()).add(response)
    openResponses.set(socket, responses)
    response.once('close', () => responses.delete(response))
  })
}

/** Like `holdResponse`, for each open response that `matches`. */
export function holdResponses(matches: (response: ServerResponse) => boolean, write: Promise<unknown>): void {
  for (const responses of openResponses.values()) for (const response of responses) if (matches(response)) holdResponse(response.req, write)
}
