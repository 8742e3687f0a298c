/** The member's half of the value cache (store/value-cache.ts). */
import type { ByteString } from '../backend/byte-string.js'
import type { GetsAnswer, GetsOutcome, GetsQuery } from '../model/kv-queries.js'
import { isKeyLease } from '../model/lease-ids.js'
import { MAX_PAGE_BYTES } from '../model/limits.js'
import { wallOffsetOf } from '../mvcc/cluster-state.js'
import type { KeyChanges } from '../mvcc/key-changes.js'
import { dueMs, leaseOf } from '../mvcc/leases.js'
import type { MvccStore } from '../mvcc/mvcc-store.js'
import type { StepTimer } from '../scheduling/step-timer.js'

export class BatchedGets {
  readonly #changes: KeyChanges
  readonly #timer: StepTimer
  #wallOffsetMs: number | null = null
  #version = 0

  constructor(changes: KeyChanges, timer: StepTimer) {
    this.#changes = changes
    this.#timer = timer
  }

  /** `timeMs` is the cluster time of the last command, and `idleMs` the local time that has passed since. */
  answer(store: MvccStore, { gets, time }: GetsQuery, timeMs: number, idleMs: number): GetsAnswer {
    const { cluster } = store.counters
    // A reading of the wall clock and the rules of a new version can move a key's end without a write to it.
    const wallOffsetMs = wallOffsetOf(cluster)
    if (wallOffsetMs !== this.#wallOffsetMs || cluster.version !== this.#version) this.#changes.allChanged()
    this.#wallOffsetMs = wallOffsetMs
    this.#version = cluster.version
    const latestMs = time?.isBehind?.() === true ? Number.POSITIVE_INFINITY : Math.max(timeMs, time?.startMs ?? 0)
    let bytes = 0
    this.#timer.start()
    const outcomes = gets.map(({ key, read, liveUntilMs }, at): GetsOutcome => {
      if (latestMs <= liveUntilMs && this.#changes.isUnchangedSince(read, key)) return 'unchanged'
      if (bytes >= MAX_PAGE_BYTES || (at > 0 && this.#timer.isUp())) return 'skipped'
      const found = lookUp(store, key)
      // Deciding about expiry may take a log write, for which the other keys must not wait.
      if (latestMs > found.liveUntilMs) return 'skipped'
      bytes += found.record?.value.length ?? 0
      return found
    })
    return { type: 'gets', revision: store.revision, read: this.#changes.nextRead(), nowMs: timeMs + Math.floor(idleMs), outcomes }
  }
}

function lookUp({ reader, backend, counters }: MvccStore, key: ByteString): Exclude<GetsOutcome, string> {
  const record = reader.current(key) ?? null
  // A key with an ordinary lease stays visible until it is deleted.
  if (record === null || !isKeyLease(record.lease)) return { record, liveUntilMs: Number.POSITIVE_INFINITY }
  const lease = leaseOf(backend, record.lease)
  return { record, liveUntilMs: lease === undefined ? -1 : dueMs(lease, counters.cluster) }
}
