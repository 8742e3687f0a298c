/** Serves health probes on the client listeners while the member is verifying or repairing its storage, or waiting for disk space. */
import { exportHealth, freeDiskBytes } from '@balsa/host/internal'
import type { Clock } from '@balsa/raft'
import type { StorageHealth } from '@balsa/raft/internal'
import { DEFAULT_CLIENT_LIMITS } from '@balsa/service/internal'
import { createMemberMetrics } from '../base/metrics/member-metrics.js'
import { ClientPort } from '../listener/client-port.js'
import { createHttpServer } from '../listener/http.js'
import { GrpcCode } from '../transport/grpc/status.js'
import type { HttpFront } from '../transport/http-front.js'
import type { MemberSettings } from './member-options.js'
import { openFileLimit, withinOpenFiles } from './open-files.js'

/** The metrics that are already known before the member serves. The others are omitted, because a zero would mislead. */
const KNOWN_SERIES = /^(?:# \w+ )?balsa_(?:ready|has_leader|disk_full|disk_free_bytes|corruptions_total|repairs_total)\b.*\n/gm
const SERVED_AS_USUAL: ReadonlySet<string> = new Set(['/livez', '/healthz', '/readyz', '/metrics'])

const ignore = (): void => undefined

function metricsText(source: StorageHealth, dataDir: string): string {
  const metrics = createMemberMetrics()
  exportHealth(source, metrics)
  metrics.diskFree.set({}, freeDiskBytes(dataDir) ?? 0)
  return metrics.registry.render().match(KNOWN_SERIES)?.join('') ?? ''
}

/** Handles every path outside `SERVED_AS_USUAL`. One JSON body serves as etcd's health page, as a gateway error and as a short status. */
const unavailable = (source: StorageHealth): HttpFront => ({
  handle(path, query, _request, response) {
    if (SERVED_AS_USUAL.has(path)) return false
    // Let these two paths succeed, because Kubernetes manifests for etcd use them as liveness probes.
    const isLiveness =
      path === '/livez/serializable_read' || (path === '/health' && new URLSearchParams(query).get('serializable') === 'true')
    const reason = source.activity
    const error = isLiveness ? {} : { code: GrpcCode.UNAVAILABLE, message: reason }
    const storage = path === '/status' ? source.status : undefined
    // Close the connection, so that the next request can reach the real listener.
    response.writeHead(isLiveness ? 200 : 503, { 'Content-Type': 'application/json', 'Cache-Control': 'no-store', Connection: 'close' })
    response.end(`${JSON.stringify({ health: String(isLiveness), ready: false, reason, ...error, storage })}\n`)
    return true
  },
})

/** Creates the probe listener, with the real port's TLS and limits. It closes gRPC and native connections, so clients try elsewhere. */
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
    // Offer only HTTP/1.1, because an HTTPS probe would choose HTTP/2, which this port does not serve.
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
