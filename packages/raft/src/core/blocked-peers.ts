/**
 * Finds followers that respond to heartbeats but receive no entries, as behind a wrong MTU. Check-quorum cannot see that, because
 * heartbeats are small and have a connection of their own.
 *
 * A blocked follower does not show whose link is at fault, so the driver then tests the links (replica/health/link-survey.ts). The leader
 * steps down only if that finds a better member. Stepping down is always safe.
 */
import type { MemberId } from '../base/types.js'
import { becomeFollower } from './election.js'
import { isReachable, type Progress } from './progress.js'
import { isQuorum, isVoter } from './quorum.js'
import { ownStanding, peerStandings, type Survey } from './handover.js'
import { MEANING, pickSuccessor, type Standing } from './succession.js'
import type { CoreState, Leadership } from './state.js'
import { mayLead, reportStep, sendTimeoutNow } from './transfer.js'
import { TIMEOUTS } from './timers.js'

/** Messages are presumed to be in transit for as long as they would take at this speed, unless the follower reports them lost. */
const SLOWEST_BYTES_PER_MS = 1

/** The size of the messages that the follower has not acknowledged, or null if none is in flight. */
function awaitedBytes({ sending, inflight, probeSent, delivery }: Progress): number | null {
  if (sending !== null) return sending.offset > sending.stored ? sending.offset - sending.stored : null
  if (probeSent) return delivery.probeBytes
  return inflight.count > 0 ? inflight.bytes : null
}

/** Called for each heartbeat response, before it is recorded. */
export function measureDelivery(state: CoreState, progress: Progress): void {
  const { heartbeatIntervalMs, electionTimeoutMs } = state.options
  const { delivery } = progress
  const position = progress.matchIndex + (progress.sending?.stored ?? 0)
  // A follower that cannot write acknowledges nothing, however fast the entries arrive.
  if (position !== delivery.position || MEANING[progress.health].fitness === 'cannotWrite') {
    delivery.position = position
    delivery.previousBytes = delivery.bytes
    delivery.bytes = 0
    delivery.waitedMs = 0
    delivery.isBlocked = false
  }
  const bytes = awaitedBytes(progress)
  if (bytes === null) return
  delivery.bytes = bytes
  // Count only the time in which heartbeats pass, so that a pause of either process adds nothing.
  delivery.waitedMs += Math.min(state.nowMs - progress.lastContactMs, 2 * heartbeatIntervalMs)
  // The previous messages count too, because the empty appends that queued behind them may still be in transit.
  const transitMs = (bytes + delivery.previousBytes) / SLOWEST_BYTES_PER_MS
  delivery.isBlocked ||= delivery.waitedMs >= TIMEOUTS.blocked * electionTimeoutMs + transitMs
}

/** Called when a response shows that the messages in flight were lost. */
export function recordLoss({ options }: CoreState, { delivery }: Progress): void {
  delivery.isBlocked ||= delivery.waitedMs >= TIMEOUTS.blocked * options.electionTimeoutMs
}

export function blockedVoters(state: CoreState): readonly MemberId[] {
  const isBlocked = (peer: Progress): boolean =>
    peer.delivery.isBlocked && isReachable(state, peer) && isVoter(state.configuration, peer.id)
  return (state.leadership?.peers ?? []).filter(isBlocked).map(({ id }) => id)
}

/**
 * Picks the successor in case this leader's links are at fault, from a survey with large pings. It must reach a blocked voter, and win an
 * election without the leader's vote and with the log that it has.
 */
export function successorIfBlocked(
  state: CoreState,
  leadership: Leadership,
  survey: Survey,
  blocked: readonly MemberId[],
): MemberId | null {
  const wouldHelp = ({ id, matchIndex }: Standing): boolean => {
    const reached = survey.reports.get(id)?.reached ?? []
    const wouldVote = (voter?: Progress): boolean =>
      voter !== undefined &&
      reached.includes(voter.id) &&
      voter.matchIndex <= matchIndex &&
      !(voter.health === 'stalledDisk' && isReachable(state, voter))
    return (
      blocked.some((voter) => reached.includes(voter)) &&
      isQuorum(state.configuration, (voter) => wouldVote(leadership.progress.get(voter)))
    )
  }
  const own = { ...ownStanding(state, leadership, null), health: 'largeMessagesLost' } as const
  return pickSuccessor(peerStandings(state, leadership, survey).filter(wouldHelp), own)?.id ?? null
}

/**
 * Steps down if `peer`, which has just responded, was reported as a better leader. Returns whether it did. An ordinary transfer would wait
 * for the peer to receive the whole log. This election needs no vote from the former leader, and may discard its uncommitted entries.
 */
export function yieldToBetterLeader(state: CoreState, leadership: Leadership, peer: Progress): boolean {
  const { betterLeader } = leadership
  if (betterLeader?.id !== peer.id || state.nowMs >= betterLeader.untilMs || !mayLead(state, peer.id)) return false
  const reason = 'its heartbeats reach a majority, but its entries do not'
  // A transfer that is already in progress gets its own outcome.
  if (leadership.transfer === null) {
    leadership.transfer = { cause: { reason }, target: peer.id, deadlineMs: state.nowMs, untilRound: state.reads.currentRound }
    reportStep(state, leadership.transfer, 'begun')
  }
  sendTimeoutNow(state, peer.id)
  state.abstainsUntilMs = state.nowMs + TIMEOUTS.abstain * state.options.electionTimeoutMs
  becomeFollower(state, state.term, null, reason)
  return true
}
