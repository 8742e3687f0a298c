import { type LogIndex, ZERO_INDEX } from '../types.js'

/** Of two equally fast followers, one wins this many races in a row only rarely. A faster follower does so at once. */
const WINS_TO_BE_AWAITED = 8

/** When the leader next sends to one follower. Pacing affects latency and message counts, never safety. */
export class Pacing {
  /** The follower is in the quorum that commits wait for, so its entries are not delayed. */
  isAwaited = true
  /** The follower recently requested a read index. Its entries are not delayed until this time. */
  readsUntilMs = -Infinity
  /** A client of the follower waits for this entry: a forwarded write or a read index. Entries and commits up to it are never delayed. */
  neededIndex = 0
  /** The last append did not reach the end of the log. Delaying the rest could keep the follower behind forever. */
  isBehind = false
  /** The highest commit index sent to the follower. */
  sentCommit: LogIndex = ZERO_INDEX
  lastAppendMs = -Infinity
  /** When delayed entries are due, or Infinity. */
  appendAtMs = Infinity
  /** When a heartbeat must deliver a commit index that no append has carried, or Infinity. */
  notifyAtMs = Infinity
  nextHeartbeatMs: number
  /** Consecutive acknowledgements that arrived before their entries were committed. They show that an awaited follower is slower. */
  #wins = 0

  constructor(nowMs: number) {
    this.nextHeartbeatMs = nowMs
  }

  acknowledged(isBeforeCommit: boolean): void {
    this.#wins = isBeforeCommit ? this.#wins + 1 : 0
    if (this.#wins >= WINS_TO_BE_AWAITED) this.isAwaited = true
  }
}
