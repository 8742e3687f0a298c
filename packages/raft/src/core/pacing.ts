import { type LogIndex, ZERO_INDEX } from '../base/types.js'

/** A follower whose entries are delayed joins the commit quorum after this many `#wins` in a row. So many are unlikely to be chance. */
const WINS_TO_BE_AWAITED = 8

/** When the leader next sends to one follower. Pacing affects latency and message counts, never safety. */
export class Pacing {
  /** The follower is in the quorum that commits wait for, so its entries are not delayed. */
  isAwaited = true
  /** Until this time, the follower's entries are not delayed, because it recently requested a read index. */
  readsUntilMs = -Infinity
  /** The index that the follower's clients wait for (a forwarded write or a read). Entries and commits up to it are never delayed. */
  neededIndex = 0
  /** Whether the last append stopped short of the end of the log. If so, the rest is not delayed, or the follower might never catch up. */
  isBehind = false
  /** The highest commit index sent to the follower. */
  sentCommit: LogIndex = ZERO_INDEX
  lastAppendMs = -Infinity
  /** When delayed entries are due, or Infinity. */
  appendAtMs = Infinity
  /** When a heartbeat must deliver a commit index that no append has carried, or Infinity. */
  notifyAtMs = Infinity
  nextHeartbeatMs: number
  /** How many times in a row this follower acknowledged entries before they were committed, and so beat a follower in the commit quorum. */
  #wins = 0

  constructor(nowMs: number) {
    this.nextHeartbeatMs = nowMs
  }

  acknowledged(isBeforeCommit: boolean): void {
    this.#wins = isBeforeCommit ? this.#wins + 1 : 0
    if (this.#wins >= WINS_TO_BE_AWAITED) this.isAwaited = true
  }
}
