/**
 * Keeps a learner from getting a vote before its state machine works. A current log does not show that: the machine may still be restoring
 * a snapshot, and may fail there. The learner therefore tells the leader while its state is behind, and the leader does not promote it.
 */
import { asIndex, type LogIndex, ZERO_INDEX } from '../base/types.js'
import { isVoter } from './quorum.js'
import type { CoreState } from './state.js'

/** Whether the state machine has yet to apply the newest snapshot. */
export const isRestoring = ({ appliedIndex, snapshotMeta }: CoreState): boolean => appliedIndex < (snapshotMeta?.index ?? 0)

/** Raises `mustApplyIndex` at the first contact with a leader, and during a restore. It then stays, so that new writes cannot outrun it. */
export function recordLeaderCommit(state: CoreState, commit: LogIndex): void {
  if (isVoter(state.configuration, state.id)) return
  if (state.mustApplyIndex === ZERO_INDEX || isRestoring(state)) state.mustApplyIndex = asIndex(Math.max(state.mustApplyIndex, commit))
}

/** Whether this member has no vote, and is not ready for one. */
export const isStateBehind = (state: CoreState): boolean =>
  (state.mustApplyIndex === ZERO_INDEX || state.appliedIndex < state.mustApplyIndex) && !isVoter(state.configuration, state.id)

/** Records the applied index. A learner that has caught up says so at once, because a caller may promote it next. */
export function handleApplied(state: CoreState, index: LogIndex): void {
  const wasBehind = isStateBehind(state)
  state.appliedIndex = index
  const { id, leaderId, term, health } = state
  if (wasBehind && !isStateBehind(state) && leaderId !== null && leaderId !== id)
    state.send({ type: 'heartbeatResponse', from: id, to: leaderId, term, round: 0, stamp: 0, health })
}
