import type { LogIndex, MemberId } from '../base/types.js'
import type { CoreState, Leadership } from './state.js'
import { lacksCommit, sendHeartbeat, sendHeartbeats } from './leader.js'
import { confirmedRound, recordConfirmedRound, leaseHolds, recordRound } from './lease.js'
import { FIRST_UNCOUNTED_REQUEST, type ReadIndexRequest, type ReadIndexResponse } from './messages.js'
import type { Progress } from './progress.js'
import { isVoter, quorumValue } from './quorum.js'
import type { ReadOrigin } from './reads.js'
import { sendEntries } from './replication.js'

/** Linearizable reads without a log write: thesis, section 6.4. Never waits for a disk. */

export function readOnLeader(state: CoreState, leadership: Leadership, origin: ReadOrigin): void {
  if (leaseHolds(state, leadership, state.nowMs)) {
    releaseRead(state, origin, state.commitIndex)
    return
  }
  if (state.reads.pending >= state.options.maxPendingReads) {
    refuseRead(state, origin, 'OVERLOADED')
    return
  }
  state.reads.add(origin)
  startRound(state, leadership)
}

/** A follower asks the leader for a read index, then reads its own state. */
export function readOnFollower(state: CoreState, ref: number): void {
  if (state.leaderId === null) {
    state.effects.readOutcome({ ref, refused: 'NO_LEADER', leaderId: null })
  } else if (state.reads.pending >= state.options.maxPendingReads) {
    // A follower that hears the leader but cannot reach it stays full. OVERLOADED would keep its clients from trying another member.
    state.effects.readOutcome({ ref, refused: 'UNAVAILABLE', leaderId: state.leaderId })
  } else {
    state.reads.addForwarded(ref)
    requestReadIndex(state)
  }
}

export function requestReadIndex(state: CoreState): void {
  if (state.leaderId === null) return
  const request = state.reads.nextRequest(state.nowMs, state.options.electionTimeoutMs)
  if (request === null) return
  state.send({ type: 'readIndexRequest', from: state.id, to: state.leaderId, term: state.term, request })
}

/**
 * Starts a round if reads are waiting and none is in flight. The leader must first commit an entry of its own term: until then it does not
 * know which earlier entries are committed.
 */
export function startRound(state: CoreState, leadership: Leadership): void {
  if (!state.reads.hasWaiting || state.reads.hasActiveRound) return
  if (state.log.termAt(state.commitIndex) !== state.term) return
  state.reads.startRound(state.commitIndex)
  recordRound(state, leadership)
  sendRound(state, leadership)
  confirmReads(state, leadership)
}

/**
 * Sends a read round to the quorum that confirmed the last one, and to the others only if it takes `commitNotifyMs`. A follower that has
 * had no message for half a heartbeat interval takes part too, so that it can replace a slower one.
 */
function sendRound(state: CoreState, leadership: Leadership): void {
  const { nowMs, options } = state
  const isChosen = (id: MemberId): number => (id === state.id || leadership.progress.get(id)?.reads.isPrompt === true ? 1 : 0)
  if (options.commitNotifyMs === 0 || quorumValue(state.configuration, isChosen) !== 1) return sendHeartbeats(state, leadership)
  leadership.widenRoundAtMs = nowMs + options.commitNotifyMs
  for (const progress of leadership.peers) {
    const { reads, pacing } = progress
    // A reading follower must learn that the round's index is committed.
    const needsCommit = nowMs < pacing.readsUntilMs && lacksCommit(state, progress)
    if (reads.isPrompt || needsCommit || pacing.nextHeartbeatMs <= nowMs + options.heartbeatIntervalMs / 2) sendHeartbeat(state, progress)
  }
}

export function widenRound(state: CoreState, leadership: Leadership): void {
  leadership.widenRoundAtMs = Infinity
  for (const progress of leadership.peers) if (!progress.reads.isPrompt) sendHeartbeat(state, progress)
}

/** Called when a peer responds to a message that carried this round. */
export function confirmRound(
  state: CoreState,
  leadership: Leadership,
  progress: Progress,
  { round, stamp }: { readonly round: number; readonly stamp: number },
): void {
  if (stamp !== 0) progress.reads.stamp = stamp
  if (round <= progress.reads.confirmedRound || round > state.reads.currentRound) return
  progress.reads.confirmedRound = round
  // A quorum has already confirmed this round. That is true for about half of all responses.
  if (leadership.provenRound !== null && round <= leadership.provenRound.number) return
  confirmReads(state, leadership)
}

/** Releases the reads of the round in flight if a quorum has confirmed it. */
export function confirmReads(state: CoreState, leadership: Leadership): void {
  const round = confirmedRound(state, leadership)
  recordConfirmedRound(state, leadership, round)
  const confirmed = state.reads.confirm(round)
  if (confirmed === null) return
  leadership.widenRoundAtMs = Infinity
  for (const { id, reads } of leadership.peers) reads.isPrompt = reads.confirmedRound >= round && isVoter(state.configuration, id)
  for (const origin of confirmed.origins) releaseRead(state, origin, confirmed.index)
  startRound(state, leadership)
}

function releaseRead(state: CoreState, origin: ReadOrigin, index: LogIndex): void {
  if (origin.kind === 'local') state.effects.readOutcome({ ref: origin.ref, index })
  else sendReadIndex(state, origin, index)
}

function sendReadIndex(state: CoreState, origin: Extract<ReadOrigin, { kind: 'remote' }>, index: ReadIndexResponse['index']): void {
  state.send({ type: 'readIndexResponse', from: state.id, to: origin.from, term: state.term, request: origin.request, index })
}

function refuseRead(state: CoreState, origin: ReadOrigin, code: 'OVERLOADED' | 'NOT_LEADER'): void {
  if (origin.kind === 'local') state.effects.readOutcome({ ref: origin.ref, refused: code, leaderId: state.leaderId })
  else sendReadIndex(state, origin, code)
}

/** Refuses a ReadIndex request because this member is not the leader of the request's term. */
export function refuseReadRequest(state: CoreState, { from, request }: ReadIndexRequest): void {
  sendReadIndex(state, { kind: 'remote', from, request }, 'NOT_LEADER')
}

/** Refuses all pending reads. Called when the leader steps down and can no longer confirm them. */
export function refuseAllReads(state: CoreState): void {
  for (const origin of state.reads.clear()) refuseRead(state, origin, 'NOT_LEADER')
}

export function handleReadIndexRequest(state: CoreState, leadership: Leadership, message: ReadIndexRequest): void {
  const progress = leadership.progress.get(message.from)
  if (progress !== undefined) {
    // The follower's clients now wait for its log, and more reads are likely, so stop delaying its entries.
    progress.pacing.readsUntilMs = state.nowMs + state.options.heartbeatIntervalMs
    progress.pacing.neededIndex = Math.max(progress.pacing.neededIndex, state.commitIndex)
    sendEntries(state, progress, false)
  }
  const origin = { kind: 'remote', from: message.from, request: message.request } as const
  if (confirmsLeadership(state, message)) sendReadIndex(state, origin, state.commitIndex)
  else readOnLeader(state, leadership, origin)
  if (progress !== undefined && lacksCommit(state, progress)) sendHeartbeat(state, progress)
}

/**
 * Whether a follower's ReadIndex request can be answered without a heartbeat round. Like a heartbeat response, the request shows that
 * the follower was still in the leader's term after its reads began. That is enough if the follower and the leader form a quorum.
 */
function confirmsLeadership(state: CoreState, { from, request }: ReadIndexRequest): boolean {
  const hasCommittedInTerm = state.log.termAt(state.commitIndex) === state.term
  const isQuorum = quorumValue(state.configuration, (id) => (id === state.id || id === from ? 1 : 0)) === 1
  return hasCommittedInTerm && isQuorum && request < FIRST_UNCOUNTED_REQUEST
}

/** Accepts only the current leader's response to a pending request. */
export function handleReadIndexResponse(state: CoreState, message: ReadIndexResponse): void {
  if (message.from !== state.leaderId) return
  const pending = state.reads.answered(message.request)
  if (pending === null) return
  const { index } = message
  if (typeof index === 'number') state.freshness.prove(pending.sentMs, index, state.appliedIndex)
  for (const ref of pending.refs) {
    if (typeof index === 'number') state.effects.readOutcome({ ref, index })
    else state.effects.readOutcome({ ref, refused: index, leaderId: state.leaderId })
  }
  requestReadIndex(state)
}
