/** A leader when disks are full. Safety is not involved: it only refuses proposals and starts ordinary leadership transfers. */
import type { Progress } from './progress.js'
import { isVoter, quorumValue } from './quorum.js'
import type { CoreState, Leadership } from './state.js'
import { mayLead, startTransfer } from './transfer.js'

/** No caller waits for this transfer; the references of callers start at 1. */
export const NO_CALLER = 0

export const isReachable = (state: CoreState, peer: Progress): boolean => state.nowMs - peer.lastContactMs < state.options.electionTimeoutMs

/** Members with a full disk report themselves as slow. If all of them are full, the leader stays and keeps serving reads. */
export const canTakeOver = (state: CoreState, peer: Progress): boolean =>
  mayLead(state, peer.id) && peer.health !== 'slow' && isReachable(state, peer)

/** Whether a reachable voter is full, and the reachable voters with space are no quorum. */
function quorumNeedsSpace(state: CoreState, { peers, progress }: Leadership): boolean {
  if (!peers.some((peer) => peer.isDiskFull && isReachable(state, peer) && isVoter(state.configuration, peer.id))) return false
  const canWrite = (peer?: Progress): boolean => peer !== undefined && !peer.isDiskFull && isReachable(state, peer)
  return quorumValue(state.configuration, (id) => Number(id === state.id || canWrite(progress.get(id)))) === 0
}

/** Why proposals are refused now. While a successor is in sight, clients get a code that they retry. */
export function fullDiskRefusal(state: CoreState, leadership: Leadership): 'NO_SPACE' | 'TRANSFER_IN_PROGRESS' | null {
  if (!state.isDiskFull) return quorumNeedsSpace(state, leadership) ? 'NO_SPACE' : null
  return leadership.peers.some((peer) => canTakeOver(state, peer)) ? 'TRANSFER_IN_PROGRESS' : 'NO_SPACE'
}

/** Called when `peer` has just reported its health. */
export function transferIfFull(state: CoreState, leadership: Leadership, peer: Progress): void {
  if (!state.isDiskFull || leadership.transfer !== null || peer.matchIndex < state.commitIndex || !canTakeOver(state, peer)) return
  startTransfer(state, leadership, { type: 'transfer', ref: NO_CALLER, target: peer.id })
}
