/** What stands before a member for clients of etcd: gRPC, and JSON over HTTP/1.1. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { type Principal, saysFull } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import type { MemberStore } from '@balsa/service'
import { createGrpcServer, type GrpcServer } from '../../transport/grpc/grpc-server.js'
import { balsaEndpoints } from '../balsa-v1/services.js'
import { guardedEndpoints } from '../guarded-endpoints.js'
import { errorFields, type Logger } from '../../base/logger.js'
import { type Endpoint, grpcMethods } from './endpoint.js'
import { statusOfError } from './errors.js'
import { Gateway } from './gateway.js'
import { EtcdMember, type EtcdMemberOptions } from './member.js'
import { etcdEndpoints } from './services.js'
import { ETCD_API_VERSION } from './version.js'
import type { HttpFront } from '../../transport/http-front.js'

/** Of one connection. Clients of etcd put everything on one: a call for each lock that they wait for, and none may keep the others out. */
const MAX_CONCURRENT_STREAMS = 10_000

export interface EtcdFrontOptions extends Omit<EtcdMemberOptions, 'principal' | 'sameAs'> {
  /** The store with the limits and rights of a client. `store` has the member's own rights. */
  readonly storeFor: (principal: Principal) => MemberStore
  /** Of web pages that browsers may let in to the gateway; `*` = all. */
  readonly corsOrigins: readonly string[]
  readonly logger: Logger
}

export class EtcdFront implements HttpFront {
  readonly #grpc: GrpcServer
  /** For this member itself, and what it says of itself. */
  readonly #member: EtcdMember
  readonly #gateway: Gateway

  constructor(options: EtcdFrontOptions) {
    const { logger } = options
    this.#member = new EtcdMember(options)
    const endpoints = guardedEndpoints({
      ...options,
      endpointsFor: (principal) => this.#endpointsFor(principal, options),
      hasLeader: () => this.#member.hasLeader,
    })
    this.#gateway = new Gateway(endpoints, options.clock, options.corsOrigins)
    this.#grpc = createGrpcServer({
      methods: grpcMethods(endpoints),
      clock: options.clock,
      // Whoever may have that many may also give them all up at once, and keep his watches.
      limits: { maxConcurrentStreams: MAX_CONCURRENT_STREAMS, resetBurst: MAX_CONCURRENT_STREAMS },
      onError: (error, path) => {
        logger.error({ path, ...errorFields(error) }, 'a call failed in a way that nobody foresaw')
        return statusOfError(error)
      },
      onConnectionEnd: ({ code, reason, remoteAddress }) => {
        if (code !== 0) logger.debug({ remote: remoteAddress, code, reason }, 'HTTP/2 connection ended')
      },
    })
  }

  #endpointsFor(principal: Principal, options: EtcdFrontOptions): readonly Endpoint[] {
    // Made anew for each user whenever rights change, so nothing may keep the one before.
    const member = new EtcdMember({ ...options, principal, sameAs: this.#member, store: options.storeFor(principal) })
    return etcdEndpoints(member, balsaEndpoints(member))
  }

  /** Calls of the JSON gateway that have not ended. */
  get httpInFlight(): number {
    return this.#gateway.inFlight
  }

  attach(socket: Socket, firstBytes?: Uint8Array): void {
    this.#grpc.attach(socket, firstBytes)
  }

  /** Streams that would never end by themselves are told to go elsewhere; the rest is waited for. */
  drain(timeoutMs: number): Promise<void> {
    this.#member.stop()
    return this.#grpc.drain(timeoutMs)
  }

  close(): Promise<void> {
    return this.#grpc.close()
  }

  handle(path: string, query: string, request: IncomingMessage, response: ServerResponse): boolean {
    if (this.#gateway.handle(path, request, response)) return true
    if (path === '/version') page(response, 200, { etcdserver: ETCD_API_VERSION, etcdcluster: ETCD_API_VERSION, storage: ETCD_API_VERSION })
    else if (path === '/health') void this.#health(query, response)
    else return false
    return true
  }

  /**
   * Healthy = this member can read what the cluster has agreed on, or could if it were no witness; with `serializable=true`, that it
   * answers at all. Not while there is an alarm, unless `exclude` names it; of states that differ, not while most others contradict this
   * member's.
   */
  async #health(query: string, response: ServerResponse): Promise<void> {
    const asked = new URLSearchParams(query)
    const unhealthy = (reason: string): void => page(response, 503, { health: 'false', reason })
    const excluded = new Set(asked.getAll('exclude'))
    if (this.#member.divergence?.suspect === 'this' && !excluded.has('CORRUPT')) return unhealthy('ALARM CORRUPT')
    try {
      const consistency = asked.get('serializable') === 'true' ? 'stale' : 'linearizable'
      const { answer } = await this.#member.store.readWithAge({ type: 'stats' }, { consistency, untilMs: this.#member.untilMs() })
      const { noSpace, alarms } = answer
      const raised = new Set(alarms.map(({ kind }) => kind))
      if ((noSpace || saysFull(alarms)) && !excluded.has('NOSPACE')) return unhealthy('ALARM NOSPACE')
      if (raised.has('corrupt') && !excluded.has('CORRUPT')) return unhealthy('ALARM CORRUPT')
      page(response, 200, { health: 'true', reason: '' })
    } catch (error) {
      // A witness says that it has no data only when a majority has confirmed the read.
      const isWitness = this.#member.isWitness && error instanceof BalsaError && error.code === 'UNAVAILABLE'
      if (isWitness) page(response, 200, { health: 'true', reason: '' })
      else unhealthy(statusOfError(error).message)
    }
  }
}

function page(response: ServerResponse, status: number, body: object): void {
  if (response.destroyed) return
  const text = JSON.stringify(body)
  response
    .writeHead(status, { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(text), 'Cache-Control': 'no-store' })
    .end(text)
}
