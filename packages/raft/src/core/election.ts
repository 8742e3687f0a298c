import { invariant } from '@balsa/util/internal'
import type { MemberId, Term } from '../base/types.js'
import { asTerm } from '../base/types.js'
import type { Role } from './effects.js'
import { becomeLeader, stopLeading } from './leader.js'
import type { RequestVote, RequestVoteResponse } from './messages.js'
import { replicationTargets } from './membership.js'
import { nextRetryMs } from './retry.js'
import { isVoter, voteResult } from './quorum.js'
import type { CoreState } from './state.js'
import { resolveTransfer } from './transfer.js'
import { awaitedVoters } from './witness.js'
import { TIMEOUTS } from './timers.js'

/** Roles, terms and votes: paper, section 5.2 and 5.4.1; pre-vote and stickiness: thesis, sections 9.6 and 4.2.3. */

/**
 * Restarts the election timer. Call it only when this member grants a vote, hears from the leader, starts an election or steps down as
 * leader. Any other reset would let a candidate that cannot win suppress candidates that can.
 */
export function resetElectionTimer(state: CoreState): void {
  const timeoutMs = state.leaderId === null ? leaderlessTimeoutMs(state) : state.timeout.ms(state.nowMs)
  state.electionDeadlineMs = state.nowMs + timeoutMs + state.random.next() * timeoutMs
}

/**
 * The election timeout while there is no leader. A vote takes two fsyncs, the candidate's and the voter's. If they outlasted the timeout,
 * candidates would keep preempting each other. This member's last fsync of its term is the estimate for both.
 */
function leaderlessTimeoutMs({ options: { electionTimeoutMs }, hardStateWriteMs }: CoreState): number {
  return Math.max(electionTimeoutMs, Math.min(2 * hardStateWriteMs, TIMEOUTS.maxLeaderless * electionTimeoutMs))
}

/** Follows `leaderId` and restarts the election timer. Called for each message from the current leader. */
export function followLeader(state: CoreState, leaderId: MemberId): void {
  invariant(state.role !== 'leader' || leaderId === state.id, 'one leader per term', { term: state.term, other: leaderId })
  if (state.role !== 'follower' || state.leaderId !== leaderId) {
    changeRole(state, 'follower', leaderId, `follows ${leaderId}`)
  }
  state.abstainsUntilMs = -Infinity
  state.stickiness.promisedTo = leaderId
  state.stickiness.promisedUntilMs = state.nowMs + state.options.electionTimeoutMs
  resetElectionTimer(state)
}

/**
 * Called when the connections to `peer` have closed. If the peer is the leader, it has probably crashed, so this follower grants pre-votes
 * from now on, and starts its own pre-vote after one to two heartbeat intervals. A live leader is deposed only if a majority has lost it
 * too. With lease reads, the follower must still wait until its promise not to vote expires.
 */
export function handleLeaderDisconnect(state: CoreState, peer: MemberId): void {
  const { preVote, checkQuorum, leaseReads, heartbeatIntervalMs } = state.options
  if (state.leaderId !== peer || !preVote || !checkQuorum) return
  if (leaseReads === null) state.stickiness.promisedUntilMs = -Infinity
  const earliestMs = Math.max(state.nowMs, state.stickiness.promisedUntilMs)
  // The preferred successor goes first. It waits only for the others to notice the loss too.
  const isNext = state.preferredLeaders.find((id) => id !== peer) === state.options.id
  const waitMs = heartbeatIntervalMs * (isNext ? 1 / 5 : 1 + state.random.next())
  state.electionDeadlineMs = Math.min(state.electionDeadlineMs, earliestMs + waitMs)
}

/**
 * Lets the first of the preferred leaders ask for pre-votes at once if it knows no leader. Called when it may have gained a quorum. A new
 * group then has a leader without waiting for a timeout. The others refuse if they have one.
 */
export function campaignIfPreferred(state: CoreState): void {
  const isFirst = state.preferredLeaders[0] === state.options.id && state.configuration.voters.length > 1
  if (!isFirst || !state.options.preVote || state.leaderId !== null || state.role === 'candidate') return
  state.electionDeadlineMs = Math.min(state.electionDeadlineMs, state.nowMs)
}

export function becomeFollower(state: CoreState, term: Term, leaderId: MemberId | null, reason: string): void {
  // Only a new term clears the vote. Otherwise this member could vote twice in one term.
  if (term > state.term) state.setTerm(term, null)
  changeRole(state, 'follower', leaderId, reason)
}

function changeRole(state: CoreState, role: Role, leaderId: MemberId | null, reason: string): void {
  if (leaderId !== null) {
    state.awaitedVoters = []
    state.backoff.elected(leaderId, state.term, state.nowMs)
  }
  const wasLeader = state.role === 'leader'
  if (leaderId !== state.leaderId || role === 'leader') refuseForwardedReads(state)
  state.role = role
  state.leaderId = leaderId
  state.votes = new Map()
  state.voteRetry.atMs = Infinity
  if (wasLeader) {
    stopLeading(state)
    resetElectionTimer(state)
  }
  resolveTransfer(state)
  state.effects.event({ type: 'role', role, term: state.term, leaderId, reason })
}

function refuseForwardedReads(state: CoreState): void {
  for (const ref of state.reads.clearForwarded()) state.effects.readOutcome({ ref, refused: 'NO_LEADER', leaderId: null })
}

export function campaign(state: CoreState, reason: string): void {
  if (!state.promotable) return
  resetElectionTimer(state)
  if (state.nowMs < state.abstainsUntilMs) return
  if (state.options.preVote) becomePreCandidate(state, reason)
  else becomeCandidate(state, null, reason)
}

/**
 * Called when a candidate's election times out. If no voter has refused, the silent ones may just have slow disks, so the candidate asks
 * again in the same term. A new term would need new fsyncs, which would again be too late.
 */
export function handleCandidateTimeout(state: CoreState): void {
  state.awaitedVoters = awaitedVoters(state)
  const isOpen = state.role === 'candidate' && state.options.preVote && [...state.votes.values()].every((granted) => granted)
  if (!isOpen) {
    campaign(state, 'the election did not end in time')
    return
  }
  resetElectionTimer(state)
  // Resend only if the candidate's own vote is durable. Until then, the first requests have not been sent.
  if (state.votes.has(state.id)) resendVoteRequests(state)
  else state.voteRetry.atMs = Infinity
}

function becomePreCandidate(state: CoreState, reason: string): void {
  changeRole(state, 'preCandidate', null, reason)
  // A pre-vote promises nothing, so it needs no fsync.
  state.votes.set(state.id, true)
  requestVotes(state, true, null)
  countVotes(state)
}

/** Increments the term and requests votes. `transfer` is the `untilRound` of the leader's TimeoutNow, or null. */
export function becomeCandidate(state: CoreState, transfer: number | null, reason: string): void {
  state.setTerm(asTerm(state.term + 1), state.id)
  changeRole(state, 'candidate', null, reason)
  resetElectionTimer(state)
  // The candidate's own vote counts only once it is durable, so it arrives as a message like any other.
  state.sendAfterPersist({ type: 'requestVoteResponse', from: state.id, to: state.id, term: state.term, preVote: false, granted: true })
  requestVotes(state, false, transfer)
}

function requestVotes(state: CoreState, preVote: boolean, transfer: number | null): void {
  state.voteRetry.count = 0
  state.voteRetry.atMs = ++state.voteRetry.unansweredCampaigns > 1 ? Infinity : nextRetryMs(state.options.retryMs, 0, state.nowMs)
  sendVoteRequests(state, preVote, transfer)
}

/** Repeats the vote request, in the same term, to the voters that have not responded. */
export function resendVoteRequests(state: CoreState): void {
  state.voteRetry.atMs = nextRetryMs(state.options.retryMs, ++state.voteRetry.count, state.nowMs)
  // Resend without the transfer flag: only the first request of a leadership transfer may bypass leader stickiness.
  sendVoteRequests(state, state.role === 'preCandidate', null)
}

function sendVoteRequests(state: CoreState, preVote: boolean, transfer: number | null): void {
  for (const to of replicationTargets(state.configuration)) {
    if (to === state.id || state.votes.has(to) || !isVoter(state.configuration, to)) continue
    state.send({
      type: 'requestVote',
      from: state.id,
      to,
      term: asTerm(preVote ? state.term + 1 : state.term),
      preVote,
      transfer,
      lastLogIndex: state.log.lastIndex,
      lastLogTerm: state.log.lastTerm,
    })
  }
}

/**
 * Leader stickiness (thesis, section 4.2.3): a leader, and a member that recently heard from one, grant no vote except in a leadership
 * transfer. It needs check-quorum, which makes a leader step down when it loses its majority.
 */
export function isSticky(state: CoreState, message: RequestVote): boolean {
  if (!state.options.checkQuorum) return false
  if (message.transfer !== null && permitsTransfer(state, message.term - 1, message.transfer)) return false
  if (state.role === 'leader') return true
  // The former leader may get the vote, because its vote request shows that it has stepped down.
  if (state.stickiness.promisedTo === message.from) return false
  return state.nowMs < state.stickiness.promisedUntilMs
}

/**
 * Whether a leadership transfer by the leader of `leaderTerm` is still valid. A heartbeat round above `untilRound` shows that it was
 * aborted. With leases, a member that has just restarted permits no transfer, because it may have seen and forgotten such a round.
 */
export function permitsTransfer(state: CoreState, leaderTerm: number, untilRound: number): boolean {
  const { leaseReads, electionTimeoutMs } = state.options
  if (leaseReads !== null && state.nowMs < state.startedMs + electionTimeoutMs) return false
  return state.stickiness.heardTerm !== leaderTerm || state.stickiness.heardRound <= untilRound
}

/** The election restriction (paper, section 5.4.1): compare the last terms, then the last indexes, compacted entries included. */
function isUpToDate(state: CoreState, message: RequestVote): boolean {
  if (message.lastLogTerm < state.voteFloor) return false
  const { lastTerm, lastIndex } = state.log
  return message.lastLogTerm > lastTerm || (message.lastLogTerm === lastTerm && message.lastLogIndex >= lastIndex)
}

/**
 * Shortens the election timer after this follower has refused a pre-vote from a member with an outdated log. If this follower has lost the
 * leader too, it is the better candidate. The delay is random because other followers may do the same.
 */
function campaignEarly(state: CoreState): void {
  const { heartbeatIntervalMs } = state.options
  if (state.role !== 'follower' || state.nowMs < state.stickiness.promisedUntilMs) return
  state.electionDeadlineMs = Math.min(state.electionDeadlineMs, state.nowMs + state.random.next() * heartbeatIntervalMs)
}

/**
 * Ends this member's pre-vote after it has granted one to a member that is preferred as the leader. On busy hosts the two requests often
 * cross. Both members would then become candidates, split the vote, and wait for an election timeout. If the other cannot win,
 * this member tries again after that timeout.
 */
function yieldToPreferred(state: CoreState, other: MemberId): void {
  if (state.role !== 'preCandidate' || state.preferredLeaders.find((id) => id === other || id === state.id) !== other) return
  // A follower ignores the responses, so this pre-vote must not count as unanswered.
  state.voteRetry.unansweredCampaigns = 0
  becomeFollower(state, state.term, null, `yields to ${other}`)
}

/** Handles a vote request for this member's current term, or a pre-vote request for a later term. */
export function handleRequestVote(state: CoreState, message: RequestVote): void {
  const mayVote = message.preVote
    ? message.term > state.term
    : message.term === state.term && (state.votedFor === null || state.votedFor === message.from)
  // Check leader stickiness even for the current term: another message may have raised the term while stickiness still holds.
  const promised = !message.preVote && state.votedFor === null && isSticky(state, message)
  const upToDate = isUpToDate(state, message)
  if (!mayVote || promised || !upToDate) {
    refuseVote(state, message)
    if (message.preVote && mayVote && !upToDate) campaignEarly(state)
    return
  }
  if (message.preVote) {
    state.send({ type: 'requestVoteResponse', from: state.id, to: message.from, term: message.term, preVote: true, granted: true })
    yieldToPreferred(state, message.from)
    return
  }
  if (state.votedFor === null) state.setTerm(state.term, message.from)
  if (state.role !== 'follower') becomeFollower(state, state.term, null, `voted for ${message.from}`)
  resetElectionTimer(state)
  state.sendAfterPersist({ type: 'requestVoteResponse', from: state.id, to: message.from, term: state.term, preVote: false, granted: true })
}

/** Sends a refusal with the current term, so that an outdated candidate catches up. */
export function refuseVote(state: CoreState, message: RequestVote): void {
  state.send({ type: 'requestVoteResponse', from: state.id, to: message.from, term: state.term, preVote: message.preVote, granted: false })
}

export function handleVoteResponse(state: CoreState, message: RequestVoteResponse): void {
  state.voteRetry.unansweredCampaigns = 0
  const expected = state.role === (message.preVote ? 'preCandidate' : 'candidate')
  const term = message.preVote && message.granted ? state.term + 1 : state.term
  if (!expected || message.term !== term) return
  // Votes are recorded per member, so a duplicated response counts once. `voteResult` ignores non-voters.
  if (!state.votes.has(message.from)) state.votes.set(message.from, message.granted)
  countVotes(state)
}

/** Whether all voters have granted their votes. Witnesses are exempt: a witness with the longest log would refuse every candidate. */
function hasEveryVote({ configuration: { voters, votersOutgoing, witnesses }, votes }: CoreState): boolean {
  return [...voters, ...votersOutgoing].every((id) => votes.get(id) === true || witnesses.includes(id))
}

function countVotes(state: CoreState): void {
  const result = voteResult(state.configuration, state.votes)
  if (result === 'pending' || (result === 'won' && state.needsEveryVote && !hasEveryVote(state))) return
  if (result === 'lost') {
    becomeFollower(state, state.term, null, 'a majority refused')
  } else if (state.role === 'preCandidate') {
    becomeCandidate(state, null, 'a majority would vote for it')
  } else {
    changeRole(state, 'leader', state.id, 'won the election')
    becomeLeader(state)
  }
}
