import {
  type ClientQuery,
  type ClientQueryAnswer,
  type CommandResult,
  encodeCommand,
  MAX_CLUSTER_VERSION,
  MIN_CLUSTER_VERSION,
  payloadBytes,
  refusalOf,
  txnBytes,
} from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import type { BytesLike, CallOptions, GetOptions, GrantedLease, KeyValue, ReadOptions } from '../api/store-types.js'
import type { Mirrors } from '../libraries/mirror/mirrors.js'
import type { StoreAnswer, StoreRequest } from '../api/calls/backend.js'
import type { Call, CallEnvironment, Work, WriteWork } from '../api/calls/call.js'
import type { CallName } from '../api/calls/call-options.js'
import type { Draft } from '../api/calls/draft.js'
import { pageOf, rangeQuery } from '../api/calls/ranges.js'
import { leaseResult, resultOf, valueOf } from '../api/calls/results.js'
import { toKey, toLease } from '../api/calls/selection.js'
import { unexpectedResponse } from '../api/calls/transactions.js'
import type { CallQueue, Task } from '../api/calls/call-queue.js'

interface WriteHooks extends Pick<Mirrors, 'afterWrite'> {
  /** Serves the gets that were made before a write. */
  flushGets(): void
}

/** Queues a store's single requests, and turns their responses into results. */
export class StoreRequests {
  readonly hooks: WriteHooks
  readonly #environment: CallEnvironment
  readonly #calls: CallQueue

  constructor(environment: CallEnvironment, calls: CallQueue, hooks: WriteHooks) {
    this.#environment = environment
    this.#calls = calls
    this.hooks = hooks
  }

  readonly get = (key: BytesLike, options: GetOptions = {}): Promise<KeyValue | null> => {
    let keyBytes: Uint8Array
    const prepare = (): Work => {
      keyBytes = toKey(key)
      return { request: { type: 'get', key: keyBytes, ...this.#calls.readMode(options) }, bytes: keyBytes.length }
    }
    return this.#calls.run('get', options, { prepare, convert: (answer) => valueOf(answer, keyBytes) })
  }

  async getAt(key: BytesLike, options: GetOptions): Promise<KeyValue | null> {
    const { revision } = options
    const page = await this.query(
      'get',
      options,
      () => rangeQuery(toKey(key), { ...(revision === undefined ? {} : { revision }) }, false),
      pageOf,
    )
    return page.entries[0] ?? null
  }

  query<Result>(
    call: CallName,
    options: ReadOptions,
    query: () => ClientQuery,
    map: (answer: ClientQueryAnswer, ageMs: number | null) => Result,
  ): Promise<Result> {
    return this.#calls.run(call, options, {
      prepare: () => {
        const asked = query()
        const request: StoreRequest = { type: 'query', query: asked, ...this.#calls.readMode(options) }
        return { request, bytes: asked.type === 'txn' ? txnBytes(asked.txn) : 0 }
      },
      convert: (answer) => {
        if (answer.type !== 'answer') throw unexpectedResponse(answer.type)
        return map(answer.answer, answer.ageMs)
      },
    })
  }

  write<Result>(call: CallName, options: CallOptions, map: (result: CommandResult) => Result, draft: () => Draft): Promise<Result> {
    this.hooks.flushGets()
    return this.#calls.run(call, options, new WriteTask(this, options, map, draft))
  }

  renewLease(id: bigint, options: CallOptions): Promise<GrantedLease> {
    const command = (): Uint8Array => encodeCommand({ type: 'leaseKeepAlive', stamp: null, lease: toLease(id) })
    return this.#calls.run('keepLeaseAlive', options, {
      prepare: () => ({ request: { type: 'write', command: command() }, bytes: 0 }),
      convert: (answer) => leaseResult(resultOf(answer)),
    })
  }

  ask(request: StoreRequest, options: CallOptions, changes: boolean): Promise<StoreAnswer> {
    const name = request.type === 'status' ? 'status' : 'admin'
    return this.#calls.run(name, options, { prepare: () => ({ request, bytes: 0, changes }), convert: (answer) => answer })
  }

  /** Throws if the state machine would refuse this command regardless of its state. */
  requireAllowed(command: Draft): void {
    const refusal = refusalOf(command, this.#environment.backend.isEtcd === true ? MAX_CLUSTER_VERSION : MIN_CLUSTER_VERSION)
    if (refusal !== null) throw new BalsaError(refusal.code, refusal.message)
  }
}

/** An object, because closures would take more memory for each write. */
class WriteTask<Result> implements Task<Result> {
  readonly #requests: StoreRequests
  readonly #options: CallOptions
  readonly #map: (result: CommandResult) => Result
  readonly #draft: () => Draft

  constructor(requests: StoreRequests, options: CallOptions, map: (result: CommandResult) => Result, draft: () => Draft) {
    this.#requests = requests
    this.#options = options
    this.#map = map
    this.#draft = draft
  }

  prepare(): WriteWork {
    const draft = this.#draft()
    this.#requests.requireAllowed(draft)
    return { draft, bytes: payloadBytes(draft) }
  }

  convert(answer: StoreAnswer, { work, madeMs }: Call<WriteWork>): Result | Promise<Result> {
    const result = resultOf(answer)
    return this.#requests.hooks.afterWrite(this.#map(result), work.draft, result, this.#options, madeMs)
  }
}
