import type { LogIndex } from '../base/types.js'
import type { Freshness } from './messages.js'

/** How many timestamps are remembered. A proof for an older one is ignored. */
const MAX_ISSUED = 256
const MAX_PROOFS = 128

/**
 * Bounds the staleness of a member's state, using only that member's clock.
 *
 *  1. Each response to the leader carries a timestamp: a counter whose local time is recorded here.
 *  2. When the leader starts a heartbeat round, it records its commit index and each peer's latest timestamp.
 *  3. When a quorum has confirmed the round, the leader sends each peer its timestamp and that index.
 *
 * The timestamp precedes the round, and no member that confirmed the round had voted in a later term by then. So every later leader was
 * elected after the round started, and all entries committed at the timestamp are at or below the index. This is the argument for ReadIndex
 * (thesis, section 6.4). A state applied up to that index is therefore no older than the timestamp.
 *
 * The counter starts at a random number below 2^30, so that a proof from before a restart is not mistaken for a new one. Such proofs stop
 * once the leader hears from the restarted member, which has issued only a timestamp or two by then.
 */
export class FreshnessLog {
  #last: number
  #issued: { readonly stamp: number; readonly atMs: number }[] = []
  /** The proofs, ascending by time and by index. A state applied up to `index` holds every entry that was committed at `atMs`. */
  #proofs: { readonly atMs: number; readonly index: LogIndex }[] = []

  constructor(firstStamp: number) {
    this.#last = firstStamp
  }

  /** The current timestamp. It is reused for `granularityMs`, which can only overestimate staleness. */
  stamp(nowMs: number, granularityMs: number): number {
    const newest = this.#issued[this.#issued.length - 1]
    if (newest !== undefined && nowMs - newest.atMs < granularityMs) return newest.stamp
    this.#issued.push({ stamp: ++this.#last, atMs: nowMs })
    if (this.#issued.length > MAX_ISSUED) this.#issued.shift()
    return this.#last
  }

  /** Records the leader's proof for a timestamp. `applied` is the applied index. */
  heard({ stamp, index }: Freshness, applied: LogIndex): void {
    let at = 0
    while (at < this.#issued.length && this.#issued[at]?.stamp !== stamp) at++
    const issued = this.#issued[at]
    if (issued === undefined) return
    for (; at > 0; at--) this.#issued.shift()
    this.prove(issued.atMs, index, applied)
  }

  /** Records a proof: a state applied up to `index` holds every entry that was committed on any member at `atMs`. */
  prove(atMs: number, index: LogIndex, applied: LogIndex): void {
    const proofs = this.#proofs
    // The common case: the proof is the latest and its index is applied, so it supersedes all others.
    const last = proofs[proofs.length - 1]
    if (index <= applied && (last === undefined || (atMs > last.atMs && index >= last.index))) {
      if (proofs.length > 1) proofs.length = 1
      proofs[0] = { atMs, index }
      return
    }
    if (proofs.some((proof) => proof.atMs >= atMs && proof.index <= index)) return
    const kept = proofs.filter((proof) => proof.atMs > atMs || proof.index < index)
    kept.push({ atMs, index })
    kept.sort((a, b) => a.atMs - b.atMs)
    const newest = kept.findLastIndex((proof) => proof.index <= applied)
    if (newest > 0) kept.splice(0, newest)
    // Proofs accumulate only while applying lags far behind. Dropping half of them just loses precision.
    this.#proofs = kept.length > MAX_PROOFS ? kept.filter((_, at) => at % 2 === 0) : kept
  }

  /** The latest time at which a state applied up to `applied` is known to have been current, or -Infinity. */
  asOfMs(applied: LogIndex): number {
    for (let at = this.#proofs.length - 1; at >= 0; at--) {
      const proof = this.#proofs[at]
      if (proof !== undefined && proof.index <= applied) return proof.atMs
    }
    return -Infinity
  }
}
