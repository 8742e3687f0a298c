import { invariant } from '@balsa/util/internal'
import type { MemberId } from '../base/types.js'
import { retire } from './change.js'
import { becomeCandidate, permitsTransfer } from './election.js'
import type { Input } from './effects.js'
import { sendEntries } from './replication.js'
import type { TimeoutNow } from './messages.js'
import { bestSuccessor } from './handover.js'
import type { CoreState, Leadership, LeadershipTransfer } from './state.js'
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
  if (target === null || !mayLead(state, target)) state.effects.transferOutcome({ ref: input.ref, refused: 'INVALID' })
  else beginTransfer(state, leadership, target, { ref: input.ref })
}

export function beginTransfer(state: CoreState, leadership: Leadership, target: MemberId, cause: LeadershipTransfer['cause']): void {
  const progress = leadership.progress.get(target)
  invariant(progress !== undefined, 'a leader replicates to every voter')
  // Add one round trip for the last entries, and one from TimeoutNow to the target's vote request.
  const deadlineMs = state.nowMs + leadership.timeout.ms(state.nowMs) + 2 * progress.roundTrip.ms
  leadership.transfer = { cause, target, deadlineMs, untilRound: state.reads.currentRound + ROUNDS_OF_TRANSFER }
  reportStep(state, leadership.transfer, 'begun')
  sendEntries(state, progress, false)
  advanceTransfer(state, leadership)
}

/** Tells the caller the outcome of its transfer. A transfer without a caller is reported by events instead. */
export function reportStep(state: CoreState, { cause, target }: LeadershipTransfer, outcome: 'begun' | 'done' | 'failed'): void {
  if (outcome === 'failed') state.backoff.failed(target, state.nowMs)
  if ('reason' in cause) state.effects.event({ type: 'automaticTransfer', target, reason: cause.reason, outcome })
  else if (outcome === 'done') state.effects.transferOutcome({ ref: cause.ref, target })
  else if (outcome === 'failed') state.effects.transferOutcome({ ref: cause.ref, refused: 'TRANSFER_FAILED' })
}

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
    reportStep(state, transfer, 'failed')
  }
  if (state.pendingTransfer !== null && state.nowMs >= state.pendingTransfer.deadlineMs) {
    reportStep(state, state.pendingTransfer, 'failed')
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
  reportStep(state, pendingTransfer, state.leaderId === pendingTransfer.target ? 'done' : 'failed')
}

/** Accepts TimeoutNow only from the current leader, because an outdated one would start a needless election. */
export function handleTimeoutNow(state: CoreState, message: TimeoutNow): void {
  if (!state.promotable || state.leaderId !== message.from) return
  if (!permitsTransfer(state, message.term, message.untilRound)) return
  becomeCandidate(state, message.untilRound, `${message.from} transfers its leadership`)
}
