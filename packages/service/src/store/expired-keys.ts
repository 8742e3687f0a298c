/**
 * After downtime, many expired keys can be waiting for their deletion. A read has those that it covers deleted first. Hiding them instead
 * would give two results for one revision, and contradict watches.
 */
import {
  DEFAULT_TXN_OPERATIONS,
  type KeyRange,
  keyFromString,
  type KvQuery,
  type KvStateMachine,
  PLAIN_RANGE,
  type RangeRequest,
  restOf,
  type Txn,
} from '@balsa/kv'
import { BalsaError, type Clock, retryCall } from '@balsa/raft'
import type { MemberStore } from './member-store.js'

const PAGE_KEYS = DEFAULT_TXN_OPERATIONS
/** The search of a range ends here, so that a page or a count of a huge range stays cheap. */
const MAX_LIVE_KEYS = 10_000
const SINGLE_KEY = new Uint8Array(0)

type ReadRange = KeyRange & { readonly descending?: boolean }
type Machine = Partial<Pick<KvStateMachine, 'isOverdue'>>

/** An older revision keeps its keys. */
const ifCurrent = (request: RangeRequest): ReadRange[] => (request.revision === 0 ? [request] : [])

const rangesIn = ({ compares, success, failure }: Txn): ReadRange[] => [
  ...compares,
  ...[...success, ...failure].flatMap((operation) => {
    if (operation.type === 'txn') return rangesIn(operation.txn)
    return operation.type === 'range' ? ifCurrent(operation.request) : []
  }),
]

function rangesOf(query: KvQuery): ReadRange[] {
  if (query.type === 'get') return [{ key: query.key, rangeEnd: SINGLE_KEY }]
  if (query.type === 'txn') return rangesIn(query.txn)
  return query.type === 'range' || query.type === 'scan' ? ifCurrent(query.request) : []
}

export class ExpiredKeys {
  readonly #store: Pick<MemberStore, 'readWithAge' | 'execute'>
  readonly #machine: Machine
  readonly #clock: Clock

  constructor(store: Pick<MemberStore, 'readWithAge' | 'execute'>, machine: Machine, clock: Clock) {
    this.#store = store
    this.#machine = machine
    this.#clock = clock
  }

  get mayExist(): boolean {
    try {
      return this.#machine.isOverdue?.() === true
    } catch {
      // The tables cannot be read. The request goes on to the replica, which handles that.
      return false
    }
  }

  /**
   * Ignores the limit of a range, because its further pages are read at the revision of the first.
   * @throws DEADLINE or OVERLOADED. The keys deleted so far stay deleted.
   */
  async deleteFor(query: KvQuery, untilMs: number): Promise<void> {
    try {
      const keys: Uint8Array[] = []
      for (const range of rangesOf(query)) {
        for await (const key of this.#expiredIn(range, untilMs)) {
          if (keys.push(key) === PAGE_KEYS) await this.#delete(keys.splice(0), untilMs)
        }
      }
      if (keys.length > 0) await this.#delete(keys, untilMs)
    } catch (cause) {
      if (!(cause instanceof BalsaError) || cause.code === 'OVERLOADED') throw cause
      // Any other refusal is ignored: a cluster that cannot write still serves reads.
      this.#requireTime(untilMs)
    }
  }

  #requireTime(untilMs: number): void {
    if (this.#clock.now() < untilMs) return
    throw new BalsaError('DEADLINE', 'the expired keys that this read covers are still being deleted', { hint: 'Try again.' })
  }

  async *#expiredIn({ key, rangeEnd, descending = false }: ReadRange, untilMs: number): AsyncGenerator<Uint8Array, void> {
    let request = { ...PLAIN_RANGE, key, rangeEnd, descending, limit: PAGE_KEYS, keysOnly: true, counted: false }
    for (let live = 0; live < MAX_LIVE_KEYS && this.mayExist; ) {
      this.#requireTime(untilMs)
      const { answer } = await this.#store.readWithAge({ type: 'scan', request, maxBytes: Infinity }, { consistency: 'stale', untilMs })
      const { entries = [], more = false } = (await answer.answer).result ?? {}
      const expired = entries.filter(({ lease }) => this.#machine.isOverdue?.(lease) === true)
      yield* expired.map((entry) => keyFromString(entry.key))
      const last = entries.at(-1)
      const rest = more && last !== undefined ? restOf(request, keyFromString(last.key), descending) : null
      if (rest === null) return
      live += entries.length - expired.length
      request = { ...request, ...rest }
      await new Promise<void>((resolve) => this.#clock.defer(resolve))
    }
  }

  /** An expired key is deleted before any command that names it. This one does nothing else, so it is safe to repeat. */
  async #delete(keys: readonly Uint8Array[], untilMs: number): Promise<void> {
    const compares = keys.map((key) => ({ key, rangeEnd: SINGLE_KEY, target: 'version', result: 'equal', operand: 0 }) as const)
    const command = { type: 'txn', stamp: null, user: '', txn: { compares, success: [], failure: [] } } as const
    await retryCall(
      this.#clock,
      { untilMs },
      (options) => this.#store.execute(command, options),
      ({ family }) => family === 'unknown' && this.#clock.now() < untilMs,
    )
  }
}
