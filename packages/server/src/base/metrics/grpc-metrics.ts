/** gRPC metrics with the names and labels of gRPC for Go, which etcd's alerts and dashboard use. */
import { Histogram, metricHeader } from '@balsa/host/internal'

/** Status names, indexed by code. */
const CODES = `OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists PermissionDenied ResourceExhausted
  FailedPrecondition Aborted OutOfRange Unimplemented Internal Unavailable DataLoss Unauthenticated`.split(/\s+/)
const TYPES: Readonly<Record<string, string>> = { serverStreaming: 'server_stream', clientStreaming: 'client_stream', bidi: 'bidi_stream' }
const BOUNDS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]
const DURATION = 'grpc_server_handling_seconds'

export class MethodMetrics {
  readonly labels: string
  readonly handled: number[] = CODES.map(() => 0)
  readonly duration = new Histogram(DURATION, '', BOUNDS)
  started = 0

  constructor(path: string, kind: string) {
    const [, service, method] = path.split('/')
    this.labels = `grpc_method="${method}",grpc_service="${service}",grpc_type="${TYPES[kind] ?? 'unary'}"`
  }

  finish(code: number, tookMs: number): void {
    this.handled[code] = (this.handled[code] ?? 0) + 1
    this.duration.observe(tookMs / 1000)
  }
}

export class GrpcMetrics {
  receivedBytes = 0
  sentBytes = 0
  readonly #methods: ReadonlyMap<string, MethodMetrics>

  /** Creates series only for these methods, so that a client cannot add series by calling unknown ones. */
  constructor(methods: ReadonlyMap<string, { readonly kind: string }>) {
    this.#methods = new Map([...methods].map(([path, { kind }]) => [path, new MethodMetrics(path, kind)]))
  }

  start(path: string): MethodMetrics | undefined {
    const method = this.#methods.get(path)
    if (method !== undefined) method.started++
    return method
  }

  /** Renders the metrics. A method's error codes and buckets appear only after its first call, which saves thousands of empty series. */
  render(): string {
    const methods = [...this.#methods.values()]
    const lines = [
      metricHeader('etcd_network_client_grpc_received_bytes_total', 'counter', 'Bytes of gRPC requests.'),
      `etcd_network_client_grpc_received_bytes_total ${this.receivedBytes}`,
      metricHeader('etcd_network_client_grpc_sent_bytes_total', 'counter', 'Bytes of gRPC responses.'),
      `etcd_network_client_grpc_sent_bytes_total ${this.sentBytes}`,
      metricHeader('grpc_server_started_total', 'counter', 'gRPC calls started.'),
      ...methods.map(({ labels, started }) => `grpc_server_started_total{${labels}} ${started}`),
      metricHeader('grpc_server_handled_total', 'counter', 'gRPC calls completed, by status code.'),
      ...methods.flatMap(({ labels, started, handled }) =>
        (started === 0 ? ['OK'] : CODES).map((name, code) => `grpc_server_handled_total{grpc_code="${name}",${labels}} ${handled[code]}`),
      ),
    ]
    if (methods.some(({ started }) => started > 0)) lines.push(metricHeader(DURATION, 'histogram', 'Duration of gRPC calls.'))
    for (const { labels, started, duration } of methods) if (started > 0) duration.render(lines, DURATION, labels)
    return `${lines.join('\n')}\n`
  }
}
