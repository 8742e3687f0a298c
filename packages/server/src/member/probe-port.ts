/** Answers probes on the client listeners while a member has no service: during verification, repair and a wait for disk space. */
import { freeDiskBytes } from '@balsa/host'
import type { Clock } from '@balsa/raft'
import type { StorageHealth } from '@balsa/raft/internal'
import { DEFAULT_CLIENT_LIMITS } from '@balsa/service'
import { createMemberMetrics } from '../base/metrics/member-metrics.js'
import { ClientPort } from '../listener/client-port.js'
import { createHttpServer } from '../listener/http.js'
import { GrpcCode } from '../transport/grpc/status.js'
import type { HttpFront } from '../transport/http-front.js'
import type { MemberSettings } from './member-options.js'
import { exportHealth } from './member-watch.js'
import { openFileLimit, withinOpenFiles } from './open-files.js'

/** The other series have no value yet, and a zero would mislead. */
const KNOWN_SERIES = /^(?:# \w+ )?balsa_(?:ready|has_leader|disk_full|disk_free_bytes|corruptions_total|repairs_total)\b.*\n/gm
const SERVED_AS_USUAL: ReadonlySet<string> = new Set(['/livez', '/healthz', '/readyz', '/metrics'])

const ignore = (): void => undefined

function metricsText(source: StorageHealth, dataDir: string): string {
  const metrics = createMemberMetrics()
  exportHealth(source, metrics)
  metrics.diskFree.set({}, freeDiskBytes(dataDir) ?? 0)
  return metrics.registry.render().match(KNOWN_SERIES)?.join('') ?? ''
}

/** One body serves as etcd's health page, as a gateway error and as a short status. */
const unavailable = (source: StorageHealth): HttpFront => ({
  handle(path, query, _request, response) {
    if (SERVED_AS_USUAL.has(path)) return false
    // Manifests for etcd use these as liveness probes.
    const isLiveness =
      path === '/livez/serializable_read' || (path === '/health' && new URLSearchParams(query).get('serializable') === 'true')
    const reason = source.activity
    const error = isLiveness ? {} : { code: GrpcCode.UNAVAILABLE, message: reason }
    const storage = path === '/status' ? source.status : undefined
    // The next request should reach the real listener.
    response.writeHead(isLiveness ? 200 : 503, { 'Content-Type': 'application/json', 'Cache-Control': 'no-store', Connection: 'close' })
    response.end(`${JSON.stringify({ health: String(isLiveness), ready: false, reason, ...error, storage })}\n`)
    return true
  },
})

/** Has the TLS settings and limits of the real port. gRPC and native connections are closed before their handshake, so clients move on. */
export function createProbePort(settings: MemberSettings, clock: Clock, source: StorageHealth): ClientPort {
  const metrics = createMemberMetrics()
  const pages = {
    fatal: () => null,
    readiness: () => ({ ready: false, reason: source.activity }),
    metricsText: () => metricsText(source, settings.dataDir),
    allowedHosts: settings.allowedHttpHosts,
    status: () => ({}),
    cluster: async () => ({}),
  }
  return new ClientPort({
    listen: settings.listenClient,
    alsoListen: settings.moreClientListeners,
    insecure: settings.insecure,
    tls: settings.clientTls,
    // An HTTPS probe would choose HTTP/2 if it were offered.
    http1Only: true,
    logger: settings.logger,
    clock,
    metrics,
    http: createHttpServer(pages, metrics, unavailable(source)),
    httpInFlight: () => 0,
    grpc: { attach: (socket) => void socket.destroy(), drain: async () => undefined, close: async () => undefined },
    native: {
      limits: withinOpenFiles({ ...DEFAULT_CLIENT_LIMITS, ...settings.clientLimits }, openFileLimit()).limits,
      inFlight: 0,
      drain: ignore,
      close: ignore,
      accept(stream) {
        stream.close()
        return { onOpen: ignore, onData: ignore, onDrain: ignore, onEnd: ignore, onClose: ignore }
      },
    },
  })
}
