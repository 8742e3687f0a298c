import { formatId, type MemberId } from '../base/types.js'
import type { Input } from './effects.js'
import { becomeFollower } from './election.js'
import { appendConfiguration, sendHeartbeats } from './leader.js'
import { isJoint } from './membership.js'
import { type ChangeRefusal, type NextConfiguration, nextConfiguration } from './membership-change.js'
import { allowanceMs, isReachable } from './progress.js'
import { isVoter } from './quorum.js'
import type { CoreState, Leadership } from './state.js'
import { bestSuccessor } from './handover.js'
import { sendTimeoutNow } from './transfer.js'

/** The leader's side of membership changes: thesis, chapter 4. */

/** Starts a change. The caller gets its outcome when the final, non-joint configuration is committed. */
export function change(state: CoreState, leadership: Leadership, input: Extract<Input, { type: 'change' }>): void {
  const { ref, changes, force } = input
  const next =
    busyRefusal(state, leadership) ?? checkAvailability(state, leadership, nextConfiguration(state.configuration, changes), force)
  if ('refused' in next) {
    state.effects.changeOutcome({ ref, ...next, leaderId: state.id })
    return
  }
  leadership.change = { ref }
  appendConfiguration(state, leadership, next.configuration)
}

/** Why the leader cannot start any change now, or null. */
function busyRefusal(state: CoreState, leadership: Leadership): ChangeRefusal | null {
  if (leadership.transfer !== null || leadership.retiresAtMs !== null) {
    return { refused: 'TRANSFER_IN_PROGRESS', reason: 'leadership is being transferred' }
  }
  // Commit an entry of this term first. Otherwise two successive leaders' changes could both take effect, with disjoint quorums.
  if (state.log.termAt(state.commitIndex) !== state.term) {
    return { refused: 'UNAVAILABLE', reason: 'the new leader has not committed an entry of its term yet' }
  }
  if (state.membership.activeIndex > state.commitIndex || isJoint(state.configuration)) {
    return { refused: 'MEMBERSHIP_PENDING', reason: 'the previous membership change is still in progress' }
  }
  return null
}

/** Checks availability: each new voter must be caught up, and so must a majority of the new configuration. */
function checkAvailability(state: CoreState, leadership: Leadership, next: NextConfiguration, force: boolean): NextConfiguration {
  if ('refused' in next || !isJoint(next.configuration)) return next
  const { voters } = next.configuration
  for (const id of voters.filter((one) => !isVoter(state.configuration, one))) {
    if (mayVote(state, leadership, id)) continue
    if (keepsUp(state, leadership, id))
      return { refused: 'UNAVAILABLE', reason: `member ${formatId(id)} has the log, but its state machine has not caught up` }
    const lag = state.log.lastIndex - (leadership.progress.get(id)?.matchIndex ?? 0)
    return { refused: 'UNAVAILABLE', reason: `member ${formatId(id)} does not keep up with the log: it lacks ${lag} entries` }
  }
  const live = voters.filter((id) => keepsUp(state, leadership, id))
  if (force || live.length * 2 > voters.length) return next
  const missing = voters
    .filter((id) => !live.includes(id))
    .map(formatId)
    .join(', ')
  // A new leader has not heard from its followers yet, so the caller should retry.
  if (state.nowMs - leadership.electedAtMs < state.options.electionTimeoutMs) {
    return { refused: 'UNAVAILABLE', reason: `the leader is new: it does not know yet whether ${missing} can be reached` }
  }
  const pending = voters.filter((id) => !live.includes(id) && mayCatchUp(state, leadership, id))
  if ((live.length + pending.length) * 2 > voters.length) {
    return { refused: 'UNAVAILABLE', reason: `the leader is waiting for ${pending.map(formatId).join(', ')} to catch up` }
  }
  return {
    refused: 'QUORUM_AT_RISK',
    reason: `only ${live.length} of the ${voters.length} voters would be alive and up to date, not ${missing}`,
  }
}

/** Whether the member responds, and can catch up with the log within one election timeout plus its round trip. */
function keepsUp(state: CoreState, leadership: Leadership, id: MemberId): boolean {
  if (id === state.id) return true
  const progress = leadership.progress.get(id)
  if (progress === undefined || !isReachable(state, progress)) return false
  return progress.keepsUp(state.log.lastIndex, state.nowMs, allowanceMs(state, progress))
}

/** Whether a learner has caught up with both its log and its state machine. */
const mayVote = (state: CoreState, leadership: Leadership, id: MemberId): boolean =>
  keepsUp(state, leadership, id) && leadership.progress.get(id)?.isStateBehind !== true

/** Whether the follower responds, and its current round may still end in time. One slow round is usual after a start or a pause. */
function mayCatchUp(state: CoreState, leadership: Leadership, id: MemberId): boolean {
  const progress = leadership.progress.get(id)
  if (progress === undefined || progress.state === 'snapshot' || !isReachable(state, progress)) return false
  return !progress.catchUp.isCurrentOverdue(allowanceMs(state, progress), state.nowMs)
}

/**
 * Promotes the joining learners that have caught up, and removes the voters they replace in the same change (thesis, section 4.2.1). A
 * learner that never catches up stays a learner and delays no commit.
 */
export function promoteJoining(state: CoreState, leadership: Leadership): void {
  const { joining } = state.configuration
  if (joining.length === 0 || busyRefusal(state, leadership) !== null) return
  const ready = joining.filter(({ id }) => mayVote(state, leadership, id))
  // Try to promote all ready learners together, then each learner alone.
  for (const group of [ready, ...ready.map((one) => [one])]) {
    const changes = group.map(({ id }) => ({ type: 'promote' as const, id }))
    const next = checkAvailability(state, leadership, nextConfiguration(state.configuration, changes), false)
    if ('refused' in next) continue
    appendConfiguration(state, leadership, next.configuration)
    return
  }
}

/** Called when the latest configuration is committed and not joint. Reports success to the waiting caller. */
export function changeCommitted(state: CoreState, leadership: Leadership): void {
  const { change: pending } = leadership
  if (pending === null) return
  leadership.change = null
  state.effects.changeOutcome({ ref: pending.ref, index: state.membership.activeIndex, configuration: state.configuration })
}

/** Called when the leader steps down. The outcome is unknown: the next leader may complete the change or overwrite it. */
export function abandonChange(state: CoreState, leadership: Leadership): void {
  if (leadership.change === null) return
  const reason = 'this member lost its leadership before the change was committed: it may still be made'
  state.effects.changeOutcome({ ref: leadership.change.ref, refused: 'LEADERSHIP_LOST', reason, leaderId: state.leaderId })
  leadership.change = null
}

/**
 * A leader that is not in the committed configuration steps down (thesis, section 4.2.2). It first waits up to one election timeout and
 * a round trip to commit its entries and choose a successor. Meanwhile it refuses proposals and does not count itself in quorums.
 */
export function retire(state: CoreState, leadership: Leadership): void {
  if (leadership.retiresAtMs === null) {
    const roundTripMs = Math.max(0, ...leadership.peers.map(({ roundTrip }) => roundTrip.ms))
    leadership.retiresAtMs = state.nowMs + state.options.electionTimeoutMs + roundTripMs
    // Send the commit index, from which the followers learn that the leader was removed.
    sendHeartbeats(state, leadership)
  }
  const successor = bestSuccessor(state, leadership)
  const complete = successor !== null && leadership.progress.get(successor)?.matchIndex === state.log.lastIndex
  const ready = complete && state.commitIndex === state.log.lastIndex
  if (!ready && state.nowMs < leadership.retiresAtMs) return
  if (successor !== null && complete) sendTimeoutNow(state, successor)
  becomeFollower(state, state.term, null, 'it is no longer a voter')
}
