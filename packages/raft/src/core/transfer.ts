import { invariant } from '../base/errors.js'
import type { MemberId } from '../base/types.js'
import { retire } from './change.js'
import { becomeCandidate, permitsTransfer } from './election.js'
import type { Input } from './effects.js'
import { sendEntries } from './replication.js'
import type { TimeoutNow } from './messages.js'
import { isReachable, type Progress } from './progress.js'
import type { CoreState, Leadership } from './state.js'
import { isWitness } from './witness.js'

/** How many heartbeat round numbers a transfer reserves: more than a leader can use. To abort, the leader skips past all of them. */
const ROUNDS_OF_TRANSFER = 2 ** 32

/** Leadership transfer: thesis, section 3.10. The leader refuses proposals meanwhile, and aborts after one adaptive election timeout. */
export function startTransfer(state: CoreState, leadership: Leadership, input: Extract<Input, { type: 'transfer' }>): void {
  if (leadership.transfer !== null || leadership.retiresAtMs !== null) {
    state.effects.transferOutcome({ ref: input.ref, refused: 'TRANSFER_IN_PROGRESS' })
    return
  }
  const target = input.target ?? bestSuccessor(state, leadership)
  if (target === state.id) {
    state.effects.transferOutcome({ ref: input.ref, target })
    return
  }
  const progress = target === null ? undefined : leadership.progress.get(target)
  if (target === null || progress === undefined || !mayLead(state, target)) {
    state.effects.transferOutcome({ ref: input.ref, refused: 'INVALID' })
    return
  }
  // Add one round trip for the last entries, and one from TimeoutNow to the target's vote request.
  const deadlineMs = state.nowMs + leadership.timeout.ms(state.nowMs) + 2 * progress.roundTrip.ms
  leadership.transfer = { ref: input.ref, target, deadlineMs, untilRound: state.reads.currentRound + ROUNDS_OF_TRANSFER }
  sendEntries(state, progress, false)
  advanceTransfer(state, leadership)
}

/** Returns the live voter with data that has the highest match index, preferring voters that are not slow. Null if there is none. */
export function bestSuccessor(state: CoreState, leadership: Leadership): MemberId | null {
  let best: Progress | null = null
  for (const progress of leadership.progress.values()) {
    const alive = isReachable(state, progress)
    if (alive && mayLead(state, progress.id) && (best === null || isBetter(progress, best))) best = progress
  }
  return best?.id ?? null
}

const isBetter = (one: Progress, other: Progress): boolean =>
  (one.health === 'slow') === (other.health === 'slow') ? one.matchIndex > other.matchIndex : other.health === 'slow'

/** Whether the member may become leader. Witnesses may not, because they have no data, nor may outgoing voters, which would step down. */
export const mayLead = ({ configuration }: CoreState, id: MemberId): boolean =>
  configuration.voters.includes(id) && !isWitness(configuration, id)

/** Tells an up-to-date follower to campaign. Only for a leader that is stepping down and starts no more rounds. */
export function sendTimeoutNow(state: CoreState, target: MemberId): void {
  state.send({ type: 'timeoutNow', from: state.id, to: target, term: state.term, untilRound: state.reads.currentRound })
}

/** Sends TimeoutNow once the target has the whole log, and again after each of its responses in case the message was lost. */
export function advanceTransfer(state: CoreState, leadership: Leadership): void {
  if (leadership.retiresAtMs !== null) retire(state, leadership)
  if (state.leadership !== leadership) return
  if (leadership.transfer === null) return
  const { target, untilRound } = leadership.transfer
  if (leadership.progress.get(target)?.matchIndex !== state.log.lastIndex) return
  state.send({ type: 'timeoutNow', from: state.id, to: target, term: state.term, untilRound })
}

/** Aborts a transfer at its deadline. The leader then accepts proposals again. */
export function expireTransfer(state: CoreState): void {
  const transfer = state.leadership?.transfer
  if (state.leadership !== null && transfer !== null && transfer !== undefined && state.nowMs >= transfer.deadlineMs) {
    state.leadership.transfer = null
    // Skip the transfer's round numbers, so that followers ignore its delayed messages. Leases resume once a quorum sees a later round.
    state.reads.skipTo(transfer.untilRound)
    state.leadership.leaseAboveRound = transfer.untilRound
    state.effects.transferOutcome({ ref: transfer.ref, refused: 'TRANSFER_FAILED' })
  }
  if (state.pendingTransfer !== null && state.nowMs >= state.pendingTransfer.deadlineMs) {
    state.effects.transferOutcome({ ref: state.pendingTransfer.ref, refused: 'TRANSFER_FAILED' })
    state.pendingTransfer = null
  }
}

/** Called when the leader steps down. A pending transfer gets its outcome when the new leader is known. */
export function keepTransferPending(state: CoreState, leadership: Leadership): void {
  if (leadership.transfer === null) return
  invariant(state.pendingTransfer === null, 'one transfer at a time')
  const roundTripMs = leadership.progress.get(leadership.transfer.target)?.roundTrip.ms ?? 0
  state.pendingTransfer = { ...leadership.transfer, deadlineMs: state.nowMs + 2 * leadership.timeout.ms(state.nowMs) + roundTripMs }
}

export function resolveTransfer(state: CoreState): void {
  const pendingTransfer = state.pendingTransfer
  if (pendingTransfer === null || state.leaderId === null) return
  state.pendingTransfer = null
  if (state.leaderId === pendingTransfer.target) state.effects.transferOutcome({ ref: pendingTransfer.ref, target: pendingTransfer.target })
  else state.effects.transferOutcome({ ref: pendingTransfer.ref, refused: 'TRANSFER_FAILED' })
}

/** Accepts TimeoutNow only from the current leader, because an outdated one would start a needless election. */
export function handleTimeoutNow(state: CoreState, message: TimeoutNow): void {
  if (!state.promotable || state.leaderId !== message.from) return
  if (!permitsTransfer(state, message.term, message.untilRound)) return
  becomeCandidate(state, message.untilRound, `${message.from} transfers its leadership`)
}
