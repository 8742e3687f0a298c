/**
 * Finds followers that respond to heartbeats but receive no entries, as behind a wrong MTU. Check-quorum cannot see that, because
 * heartbeats are small and have a connection of their own.
 *
 * A blocked follower does not show whose link is at fault, so the driver then tests the links (replica/health/link-check.ts). The leader
 * steps down only if that finds a better member. Stepping down is always safe.
 */
import type { MemberId } from '../base/types.js'
import { becomeFollower } from './election.js'
import { isReachable, type Progress } from './progress.js'
import { isVoter } from './quorum.js'
import type { CoreState, Leadership } from './state.js'
import { mayLead, sendTimeoutNow } from './transfer.js'

/** How long a follower may acknowledge nothing, in election timeouts. By default, it reports a stalled disk before then. */
const PATIENCE_TIMEOUTS = 12
/** Messages are presumed to be in transit for as long as they would take at this speed, unless the follower reports them lost. */
const SLOWEST_BYTES_PER_MS = 1
/** How long the former leader does not campaign, in election timeouts. It has the longest log, so it would win again. */
const ABSTAIN_TIMEOUTS = 20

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
  // A follower with a slow or stalled disk acknowledges late, however fast the entries arrive.
  if (position !== delivery.position || progress.health === 'slow') {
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
  delivery.isBlocked ||= delivery.waitedMs >= PATIENCE_TIMEOUTS * electionTimeoutMs + transitMs
}

/** Called when a response shows that the messages in flight were lost. */
export function recordLoss({ options }: CoreState, { delivery }: Progress): void {
  delivery.isBlocked ||= delivery.waitedMs >= PATIENCE_TIMEOUTS * options.electionTimeoutMs
}

export function blockedVoters(state: CoreState): readonly MemberId[] {
  const isBlocked = (peer: Progress): boolean =>
    peer.delivery.isBlocked && isReachable(state, peer) && isVoter(state.configuration, peer.id)
  return (state.leadership?.peers ?? []).filter(isBlocked).map(({ id }) => id)
}

/**
 * Steps down if `peer`, which has just responded, was reported as a better leader. Returns whether it did. An ordinary transfer would wait
 * for the peer to receive the whole log. This election needs no vote from the former leader, and may discard its uncommitted entries.
 */
export function yieldToBetterLeader(state: CoreState, leadership: Leadership, peer: Progress): boolean {
  const { betterLeader } = leadership
  if (betterLeader?.id !== peer.id || state.nowMs >= betterLeader.untilMs || !mayLead(state, peer.id)) return false
  sendTimeoutNow(state, peer.id)
  state.abstainsUntilMs = state.nowMs + ABSTAIN_TIMEOUTS * state.options.electionTimeoutMs
  becomeFollower(state, state.term, null, 'its heartbeats reach a majority, but its entries do not')
  return true
}
