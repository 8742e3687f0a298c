/** Serves a member's etcd API over gRPC, and as JSON over HTTP/1.1. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { MAX_REQUEST_BYTES } from '@balsa/kv'
import type { Principal } from '@balsa/machine/internal'
import { errorFields, type Logger } from '@balsa/raft/internal'
import type { AccessGate, MemberStore } from '@balsa/service/internal'
import { createGrpcServer, type GrpcServer, type GrpcServerOptions } from '../../transport/grpc/grpc-server.js'
import { balsaEndpoints } from '../balsa-v1/services.js'
import { isJsonOnly } from '../console/json-method.js'
import { namespacesEndpoint } from '../console/namespaces.js'
import { previewsEndpoint } from '../console/previews.js'
import { guardedEndpoints } from '../guarded-endpoints.js'
import { type Endpoint, grpcMethods } from './endpoint.js'
import { statusOfError } from './errors.js'
import { GrpcMetrics } from '../../base/metrics/grpc-metrics.js'
import { HealthChecks, type HealthPage } from './health-checks.js'
import { Gateway } from './gateway.js'
import { EtcdMember, type EtcdMemberOptions } from './member.js'
import { etcdEndpoints } from './services.js'
import { ETCD_API_VERSION } from './version.js'
import type { HttpFront } from '../../transport/http-front.js'

/**
 * The limit on concurrent streams per connection. It is high because etcd clients multiplex everything on one connection, including one
 * call per awaited lock, and those calls must not starve the others.
 */
const MAX_CONCURRENT_STREAMS = 10_000

export interface EtcdFrontOptions extends Omit<EtcdMemberOptions, 'principal' | 'sameAs'> {
  /** Returns the store with a client's limits and permissions. In contrast, `store` has the member's own permissions. */
  readonly storeFor: (principal: Principal) => MemberStore
  readonly gate?: Pick<AccessGate, 'wait'>
  /** The origins that may call the gateway from a browser. `*` allows all. */
  readonly corsOrigins: readonly string[]
  readonly logger: Logger
  readonly lateHeartbeats?: { readonly count: number }
  /** False turns the JSON gateway off. */
  readonly gateway?: boolean | undefined
  readonly grpcLimits?: GrpcServerOptions['limits']
  readonly serveHttp?: GrpcServerOptions['serveHttp']
}

export class EtcdFront implements HttpFront {
  readonly grpcMetrics: GrpcMetrics
  readonly #health: HealthChecks
  readonly #servesGateway: boolean
  readonly #grpc: GrpcServer
  /** The member with its own permissions, not a client's. Health checks and counters use it. */
  readonly #member: EtcdMember
  readonly #gateway: Gateway
  readonly #lateHeartbeats: EtcdFrontOptions['lateHeartbeats']

  constructor(options: EtcdFrontOptions) {
    const { logger } = options
    this.#member = new EtcdMember(options)
    const endpoints = guardedEndpoints({
      ...options,
      endpointsFor: (principal) => this.#endpointsFor(principal, options),
      hasLeader: () => this.#member.hasLeader,
      // Wait for a leader, as etcd does. Many of its clients would not retry.
      atGate: () => options.gate?.wait({ patient: true }) ?? null,
    })
    this.#gateway = new Gateway(endpoints, options.clock, options.corsOrigins, undefined, undefined, options.requestLimits.maxRequestBytes)
    this.#servesGateway = options.gateway ?? true
    this.#health = new HealthChecks(this.#member, options.caughtUp ?? options.ready)
    this.#lateHeartbeats = options.lateHeartbeats
    const methods = grpcMethods(endpoints.filter(({ method }) => !isJsonOnly(method)))
    this.grpcMetrics = new GrpcMetrics(methods)
    this.#grpc = createGrpcServer({
      methods,
      metrics: this.grpcMetrics,
      serveHttp: options.serveHttp,
      clock: options.clock,
      // The high `resetBurst` lets a client cancel all its streams at once without losing the connection.
      limits: {
        maxMessageBytes: Math.max(MAX_REQUEST_BYTES, options.requestLimits.maxRequestBytes) + 512 * 1024,
        maxConcurrentStreams: MAX_CONCURRENT_STREAMS,
        resetBurst: MAX_CONCURRENT_STREAMS,
        ...options.grpcLimits,
      },
      onUnhealthy: (listener) => options.store.onBehind?.(listener),
      onError: (error, path) => {
        logger.error({ path, ...errorFields(error) }, 'request failed with an internal error')
        return statusOfError(error)
      },
      onConnectionEnd: ({ code, reason, remoteAddress }) => {
        if (code !== 0) logger.debug({ remote: remoteAddress, code, reason }, 'HTTP/2 connection ended')
      },
    })
  }

  get metricsText(): string {
    return this.grpcMetrics.render() + this.#member.counters.render(this.#lateHeartbeats?.count ?? 0)
  }

  #endpointsFor(principal: Principal, options: EtcdFrontOptions): readonly Endpoint[] {
    // Each user's endpoints are rebuilt whenever permissions change, so nothing may retain the previous ones.
    const member = new EtcdMember({ ...options, principal, sameAs: this.#member, store: options.storeFor(principal) })
    return [...etcdEndpoints(member, balsaEndpoints(member)), previewsEndpoint(member), namespacesEndpoint(member)]
  }

  get httpInFlight(): number {
    return this.#gateway.inFlight
  }

  attach(socket: Socket, firstBytes?: Uint8Array): void {
    this.#grpc.attach(socket, firstBytes)
  }

  /** Ends long-lived streams such as watches, so that their clients reconnect elsewhere, and waits for the other calls. */
  drain(timeoutMs: number): Promise<void> {
    this.#member.stop()
    return this.#grpc.drain(timeoutMs)
  }

  close(): Promise<void> {
    return this.#grpc.close()
  }

  handle(path: string, query: string, request: IncomingMessage, response: ServerResponse): boolean {
    if (this.#servesGateway && this.#gateway.handle(path, request, response)) return true
    if ((path === '/health' || path === '/version') && !['GET', 'HEAD', 'OPTIONS'].includes(request.method ?? '')) {
      send(response.setHeader('Allow', 'GET, HEAD'), { status: 405, body: 'Method Not Allowed\n' })
      return true
    }
    const page = path === '/version' ? Promise.resolve(VERSION_PAGE) : this.#health.page(path, query)
    void page?.then((ready) => send(response, ready))
    return page !== null
  }
}

const VERSION_PAGE: HealthPage = {
  status: 200,
  body: { etcdserver: ETCD_API_VERSION, etcdcluster: ETCD_API_VERSION, storage: ETCD_API_VERSION },
}

function send(response: ServerResponse, { status, body }: HealthPage): void {
  if (response.destroyed) return
  const [type, text] = typeof body === 'string' ? ['text/plain; charset=utf-8', body] : ['application/json', JSON.stringify(body)]
  response.writeHead(status, { 'Content-Type': type, 'Content-Length': Buffer.byteLength(text), 'Cache-Control': 'no-store' }).end(text)
}
