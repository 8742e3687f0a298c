import { createServer, type IncomingMessage, type RequestListener, type Server, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { messageOf } from '@balsa/raft'
import { Scheduler } from '@balsa/kv'
import { NodeClock } from '@balsa/host'
import type { Readiness } from '@balsa/service'
import { CONSOLE_HEADERS, CONSOLE_HTML } from '../api/console/page.js'
import type { HttpPath, MemberMetrics } from '../base/metrics/member-metrics.js'
import type { HttpFront } from '../transport/http-front.js'

/** What the pages show. Asked for every request anew. */
export interface HttpSource {
  /** The member's scheduler. Default: one for this server alone. */
  readonly scheduler?: Scheduler
  /** Why the process is beyond help, or null. */
  fatal(): string | null
  readiness(): Readiness
  /** What an operator must look into although the member serves, or null. */
  alarm?(): string | null
  /** JSON without secrets. */
  status(): object
  metricsText(): string
  /** Host names that requests without TLS may use, against DNS rebinding. None, or `*`, allows all. */
  readonly allowedHosts?: readonly string[] | undefined
  /** What all members say of themselves, as JSON without secrets. */
  cluster(): Promise<object>
}

export interface HttpLimits {
  /** For the head of a request. */
  readonly headersTimeoutMs: number
  /** For a whole request. */
  readonly requestTimeoutMs: number
  readonly keepAliveTimeoutMs: number
  /** A client that takes nothing for so long, although an answer waits, is cut. */
  readonly slowReaderTimeoutMs: number
  /** How often connections are looked through for those over their time. */
  readonly checkIntervalMs: number
}

const DEFAULT_HTTP_LIMITS: HttpLimits = {
  headersTimeoutMs: 10_000,
  requestTimeoutMs: 30_000,
  keepAliveTimeoutMs: 5000,
  slowReaderTimeoutMs: 30_000,
  checkIntervalMs: 1000,
}

/** Requests behind one that is being answered: each takes some KiB, and clients send none before they have read. */
const MAX_WAITING_PER_CONNECTION = 100
const MAX_HEADER_BYTES = 16 * 1024
/** What the console asks; relative to its page, at either address. */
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

/** This connection gets only health checks and metrics. */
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
 * Health, readiness, metrics, status and the console. It never listens: connections are handed to it with `emit('connection')`. Close it
 * with `closeAllConnections()` and `close()`.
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
      // Node would refuse thousands in one go, as it would behind `maxRequestsPerSocket`.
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
  endWhatIsLate(server, answers)
  // Nobody listens for 'upgrade': who offers another protocol, as Java's client does with HTTP/2, is answered over this one.
  server.on('connect', (_request, socket) => socket.destroy())
  // Node would answer these by itself, thousands in one go.
  server.on('checkExpectation', ({ socket }: IncomingMessage) => socket.destroy())
  // The time-outs above are enforced only by a server that believes that it listens.
  server.emit('listening')
  return server
}

const STATUS_OF_ERROR: Readonly<Record<string, string>> = {
  ERR_HTTP_REQUEST_TIMEOUT: '408 Request Timeout',
  HPE_HEADER_OVERFLOW: '431 Request Header Fields Too Large',
}

/** What each connection is being answered, or was last. */
type Answers = WeakMap<Duplex, ServerResponse>

/**
 * A client may send a thousand requests in one packet, and Node.js hands them over in one go: whoever else is connected would wait for all
 * of their answers, and so would consensus. Here each waits until the one before it has left, and others have had their turn.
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
    // What a peer does to its connection is no reason to end the process.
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

/** As Node.js does it, but for streams of both sides: a request that is being answered may last as long as its client wants, and reads. */
function endWhatIsLate(server: Server, answers: Answers): void {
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
  // Nothing has moved on the connection. An answer may be long in coming, as of a lock that somebody else holds.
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

/** Storage that has failed throws on every access. That must not end the process, which may be about to repair it. */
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
    // What manifests for etcd ask, beside /readyz.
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
  if (path === 'other' || path === 'etcd') return text(404, `not found: there are ${PAGES}`)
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
      // A restart does not mend it: whoever restarts what is not healthy must not.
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
      return json(200, source.status())
  }
}

/** People get the console, programs a text. */
function rootOf(request: IncomingMessage): Page {
  const page = (request.headers.accept ?? '').includes('text/html') ? CONSOLE : text(200, `a member of a Balsa cluster; there are ${PAGES}`)
  return { ...page, headers: { ...page.headers, Vary: 'Accept' } }
}
