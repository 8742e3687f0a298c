/** How a leader reacts when its disk stops responding. It only starts an ordinary leadership transfer, so safety is not affected. */
import { canTakeOver, NO_CALLER } from './full-disk.js'
import { isReachable, type Progress } from './progress.js'
import { quorumValue } from './quorum.js'
import type { CoreState, Leadership } from './state.js'
import { startTransfer } from './transfer.js'

/**
 * Transfers leadership to `peer`, which has just responded, if this leader's disk is stalled. The leader cannot record a vote, so the peers
 * with working disks must form a quorum without it. Otherwise it remains leader, and keeps serving reads.
 */
export function transferIfStalled(state: CoreState, leadership: Leadership, peer: Progress): void {
  if (!state.isDiskStalled || leadership.transfer !== null || peer.matchIndex < state.commitIndex || !canTakeOver(state, peer)) return
  const firstUnwritten = Math.min(state.log.stableIndex + 1, state.log.lastIndex)
  const isWriting = (other?: Progress): boolean =>
    other !== undefined && other.matchIndex >= firstUnwritten && other.health !== 'slow' && isReachable(state, other)
  if (!isWriting(peer) || quorumValue(state.configuration, (id) => Number(isWriting(leadership.progress.get(id)))) === 0) return
  startTransfer(state, leadership, { type: 'transfer', ref: NO_CALLER, target: peer.id })
}
