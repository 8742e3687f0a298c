/** How a leader reacts to full disks. It only refuses proposals and starts ordinary leadership transfers, so safety is not affected. */
import { isReachable, type Progress } from './progress.js'
import { isVoter, quorumValue } from './quorum.js'
import type { CoreState, Leadership } from './state.js'
import { mayLead, startTransfer } from './transfer.js'

/** The `ref` of a transfer that no caller waits for. Callers' refs start at 1. */
export const NO_CALLER = 0

/**
 * The pause between a member's handovers for lack of space, in election timeouts. It starts short, because the target may fail to win or
 * may restart, and grows fourfold each time, because all members may lack the space.
 */
const MIN_PAUSE_TIMEOUTS = 20
const MAX_PAUSE_TIMEOUTS = 1200

/** Whether the peer can become leader. A peer with a full disk reports itself as slow, so if all are full, the leader stays. */
export const canTakeOver = (state: CoreState, peer: Progress): boolean =>
  mayLead(state, peer.id) && peer.health !== 'slow' && isReachable(state, peer)

/** Whether a reachable voter has a full disk, and the reachable voters with free space do not form a quorum. */
function quorumNeedsSpace(state: CoreState, { peers, progress }: Leadership): boolean {
  if (!peers.some((peer) => peer.isDiskFull && isReachable(state, peer) && isVoter(state.configuration, peer.id))) return false
  const canWrite = (peer?: Progress): boolean => peer !== undefined && !peer.isDiskFull && isReachable(state, peer)
  return quorumValue(state.configuration, (id) => Number(id === state.id || canWrite(progress.get(id)))) === 0
}

/** Returns the code with which full disks refuse proposals, or null. If a peer can take over, it is a code that clients retry. */
export function fullDiskRefusal(state: CoreState, leadership: Leadership): 'NO_SPACE' | 'TRANSFER_IN_PROGRESS' | null {
  if (!state.isDiskFull) return quorumNeedsSpace(state, leadership) ? 'NO_SPACE' : null
  return leadership.peers.some((peer) => canTakeOver(state, peer)) ? 'TRANSFER_IN_PROGRESS' : 'NO_SPACE'
}

/** Transfers leadership to `peer` if this leader's disk is full and the peer can take over. Called when the peer reports its health. */
export function transferIfFull(state: CoreState, leadership: Leadership, peer: Progress): void {
  if (!state.isDiskFull || leadership.transfer !== null || peer.matchIndex < state.commitIndex || !canTakeOver(state, peer)) return
  startTransfer(state, leadership, { type: 'transfer', ref: NO_CALLER, target: peer.id })
}

/**
 * Transfers leadership because the copy of the state that a peer needs does not fit on this disk. Peers do not report their free space, so
 * leadership passes in the order of the ids, until it reaches a member with space or returns to this one. The next attempt begins after the
 * last target, which may have failed to win.
 */
export function transferForSpace(state: CoreState, leadership: Leadership): void {
  const { peers, transfer } = leadership
  const last = state.spaceTransfer ?? { target: state.id, atMs: -Infinity, pauseTimeouts: 0 }
  const elapsedTimeouts = (state.nowMs - last.atMs) / state.options.electionTimeoutMs
  if (transfer !== null || elapsedTimeouts < last.pauseTimeouts) return
  // A handover would abort the snapshot that another peer is receiving, and the end of that transfer frees space.
  if (peers.some(({ snapshot }) => snapshot?.phase === 'sending')) return
  // Under writes, a distant voter always trails the commit index. The transfer brings it up to date.
  const able = peers.filter((peer) => peer.snapshot === null && canTakeOver(state, peer)).sort((a, b) => a.id - b.id)
  const target = (able.find(({ id }) => id > last.target) ?? able[0])?.id
  if (target === undefined) return
  const isNewShortage = elapsedTimeouts > 2 * MAX_PAUSE_TIMEOUTS
  const pauseTimeouts = isNewShortage ? MIN_PAUSE_TIMEOUTS : Math.min(MAX_PAUSE_TIMEOUTS, 4 * last.pauseTimeouts)
  state.spaceTransfer = { target, atMs: state.nowMs, pauseTimeouts }
  startTransfer(state, leadership, { type: 'transfer', ref: NO_CALLER, target })
}
