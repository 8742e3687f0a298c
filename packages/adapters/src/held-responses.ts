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
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { heldConnection, type HeldOutput, heldStream } from './held-output.js'

/** A request of HTTP/1, or a stream of HTTP/2, which stands for both a request and its response. */
export type HttpRequest = (IncomingMessage & { readonly upgrade?: boolean }) | ServerHttp2Stream
type HttpResponse = ServerResponse | ServerHttp2Stream
type Matches = (request: HttpRequest, hasSentHeaders: boolean) => boolean

const heldOutputs = new WeakMap<Duplex, HeldOutput>()
/** Arrays, because the tables that a busy Set discards keep its former members alive (see NumberMap). */
const openResponses = new Map<Duplex, HttpResponse[]>()
let isTracking = false
let requestContext: AsyncLocalStorage<HttpRequest> | undefined

const requestOf = (response: HttpResponse): HttpRequest => ('req' in response ? response.req : response)

/** Sends nothing more of the response until `write` has ended. Leaves WebSockets and requests without a connection alone. */
export function holdResponse(request: HttpRequest | undefined, write: Promise<unknown>, replacesIfFailed = false): void {
  if (request !== undefined && 'respond' in request)
    heldOutputs.getOrInsertComputed(request, () => heldStream(request)).holdUntil(write, replacesIfFailed)
  else if (request?.httpVersionMajor === 1 && request.upgrade !== true && request.socket instanceof Socket)
    heldOutputs.getOrInsertComputed(request.socket, () => heldConnection(request.socket)).holdUntil(write, replacesIfFailed)
}

function track(message: unknown): void {
  const { stream, socket = stream, response = stream } = message as { stream: ServerHttp2Stream; socket?: Duplex; response?: HttpResponse }
  // A pipelined response emits no `close` if its connection ends before its turn.
  if (!openResponses.has(socket)) socket.once('close', () => openResponses.delete(socket))
  const responses = openResponses.getOrInsert(socket, [])
  responses.push(response)
  response.once('close', () => responses.splice(responses.indexOf(response), 1))
  requestContext?.enterWith(requestOf(response))
}

/** Starts to record the open responses of this process, because the libraries do not tell a store which request destroys a session. */
export function trackResponses(): void {
  if (!isTracking) for (const channel of ['http.server.request.start', 'http2.server.stream.start']) subscribe(channel, track)
  isTracking = true
}

/** Like `holdResponse`, for each open response that `matches`. */
export function holdResponses(matches: Matches, write: Promise<unknown>, replacesIfFailed = false): void {
  for (const responses of openResponses.values())
    for (const response of responses)
      if (matches(requestOf(response), response.headersSent)) holdResponse(requestOf(response), write, replacesIfFailed)
}

/** Has the request in whose asynchronous context it is read. It is filled from the first call on, so that only its users pay for it. */
export const followRequests = (): AsyncLocalStorage<HttpRequest> => (requestContext ??= new AsyncLocalStorage())
