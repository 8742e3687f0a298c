/** Follower pacing: the leader delays entries for followers that no commit waits for. It is not in the paper, and never affects safety. */
import { type LogIndex, ZERO_INDEX } from '../base/types.js'
import type { Progress } from './progress.js'
import { isVoter, quorumValue } from './quorum.js'
import type { CoreState, Leadership } from './state.js'
import { lastIndexFor } from './witness.js'

/** A follower whose entries are delayed joins the commit quorum after this many `#wins` in a row. So many are unlikely to be chance. */
const WINS_TO_BE_AWAITED = 8

/** When the leader next sends to one follower. */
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

/** A follower is spare if it is outside the commit quorum, it is not catching up, and no client waits for it to apply entries. */
const isSpare = ({ nowMs }: CoreState, { pacing }: Progress): boolean =>
  !pacing.isAwaited && !pacing.isBehind && nowMs >= pacing.readsUntilMs && pacing.sentCommit >= pacing.neededIndex

/**
 * Delays the entries for a spare follower (see `isSpare`), and returns whether it did. They are sent later in one batch, with the next
 * commit index. That leaves more disk and CPU time for the followers that commits and reads depend on.
 */
export function delayIfSpare(state: CoreState, progress: Progress): boolean {
  const { nowMs, options } = state
  if (!isSpare(state, progress) || options.commitNotifyMs === 0 || progress.state !== 'replicate') return false
  if (progress.nextIndex > lastIndexFor(state, progress)) return false
  progress.pacing.appendAtMs = Math.min(progress.pacing.appendAtMs, progress.pacing.notifyAtMs, nowMs + options.commitNotifyMs)
  return true
}

/** How long the leader may delay sending a new commit index to this follower. */
export const commitDelayMs = (state: CoreState, progress: Progress): number =>
  isSpare(state, progress) ? Math.max(state.options.spareDelayMs, state.options.commitNotifyMs) : state.options.commitNotifyMs

/**
 * Called when the delay of a follower's entries ends. If entries still commit promptly without that follower, extends the delay, up to
 * `spareDelayMs` after its last append. Returns whether the entries must be sent now.
 */
export function endDelay(state: CoreState, leadership: Leadership, progress: Progress): boolean {
  const { nowMs, options } = state
  const untilMs = progress.pacing.lastAppendMs + options.spareDelayMs
  const isCommitLate = nowMs - (leadership.uncommitted[0]?.atMs ?? Infinity) >= options.commitNotifyMs
  if (nowMs < untilMs && !isCommitLate && isSpare(state, progress)) {
    progress.pacing.appendAtMs = Math.min(untilMs, nowMs + options.commitNotifyMs)
    return false
  }
  progress.pacing.appendAtMs = Infinity
  return true
}

/** Enforces `appendIntervalMs` for a follower that is caught up. The first append after a pause is not delayed. */
export function mustWait(state: CoreState, progress: Progress): boolean {
  const readyAtMs = progress.pacing.lastAppendMs + state.options.appendIntervalMs
  if (progress.state !== 'replicate' || state.options.appendIntervalMs === 0 || state.nowMs >= readyAtMs) return false
  progress.pacing.appendAtMs = readyAtMs
  return true
}

/** Called when the commit index has risen to `index`, while `leadership.uncommitted` still lists the batches up to there. */
export function paceAfterCommit(state: CoreState, leadership: Leadership, index: LogIndex): void {
  chooseAwaited(state, leadership, index)
  if (state.log.stableIndex < index) leadership.unsyncedCommit ??= { index, sinceMs: leadership.uncommitted[0]?.atMs ?? -Infinity }
}

/**
 * Chooses the followers that get entries without delay: those that acknowledged this commit. A follower whose entries were delayed
 * joins them only if the commit took at least `commitNotifyMs`. It then races the late follower that it replaced for the next commit,
 * so that one slow fsync does not permanently put a slower follower in the quorum.
 */
function chooseAwaited(state: CoreState, leadership: Leadership, index: LogIndex): void {
  const waitedMs = state.nowMs - (leadership.uncommitted[0]?.atMs ?? -Infinity)
  const usedSpare = leadership.peers.some(({ pacing, matchIndex }) => !pacing.isAwaited && matchIndex >= index)
  if (usedSpare && waitedMs < state.options.commitNotifyMs) return
  for (const { pacing, matchIndex } of leadership.peers) pacing.isAwaited = matchIndex >= index || (usedSpare && pacing.isAwaited)
}

/** Called when the leader's own fsync has ended. */
export function paceAfterSync(state: CoreState, leadership: Leadership): void {
  const { unsyncedCommit } = leadership
  if (unsyncedCommit === null || state.log.stableIndex < unsyncedCommit.index) return
  leadership.unsyncedCommit = null
  if (state.nowMs - unsyncedCommit.sinceMs < state.options.commitNotifyMs) awaitOneLess(state, leadership)
}

/**
 * Delays the entries for one more follower. Called when the followers committed an entry just before the leader's fsync ended. The
 * leader's disk could replace one follower in the quorum, but while they all write at once, the followers would keep finishing first.
 */
function awaitOneLess(state: CoreState, leadership: Leadership): void {
  const { configuration, id } = state
  const areQuorum = quorumValue(configuration, (voter) => (leadership.progress.get(voter)?.pacing.isAwaited === true ? 1 : 0)) === 1
  const last = leadership.peers.findLast(({ pacing }) => pacing.isAwaited)
  if (areQuorum && last !== undefined && isVoter(configuration, id)) last.pacing.isAwaited = false
}
