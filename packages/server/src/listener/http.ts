import { createServer, type IncomingMessage, type RequestListener, type Server, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { NodeClock } from '@balsa/host'
import { Scheduler } from '@balsa/machine/internal'
import { messageOf } from '@balsa/util/internal'
import type { Readiness } from '@balsa/service'
import { CONSOLE_HEADERS, CONSOLE_HTML } from '../api/console/page.js'
import type { HttpPath, MemberMetrics } from '../base/metrics/member-metrics.js'
import { hasSecret } from '../base/remote.js'
import type { HttpFront } from '../transport/http-front.js'

/** The data behind the HTTP pages. It is read again for every request. */
export interface HttpSource {
  /** The member's scheduler. Default: one for this server alone. */
  readonly scheduler?: Scheduler
  /** The fatal error that stopped the member, or null. */
  fatal(): string | null
  readiness(): Readiness
  /** A problem that needs an operator although the member still serves, or null. */
  alarm?(): string | null
  /** The /status document. It must contain no secrets. `atPeerPort` is set for a client with the cluster's secret. */
  status(atPeerPort?: boolean): object
  metricsText(): string
  /** The host names that requests without TLS may use, to prevent DNS rebinding. An empty list or `*` allows all. */
  readonly allowedHosts?: readonly string[] | undefined
  /** The status of all members, for the console. It must contain no secrets. */
  cluster(): Promise<object>
}

export interface HttpLimits {
  /** The time limit for receiving a request's headers. */
  readonly headersTimeoutMs: number
  /** The time limit for receiving a whole request. */
  readonly requestTimeoutMs: number
  readonly keepAliveTimeoutMs: number
  /** A client that reads nothing of a pending response for this long is disconnected. */
  readonly slowReaderTimeoutMs: number
  /** How often connections are checked for timeouts. */
  readonly checkIntervalMs: number
}

const DEFAULT_HTTP_LIMITS: HttpLimits = {
  headersTimeoutMs: 10_000,
  requestTimeoutMs: 30_000,
  keepAliveTimeoutMs: 5000,
  slowReaderTimeoutMs: 30_000,
  checkIntervalMs: 1000,
}

/** The limit on pipelined requests per connection. Each takes a few KiB, and ordinary clients do not pipeline. */
const MAX_WAITING_PER_CONNECTION = 100
const MAX_HEADER_BYTES = 16 * 1024
/** The console's data endpoint. The page's relative URL resolves to it from both `/` and `/console`. */
const CLUSTER = '/console/cluster'

interface Page {
  readonly code: number
  readonly type:
    | 'text/plain; charset=utf-8'
    | 'text/plain; version=0.0.4; charset=utf-8'
    | 'text/html; charset=utf-8'
    | 'application/json; charset=utf-8'
  readonly body: string
  readonly headers?: Readonly<Record<string, string>>
}

const CONSOLE: Page = { code: 200, type: 'text/html; charset=utf-8', body: CONSOLE_HTML, headers: CONSOLE_HEADERS }
const PAGES = '/console (for browsers), /healthz, /readyz, /metrics and /status'

const text = (code: number, body: string): Page => ({ code, type: 'text/plain; charset=utf-8', body: `${body}\n` })
const json = (code: number, body: object): Page => ({ code, type: 'application/json; charset=utf-8', body: `${JSON.stringify(body)}\n` })

const PROBE_PATH = /^\/(?:metrics|healthz?|(?:livez|readyz)(?:\/\w+)?)$/
const probesOnly = new WeakSet<Socket>()

/** Restricts a connection to health checks and metrics. */
export const restrictToProbes = (socket: Socket): void => void probesOnly.add(socket)

function isAllowedHost({ socket, headers }: IncomingMessage, { allowedHosts = [] }: HttpSource): boolean {
  if (allowedHosts.length === 0 || 'encrypted' in socket || probesOnly.has(socket)) return true
  const host = (headers.host ?? '')
    .replace(/:\d+$/, '')
    .replace(/^\[|\]$/g, '')
    .toLowerCase()
  return allowedHosts.some((allowed) => allowed === '*' || allowed.toLowerCase() === host)
}

/**
 * Creates the server for health, readiness, metrics, status and the console. It never listens: pass it connections with
 * `emit('connection')`. Close it with `closeAllConnections()` and `close()`.
 */
export function createHttpServer(
  source: HttpSource,
  metrics: Pick<MemberMetrics, 'httpRequests'>,
  front: HttpFront | null = null,
  limits: HttpLimits = DEFAULT_HTTP_LIMITS,
): Server {
  const answers: Answers = new WeakMap()
  const server = createServer(
    {
      headersTimeout: limits.headersTimeoutMs,
      requestTimeout: limits.requestTimeoutMs,
      keepAliveTimeout: limits.keepAliveTimeoutMs,
      connectionsCheckingInterval: limits.checkIntervalMs,
      maxHeaderSize: MAX_HEADER_BYTES,
      insecureHTTPParser: false,
      // The handler below checks the Host header instead. Node's own check would reject thousands of pipelined requests without yielding.
      requireHostHeader: false,
      joinDuplicateHeaders: false,
    },
    oneAtATime(answers, source.scheduler ?? Scheduler.of(new NodeClock()), (request, response) => {
      const [path = '', query = ''] = (request.url ?? '').split('?', 2)
      if (request.headers.host === undefined && request.httpVersion === '1.1') response.writeHead(400, { Connection: 'close' }).end()
      else if (probesOnly.has(request.socket) && !PROBE_PATH.test(path))
        send(request, response, text(404, 'not found: this listener serves /metrics, /health, /livez and /readyz'))
      else if (!isAllowedHost(request, source)) send(request, response, text(421, 'the Host header is not listed in --host-whitelist'))
      else if (front?.handle(path, query, request, response) === true) metrics.httpRequests.increment({ path: 'etcd' })
      else answer(request, response, path, query, source, metrics)
    }),
  )
  server.timeout = limits.slowReaderTimeoutMs
  enforceTimeouts(server, answers)
  // There is no 'upgrade' listener, so a client that offers h2c, as Java's does, gets an HTTP/1.1 response.
  server.on('connect', (_request, socket) => socket.destroy())
  // Close the connection on an unknown Expect header. By default Node would reject thousands of pipelined requests without yielding.
  server.on('checkExpectation', ({ socket }: IncomingMessage) => socket.destroy())
  // Emit 'listening' by hand, because Node enforces the timeouts above only after this event.
  server.emit('listening')
  return server
}

const STATUS_OF_ERROR: Readonly<Record<string, string>> = {
  ERR_HTTP_REQUEST_TIMEOUT: '408 Request Timeout',
  HPE_HEADER_OVERFLOW: '431 Request Header Fields Too Large',
}

/** The current or latest response of each connection. */
type Answers = WeakMap<Duplex, ServerResponse>

/**
 * Serves a connection's pipelined requests one at a time, yielding to the event loop between them. Node.js would deliver a thousand
 * requests from one packet at once, which would stall other clients and Raft.
 */
function oneAtATime(answers: Answers, scheduler: Scheduler, handle: RequestListener): RequestListener {
  const waiting = new WeakMap<Duplex, (() => void)[]>()
  const next = (socket: Duplex): void => {
    const begin = waiting.get(socket)?.shift()
    if (begin === undefined) waiting.delete(socket)
    else if (!socket.destroyed) begin()
  }
  return (request, response) => {
    const { socket } = request
    if (socket.destroyed) return
    // A connection error must not crash the process.
    request.on('error', () => response.destroy())
    response.on('error', () => response.destroy())
    response.once('close', () => setImmediate(next, socket))
    const begin = (): void => {
      answers.set(socket, response)
      if (scheduler.isOverBudget) scheduler.enqueue(() => socket.destroyed || handle(request, response))
      else handle(request, response)
    }
    const line = waiting.get(socket)
    if (line === undefined) {
      waiting.set(socket, [])
      begin()
    } else if (line.push(begin) > MAX_WAITING_PER_CONNECTION) socket.destroy()
  }
}

/** Enforces timeouts as Node.js does, except for streams: once its response has begun, a request lasts as long as its client reads. */
function enforceTimeouts(server: Server, answers: Answers): void {
  const isAnswering = (socket: Duplex): boolean => {
    const current = answers.get(socket)
    return current?.headersSent === true && !current.writableEnded
  }
  server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
    if (isAnswering(socket) && error.code === 'ERR_HTTP_REQUEST_TIMEOUT') return
    const status = STATUS_OF_ERROR[error.code ?? ''] ?? '400 Bad Request'
    if (socket.writable && !isAnswering(socket)) socket.write(`HTTP/1.1 ${status}\r\nConnection: close\r\n\r\n`)
    socket.destroy()
  })
  // Close an idle connection unless its response is still being computed, for example while it waits for a lock.
  server.on('timeout', (socket: Socket) => {
    const isWaiting = answers.get(socket)?.writableEnded === false
    if (!isWaiting || socket.writableLength > 0) socket.destroy()
  })
}

function answer(
  request: IncomingMessage,
  response: ServerResponse,
  path: string,
  query: string,
  source: HttpSource,
  metrics: Pick<MemberMetrics, 'httpRequests'>,
): void {
  const known = pathOf(path)
  metrics.httpRequests.increment({ path: known })
  const page =
    path === CLUSTER && isRead(request)
      ? source.cluster().then((report) => json(200, report))
      : orUnavailable(() => pageOf(request, path, query, source))
  if (!(page instanceof Promise)) return send(request, response, page)
  const failed = (error: unknown): Page => text(500, `cannot query the members: ${messageOf(error)}`)
  void page.catch(failed).then((answered) => send(request, response, answered))
}

/** Renders a page, or a 503 if rendering throws. Failed storage throws on every access, and the process must survive to repair it. */
function orUnavailable(render: () => Page): Page {
  try {
    return render()
  } catch (error) {
    return text(503, `unavailable: ${messageOf(error)}`)
  }
}

function send(request: IncomingMessage, response: ServerResponse, page: Page): void {
  if (response.destroyed) return
  response.writeHead(page.code, {
    'Content-Type': page.type,
    'Content-Length': Buffer.byteLength(page.body),
    'Cache-Control': 'no-store',
    'X-Content-Type-Options': 'nosniff',
    ...(page.code === 405 ? { Allow: 'GET, HEAD' } : {}),
    ...page.headers,
  })
  response.end(request.method === 'HEAD' ? undefined : page.body)
}

function pathOf(path: string): HttpPath {
  switch (path) {
    case '/healthz':
    case '/readyz':
    case '/metrics':
    case '/status':
    case '/console':
      return path
    // Kubernetes manifests for etcd probe /livez and /readyz.
    case '/livez':
      return '/healthz'
    case '/':
    case CLUSTER:
      return '/console'
    default:
      return 'other'
  }
}

const isRead = ({ method }: IncomingMessage): boolean => method === 'GET' || method === 'HEAD'

function pageOf(request: IncomingMessage, asked: string, query: string, source: HttpSource): Page {
  const path = pathOf(asked)
  if (path === 'other' || path === 'etcd') return text(404, `not found; try ${PAGES}`)
  if (!isRead(request)) return text(405, 'only GET and HEAD')
  if (asked === '/') return rootOf(request)
  const wantsJson = query === 'format=json' || (request.headers.accept ?? '').includes('application/json')
  switch (path) {
    case '/console':
      return CONSOLE
    case '/healthz': {
      const fatal = source.fatal()
      const code = fatal === null ? 200 : 503
      const alarm = source.alarm?.() ?? null
      if (wantsJson) return json(code, { healthy: fatal === null, reason: fatal ?? 'alive', ...(alarm === null ? {} : { alarm }) })
      // Respond with 200 even during an alarm, because a restart by the supervisor would not fix it.
      const alive = alarm === null ? 'ok' : `ok, but: ${alarm}`
      return text(code, fatal === null ? alive : `fatal: ${fatal}`)
    }
    case '/readyz': {
      const { ready, reason } = source.readiness()
      if (wantsJson) return json(ready ? 200 : 503, { ready, reason })
      return text(ready ? 200 : 503, ready ? `ready: ${reason}` : `not ready: ${reason}`)
    }
    case '/metrics':
      return { code: 200, type: 'text/plain; version=0.0.4; charset=utf-8', body: source.metricsText() }
    case '/status':
      return json(200, source.status(hasSecret(request.socket)))
  }
}

/** Serves the console to browsers, and plain text to other clients. */
function rootOf(request: IncomingMessage): Page {
  const page = (request.headers.accept ?? '').includes('text/html') ? CONSOLE : text(200, `a member of a Balsa cluster; see ${PAGES}`)
  return { ...page, headers: { ...page.headers, Vary: 'Accept' } }
}
