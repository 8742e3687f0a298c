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
import type { CallEnvironment } from '../api/calls/call.js'
import type { CallName } from '../api/calls/call-options.js'
import type { Draft } from '../api/calls/draft.js'
import { pageOf, rangeQuery } from '../api/calls/ranges.js'
import { leaseResult, resultOf, valueOf } from '../api/calls/results.js'
import { toKey, toLease } from '../api/calls/selection.js'
import { unexpectedResponse } from '../api/calls/transactions.js'
import type { CallQueue } from '../api/calls/call-queue.js'

interface WriteHooks extends Pick<Mirrors, 'afterWrite'> {
  /** Serves the gets that were made before a write. */
  flushGets(): void
}

/** Queues a store's single requests, and turns their responses into results. */
export class StoreRequests {
  readonly #environment: CallEnvironment
  readonly #calls: CallQueue
  readonly #hooks: WriteHooks

  constructor(environment: CallEnvironment, calls: CallQueue, hooks: WriteHooks) {
    this.#environment = environment
    this.#calls = calls
    this.#hooks = hooks
  }

  readonly get = (key: BytesLike, options: GetOptions = {}): Promise<KeyValue | null> => {
    return this.#calls.run('get', options, () => {
      const keyBytes = toKey(key)
      const request: StoreRequest = { type: 'get', key: keyBytes, ...this.#calls.readMode(options) }
      return { request, bytes: keyBytes.length, convert: (answer) => valueOf(answer, keyBytes) }
    })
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
    return this.#calls.run(call, options, () => {
      const asked = query()
      const request: StoreRequest = { type: 'query', query: asked, ...this.#calls.readMode(options) }
      const convert = (answer: StoreAnswer): Result => {
        if (answer.type !== 'answer') throw unexpectedResponse(answer.type)
        return map(answer.answer, answer.ageMs)
      }
      return { request, bytes: asked.type === 'txn' ? txnBytes(asked.txn) : 0, convert }
    })
  }

  write<Result>(call: CallName, options: CallOptions, map: (result: CommandResult) => Result, draft: () => Draft): Promise<Result> {
    this.#hooks.flushGets()
    return this.#calls.run(call, options, () => {
      const command = draft()
      this.requireAllowed(command)
      const startMs = this.#environment.clock.now()
      const convert = (answer: StoreAnswer): Result | Promise<Result> => {
        const result = resultOf(answer)
        return this.#hooks.afterWrite(map(result), command, result, options, startMs)
      }
      return { draft: command, bytes: payloadBytes(command), convert }
    })
  }

  renewLease(id: bigint, options: CallOptions): Promise<GrantedLease> {
    return this.#calls.run('keepLeaseAlive', options, () => {
      const command = encodeCommand({ type: 'leaseKeepAlive', stamp: null, lease: toLease(id) })
      return { request: { type: 'write', command }, bytes: 0, convert: (answer) => leaseResult(resultOf(answer)) }
    })
  }

  ask(request: StoreRequest, options: CallOptions, changes: boolean): Promise<StoreAnswer> {
    const name = request.type === 'status' ? 'status' : 'admin'
    return this.#calls.run(name, options, () => ({ request, bytes: 0, changes, convert: (answer) => answer }))
  }

  /** Throws if the state machine would refuse this command regardless of its state. */
  requireAllowed(command: Draft): void {
    const refusal = refusalOf(command, this.#environment.backend.isEtcd === true ? MAX_CLUSTER_VERSION : MIN_CLUSTER_VERSION)
    if (refusal !== null) throw new BalsaError(refusal.code, refusal.message)
  }
}
