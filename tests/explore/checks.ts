/** The properties that the members' present states must have. Those that need the past are in history.ts. */
import { type Configuration, type LogIndex, ZERO_INDEX } from '../../packages/raft/src/base/types.js'
import type { Message } from '../../packages/raft/src/core/messages.js'
import type { DrivenCore } from '../../packages/raft/src/testing/core/driven-core.test-support.js'
import { type KnownEntry, mayBeSame, type Summary } from './summary.js'

export type Property =
  // Figure 3 of the paper.
  | 'election safety'
  | 'leader append-only'
  | 'log matching'
  | 'leader completeness'
  | 'state machine safety'
  // The others.
  | 'linearizable reads'
  | 'durable before visible'
  | 'active configuration'
  | 'an electable member'
  | 'one restore at a time'
  | 'progress'
  | 'no failed assertion'

export class Violation extends Error {
  readonly property: Property

  constructor(property: Property, reason: string) {
    super(`${property}: ${reason}`)
    this.property = property
  }
}

/** Called when a member releases a message. Whatever the message promises must be on its disk. */
export function checkDurableBeforeSent({ id, disk, running: core }: DrivenCore, message: Message): void {
  const fail = (what: string): never => {
    throw new Violation('durable before visible', `member ${id} sent ${message.type} before ${what} was durable`)
  }
  if ((message.type === 'requestVote' || message.type === 'requestVoteResponse') && message.preVote) return
  const { term, votedFor } = disk.hardState
  if (Math.max(term, disk.snapshot?.term ?? 0) < message.term) fail('its term')
  if (message.type === 'requestVoteResponse' && message.granted && term === message.term && votedFor !== message.to) fail('its vote')
  if (message.type === 'requestVote' && term === message.term && votedFor !== id) fail('its own vote')
  const index = acknowledgedIndex(message)
  if (index > 0 && !disk.holds(index, core.termAt(index) ?? 0)) fail(`entry ${index}`)
}

function acknowledgedIndex(message: Message): LogIndex {
  if (message.type === 'appendEntriesResponse' && message.rejected === null) return message.matchIndex
  return message.type === 'installSnapshotResponse' && message.installed ? message.snapshotIndex : ZERO_INDEX
}

/** Checks one member's step by itself. */
export function checkStep(before: Summary, after: Summary): void {
  const { id } = after
  if (before.isLeader && after.isLeader && before.term === after.term && !contains(after.log, before.log)) {
    throw new Violation('leader append-only', `leader ${id} has changed or removed an entry`)
  }
  if (after.isLeader && !after.holdsData) throw new Violation('leader completeness', `leader ${id} has entries without their commands`)
  if (JSON.stringify(after.configuration) !== JSON.stringify(after.loggedConfiguration)) {
    throw new Violation('active configuration', `member ${id} does not use the newest configuration in its log`)
  }
}

const contains = (log: readonly KnownEntry[], prefix: readonly KnownEntry[]): boolean =>
  prefix.every((entry, at) => log[at] !== undefined && mayBeSame(log[at], entry))

/** Two logs that have an entry with the same index and term are equal up to that entry. */
export function checkLogMatching(members: readonly Summary[], changed: Summary): void {
  for (const other of members) {
    const last = changed.log.findLastIndex(({ term }, at) => term !== null && term === other.log[at]?.term)
    if (contains(other.log, changed.log.slice(0, last + 1))) continue
    throw new Violation(
      'log matching',
      `members ${changed.id} and ${other.id} differ at or before entry ${last + 1}, whose terms are equal`,
    )
  }
}

/** Quorums are counted here, and not by the core's quorum.ts, which is under test. */
export const isQuorum = ({ voters, votersOutgoing }: Configuration, counts: (id: number) => boolean): boolean =>
  [voters, votersOutgoing].every((half) => half.length === 0 || half.filter(counts).length * 2 > half.length)

/** The part of liveness that a single state can show: if all members can talk, some member's log is good enough to win an election. */
export function checkElectable(members: readonly Summary[]): void {
  const lastTermOf = ({ log }: Summary): number => log.at(-1)?.term ?? 0
  const wouldVote = (voter: Summary | undefined, candidate: Summary): boolean =>
    voter?.isRunning === true &&
    lastTermOf(candidate) >= voter.voteFloor &&
    (lastTermOf(candidate) - lastTermOf(voter) || candidate.log.length - voter.log.length) >= 0
  if (members.some((each) => each.mayCampaign && isQuorum(each.configuration, (id) => wouldVote(members[id - 1], each)))) return
  throw new Violation('an electable member', 'no member that may campaign would get the votes of a quorum')
}

/** Called when a leader raises its commit index. The step may also have changed its configuration, so either one may have counted. */
export function checkDurableBeforeCommitted(members: readonly Summary[], before: Summary, leader: Summary): void {
  const { commitIndex } = leader
  const holdsEntry = (id: number): boolean => {
    const member = members[id - 1]
    if (member === undefined) return false
    return member.durableSnapshotIndex >= commitIndex || member.durableLog[commitIndex - 1]?.term === leader.log[commitIndex - 1]?.term
  }
  if (isQuorum(before.configuration, holdsEntry) || isQuorum(leader.configuration, holdsEntry)) return
  throw new Violation('durable before visible', `leader ${leader.id} committed entry ${commitIndex}, which is not durable on a quorum`)
}
