/** Checks that a server continues the history that the client has seen. The etcd API offers a cluster id and revisions, but no epochs. */
import type { BackendListener, StoreAnswer, StoreRequest } from '@balsa/kv/internal'
import type { WatchedEvents, WatchRequest } from '@balsa/machine/internal'
import { KVService, type ResponseHeader } from '@balsa/proto/etcdserverpb'
import { GrpcCode } from '@balsa/proto/grpc-code'
import { BalsaError, type Clock } from '@balsa/raft'
import { revisionOf } from '../etcd/decode.js'
import { errorOfStatus } from '../etcd/errors.js'
import type { RpcMethod } from '../etcd/unary.js'
import type { GrpcCallOptions } from '../grpc/grpc-call.js'
import type { GrpcChannel } from '../grpc/grpc-channel.js'
import type { CallFilter, GrpcConnection } from '../grpc/grpc-connection.js'
import { foreignEndpoint, HistoryGate } from './history-gate.js'
import { ReplacementDetector } from './replacement-detector.js'
import { SeenHistory } from './seen-history.js'

const { Range, Txn } = KVService.methods

/** The options of the guard's own calls. The filter recognizes this object by identity, and never holds those calls back. */
const PROBE: GrpcCallOptions = { metadata: { 'user-agent': 'balsa-history-check', hasleader: 'true' } }

const needsLeader = ({ metadata = {} }: GrpcCallOptions): boolean => 'hasleader' in metadata

/** Runs the history check on each connection of a channel, and records the revisions that the client sees. */
export class EtcdGuard {
  listener: BackendListener | null = null
  readonly #clock: Clock
  readonly #seen = new SeenHistory()
  readonly #detector: ReplacementDetector
  #clusterId: bigint | null = null
  /** A key that this user may read. The guard reuses it because etcd has no linearizable read without a key. */
  #readableKey: Uint8Array | null = null

  constructor(channel: GrpcChannel, clock: Clock) {
    this.#clock = clock
    this.#detector = new ReplacementDetector({
      clock,
      endpoints: () => channel.endpoints,
      probe: (endpoint) => this.#reachQuorum(channel.connectionTo(endpoint)),
      onReplaced: (error) => this.listener?.onFailure(error),
    })
    channel.filterCalls((connection) => this.#filter(connection))
  }

  recordResponse({ header }: { readonly header?: ResponseHeader | null }): void {
    // Ignore a cluster id of 0, because some proxies leave the id out.
    if (header?.clusterId !== 0n) this.#clusterId ??= header?.clusterId ?? null
  }

  recordAnswer(request: StoreRequest, answer: StoreAnswer): void {
    // Do not record stale reads, which may come from an unverified connection.
    if ('consistency' in request && request.consistency === 'stale') return
    this.#seen.recordAnswer(request, answer)
    if (request.type === 'get') this.#readableKey = request.key
    if (request.type === 'query' && request.query.type === 'range') this.#readableKey = request.query.request.key
  }

  recordEvents(request: WatchRequest, watched: WatchedEvents): void {
    this.#seen.recordEvents(request, watched)
    this.#readableKey = request.key
  }

  close(): void {
    this.#detector.close()
  }

  #filter(connection: GrpcConnection): CallFilter {
    const { endpoint } = connection
    const gate = new HistoryGate({
      endpoint,
      clock: this.#clock,
      check: () => (this.#clusterId === null && this.#seen.isEmpty ? null : this.#check(connection)),
      onVerified: () => this.#detector.verified(endpoint),
      onForeign: (error) => {
        connection.close(error.message)
        this.#detector.foreign(endpoint, error)
      },
      release: (error) => connection.release(error, needsLeader),
    })
    return {
      admit: (options) => options === PROBE || gate.admits(!needsLeader(options)),
      close: () => {
        if (gate.isVerified) this.listener?.onDisconnect()
        gate.close()
      },
    }
  }

  async #check(connection: GrpcConnection): Promise<boolean> {
    try {
      return await this.#seen.isContainedIn({
        // An empty transaction needs no key permission. But etcd serves it from local state, so a linearizable read uses a range.
        revision: async (fresh) => revisionOf(await (fresh ? this.#count(connection, PROBE) : this.#call(connection, Txn, {}, PROBE))),
        modRevisionAt: async (key, revision, fresh) => {
          const request = { key, revision, keysOnly: true, serializable: !fresh }
          return (await this.#call(connection, Range, request, PROBE)).kvs[0]?.modRevision ?? 0
        },
      })
    } catch (error) {
      // On UNAUTHENTICATED, let the check pass. The calls that wait for it then reach the server, and their callers get that error too.
      if (error instanceof BalsaError && error.code === 'UNAUTHENTICATED' && connection.usable) return true
      throw error
    }
  }

  async #reachQuorum(connection: GrpcConnection): Promise<void> {
    try {
      // Copy the options, so that the filter does not recognize this call and holds it until the history check passes.
      await this.#count(connection, { ...PROBE })
    } catch (error) {
      // PERMISSION_DENIED also proves that there is a leader: without one, the member would have refused before checking permissions.
      if (!(error instanceof BalsaError && error.code === 'PERMISSION_DENIED')) throw error
    }
  }

  #count(connection: GrpcConnection, options: GrpcCallOptions): Promise<{ readonly header: ResponseHeader | null }> {
    return this.#call(connection, Range, { key: this.#readableKey ?? this.#seen.anchorKey ?? Uint8Array.of(0), countOnly: true }, options)
  }

  async #call<Request extends object, Response extends { readonly header: ResponseHeader | null }>(
    connection: GrpcConnection,
    method: RpcMethod<Request, Response>,
    request: NoInfer<Request>,
    options: GrpcCallOptions,
  ): Promise<Response> {
    const response = method.response.decode(await callOnce(connection, method.path, method.request.encode(request), options))
    const theirs = response.header?.clusterId ?? 0n
    if (theirs === 0n || this.#clusterId === null || theirs === this.#clusterId) return response
    throw foreignEndpoint(
      `${connection.endpoint} belongs to cluster ${theirs.toString(16)}, but this client uses cluster ${this.#clusterId.toString(16)}`,
    )
  }
}

function callOnce(connection: GrpcConnection, path: string, request: Uint8Array, options: GrpcCallOptions): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    if (!connection.usable) throw new BalsaError('UNAVAILABLE', `${connection.endpoint}: the connection is closed`)
    let response: Uint8Array | null = null
    const call = connection.call(path, options, {
      onMessage: (message) => (response = message),
      onEnd: (status) => {
        if (status.code === GrpcCode.OK && response !== null) return resolve(response)
        const error = errorOfStatus(status, connection.endpoint, false)
        if (error.code === 'UNAUTHENTICATED') connection.leaveToLogIn()
        reject(error)
      },
    })
    call.send(request, true)
  })
}
