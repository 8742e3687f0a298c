import type { LogIndex, MemberId } from '../base/types.js'
import { quorumValue } from './quorum.js'
import type { CoreState, Leadership } from './state.js'

/**
 * Heartbeat rounds. When a quorum confirms a round, no other leader had been elected when it started. ReadIndex (read-index.ts), bounded
 * stale reads (freshness.ts) and leader leases rely on that.
 *
 * Leases (thesis, section 6.4.1) need the option `leaseReads`. They are safe for these reasons:
 *
 *  - A round starts at time S on the leader's clock. A follower that responds received it after S. For one election timeout on its own
 *    clock, it then grants no vote or pre-vote (`isSticky`), even if its term changes, and does not campaign. Every election quorum
 *    overlaps the quorum that responded, also in a joint configuration. So no other leader is elected before S + election timeout.
 *  - If no clock runs more than 1 + maxClockDrift times as fast as another, a follower's election timeout lasts at least electionTimeoutMs
 *    / (1 + maxClockDrift) on the leader's clock. That is the length of the lease.
 *  - A restarted member has lost its promise, so it grants no vote for one election timeout.
 *  - A leadership transfer overrides the promises, so there is no lease during one. After a failed transfer only rounds above its
 *    `untilRound` give a lease: a follower that has seen one of them ignores the transfer's delayed messages.
 *  - Followers may vote for the former leader, because its lease ended when it stepped down.
 *
 * All members need the same `electionTimeoutMs`, check-quorum and `leaseReads`.
 */

export interface RoundRecord {
  readonly number: number
  readonly startedMs: number
  /** The commit index when the round started. Null if no entry of the leader's term was committed yet. */
  readonly index: LogIndex | null
  /** The latest timestamp that each peer had sent when the round started (see freshness.ts). */
  readonly stamps: readonly { readonly id: MemberId; readonly stamp: number }[]
}

/** The leader starts no more periodic rounds while this many are unconfirmed. */
const MAX_ROUNDS = 64

/** Called before sending to a peer. Starts a round if the last one is half a heartbeat interval old. Causes no extra message. */
export function startRoundIfDue(state: CoreState): void {
  const { leadership } = state
  if (leadership === null) return
  const lastMs = leadership.rounds[leadership.rounds.length - 1]?.startedMs ?? leadership.electedAtMs
  if (leadership.rounds.length >= MAX_ROUNDS || state.nowMs - lastMs < state.options.heartbeatIntervalMs / 2) return
  state.reads.nextRound()
  recordRound(state, leadership)
}

export function recordRound(state: CoreState, leadership: Leadership): void {
  const stamps: { readonly id: MemberId; readonly stamp: number }[] = []
  for (const { id, reads } of leadership.peers) if (reads.stamp !== 0) stamps.push({ id, stamp: reads.stamp })
  const index = state.log.termAt(state.commitIndex) === state.term ? state.commitIndex : null
  leadership.rounds.push({ number: state.reads.currentRound, startedMs: state.nowMs, index, stamps })
}

/** The latest round that a quorum of the active configuration has confirmed. */
export function confirmedRound(state: CoreState, leadership: Leadership): number {
  const own = state.reads.currentRound
  return quorumValue(state.configuration, (id) => (id === state.id ? own : (leadership.progress.get(id)?.reads.confirmedRound ?? -1)))
}

/** Records what a newly confirmed round proves about staleness. Each peer gets its proof with the next message. */
export function recordConfirmedRound(state: CoreState, leadership: Leadership, round: number): void {
  const { rounds } = leadership
  let at = rounds.length - 1
  while (at >= 0 && (rounds[at]?.number ?? 0) > round) at--
  const record = rounds[at]
  if (record === undefined || record === leadership.provenRound) return
  if (at > 0) rounds.splice(0, at)
  leadership.provenRound = record
  if (record.index === null) return
  state.freshness.prove(record.startedMs, record.index, state.appliedIndex)
  for (const { id, stamp } of record.stamps) {
    const progress = leadership.progress.get(id)
    if (progress !== undefined) progress.reads.fresh = { stamp, index: record.index }
  }
}

/** Whether the leader may serve a read without a round. Not cached, because it depends on the configuration. */
export function leaseHolds(state: CoreState, leadership: Leadership, nowMs: number): boolean {
  const { leaseReads, electionTimeoutMs } = state.options
  if (leaseReads === null || leadership.transfer !== null || leadership.retiresAtMs !== null) return false
  if (state.log.termAt(state.commitIndex) !== state.term) return false
  const round = confirmedRound(state, leadership)
  const record = leadership.rounds.findLast(({ number }) => number <= round)
  if (record === undefined || record.number <= leadership.leaseAboveRound) return false
  return nowMs < record.startedMs + electionTimeoutMs / (1 + leaseReads.maxClockDrift)
}

/** Whether the commit index is a read index at any time: this member leads, is a quorum by itself, and has committed in its term. */
export function needsNoRound(state: CoreState): boolean {
  if (state.leadership === null) return false
  const alone = quorumValue(state.configuration, (id) => (id === state.id ? 1 : 0)) === 1
  return alone && state.log.termAt(state.commitIndex) === state.term
}

/**
 * Whether `applied` includes every entry whose effect a client may have seen. An entry is visible only once a member has applied it. So a
 * leader that has had no peer need not wait for the committed entries of its own term: their callers are still waiting.
 */
export function coversAllVisible(state: CoreState, applied: LogIndex): boolean {
  return applied >= state.commitIndex || (state.leadership?.hasHadPeer === false && state.log.termAt(applied) === state.term)
}

/** The latest time at which a state applied up to `applied` is known to have been current, or -Infinity. */
export function freshAsOfMs(state: CoreState, applied: LogIndex, nowMs: number): number {
  const { leadership } = state
  if (leadership !== null && applied >= state.commitIndex) {
    if (needsNoRound(state)) return nowMs
    if (leaseHolds(state, leadership, nowMs)) return nowMs
  }
  return state.freshness.asOfMs(applied)
}
