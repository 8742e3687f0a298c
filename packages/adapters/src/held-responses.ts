/**
 * Holds a response back until its session's write has ended. A browser follows a redirect as soon as it has the headers, possibly to
 * another instance, and the session libraries do not always wait for their store.
 *
 * Ann posts her password to instance A, which starts to write `sessions/ann` and responds with a redirect to `/account`. If the headers
 * left at once, instance B could get that request first, and find no session. So A holds them until the write has ended. If it fails, she
 * gets a 503 in place of the redirect. Cutting the connection instead would make her browser repeat the POST.
 */
import { subscribe } from 'node:diagnostics_channel'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { ServerHttp2Stream } from 'node:http2'
import { type Server, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { heldConnection, type HeldOutput, heldStream } from './held-output.js'
import { hiddenField } from './hidden-field.js'

type HeldRequest = IncomingMessage & { readonly upgrade?: boolean; readonly stream?: ServerHttp2Stream }

/** What becomes of a response that was made before the write failed: it is sent as it is, or a 503 replaces it. */
export type IfFailed = 'send' | 'replace'

const heldOutputs = new WeakMap<Duplex, HeldOutput>()
/** Arrays, because the tables that a busy Set discards keep its former members alive (see NumberMap). */
const openResponses = new Map<Duplex, ServerResponse[]>()
const responsesOfRequests = hiddenField<IncomingMessage, ServerResponse>()
const abandonListeners = hiddenField<IncomingMessage, readonly (() => void)[]>()
const trackedServers = new WeakSet<Server>()
let isTracking = false

function hold<Output extends Duplex>(
  output: Output,
  create: (output: Output) => HeldOutput,
  write: Promise<unknown>,
  ifFailed: IfFailed,
): void {
  const held = heldOutputs.get(output) ?? create(output)
  heldOutputs.set(output, held)
  held.holdUntil(write, ifFailed === 'replace')
}

/** Sends nothing more of the response until `write` has ended. Leaves WebSockets and requests without a connection alone. */
export function holdResponse(request: HeldRequest | undefined, write: Promise<unknown>, ifFailed: IfFailed = 'send'): void {
  if (request?.httpVersionMajor === 2 && typeof request.stream?.respond === 'function') hold(request.stream, heldStream, write, ifFailed)
  else if (request?.httpVersionMajor === 1 && request.upgrade !== true && request.socket instanceof Socket)
    hold(request.socket, heldConnection, write, ifFailed)
}

function track(output: Duplex, response: ServerResponse): void {
  // A pipelined response emits no `close` if its connection ends before its turn.
  if (!openResponses.has(output)) output.once('close', () => openResponses.delete(output))
  const responses = openResponses.get(output) ?? []
  responses.push(response)
  openResponses.set(output, responses)
  responsesOfRequests.set(response.req, response)
  response.once('close', () => {
    responses.splice(responses.indexOf(response), 1)
    if (!response.writableEnded) for (const listener of abandonListeners.get(response.req) ?? []) listener()
  })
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
export function holdResponses(matches: (response: ServerResponse) => boolean, write: Promise<unknown>, ifFailed?: IfFailed): void {
  for (const request of findRequests(matches)) holdResponse(request, write, ifFailed)
}

/** Returns the requests of the open responses that `matches`. */
export function findRequests(matches: (response: ServerResponse) => boolean): IncomingMessage[] {
  const requests = []
  for (const responses of openResponses.values()) for (const response of responses) if (matches(response)) requests.push(response.req)
  return requests
}

/** Returns undefined for a WebSocket, and for a request that has no connection. */
export const responseOf = (request: IncomingMessage): ServerResponse | undefined => responsesOfRequests.get(request)

/**
 * Calls `listener` if the client leaves, or has left, before the response has ended. It runs before the application's listeners for
 * `close`, which may save the session. It is not one of them, because Node.js prints a warning for the eleventh.
 */
export function whenAbandoned(request: IncomingMessage, listener: () => void): void {
  const response = responseOf(request)
  if (response?.closed !== true) abandonListeners.set(request, [...(abandonListeners.get(request) ?? []), listener])
  else if (!response.writableEnded) listener()
}
