/**
 * Holds a response back until its session's write has ended. A browser follows a redirect as soon as it has the headers, possibly to
 * another instance, and the session libraries do not always wait for their store.
 *
 * Ann posts her password to instance A, which starts to write `sessions/ann` and responds with a redirect to `/account`. If the headers
 * left at once, instance B could get that request first, and find no session. So A holds them until the write has ended. If it fails, she
 * gets a 503 in place of the redirect. Cutting the connection instead would make her browser repeat the POST.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe } from 'node:diagnostics_channel'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { ServerHttp2Stream } from 'node:http2'
import { type Server, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { heldConnection, type HeldOutput, heldStream } from './held-output.js'

type HeldRequest = IncomingMessage & { readonly upgrade?: boolean; readonly stream?: ServerHttp2Stream }

const heldStreams = new WeakMap<ServerHttp2Stream, HeldOutput>()
const heldConnections = new WeakMap<Socket, HeldOutput>()
/** Arrays, because the tables that a busy Set discards keep its former members alive (see NumberMap). */
const openResponses = new Map<Duplex, ServerResponse[]>()
const trackedServers = new WeakSet<Server>()
let isTracking = false
let requestContext: AsyncLocalStorage<IncomingMessage> | undefined

/** Sends nothing more of the response until `write` has ended. Leaves WebSockets and requests without a connection alone. */
export function holdResponse(request: HeldRequest | undefined, write: Promise<unknown>, replacesIfFailed = false): void {
  if (request?.httpVersionMajor === 2 && typeof request.stream?.respond === 'function')
    heldStreams.getOrInsertComputed(request.stream, heldStream).holdUntil(write, replacesIfFailed)
  else if (request?.httpVersionMajor === 1 && request.upgrade !== true && request.socket instanceof Socket)
    heldConnections.getOrInsertComputed(request.socket, heldConnection).holdUntil(write, replacesIfFailed)
}

function track(output: Duplex, response: ServerResponse): void {
  // A pipelined response emits no `close` if its connection ends before its turn.
  if (!openResponses.has(output)) output.once('close', () => openResponses.delete(output))
  const responses = openResponses.getOrInsert(output, [])
  responses.push(response)
  response.once('close', () => responses.splice(responses.indexOf(response), 1))
  requestContext?.enterWith(response.req)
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
export function holdResponses(matches: (response: ServerResponse) => boolean, write: Promise<unknown>, replacesIfFailed = false): void {
  for (const responses of openResponses.values())
    for (const response of responses.filter(matches)) holdResponse(response.req, write, replacesIfFailed)
}

/** Has the request in whose asynchronous context it is read. It is filled from the first call on, so that only its users pay for it. */
export const followRequests = (): AsyncLocalStorage<IncomingMessage> => (requestContext ??= new AsyncLocalStorage())
