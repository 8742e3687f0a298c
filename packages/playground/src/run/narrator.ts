/** Turns the inputs and effects of the members' cores into sentences. */
import type { AppliedCommand, Message } from '@balsa/raft'
import type { AppendEntriesResponse, CoreEvent, Effects, Input, RaftCore } from '@balsa/raft/internal'
import type { Before, Life, Observer } from '@balsa/sim/internal'
import type { EntryLabel, RunEvent } from '../protocol.js'
import { describeEntry, entryRange } from './describe.js'

export type Say = (level: RunEvent['level'], text: string) => void

export class Narrator implements Observer {
  readonly name = 'narrator'
  readonly #say: Say
  readonly #hasRead: (id: number) => boolean
  readonly #labels = new Map<string, EntryLabel>()
  readonly #fsynced = new Map<number, number>()

  /** `hasRead` tells whether a client's read waits at a member. */
  constructor(say: Say, hasRead: (id: number) => boolean) {
    this.#say = say
    this.#hasRead = hasRead
  }

  /** Returns the label of an entry that any member has written during this run. */
  labelOf(index: number, term: number): EntryLabel {
    return this.#labels.get(`${index}/${term}`) ?? { short: '', long: 'unknown command' }
  }

  started(_life: Life, { id, term, lastIndex }: RaftCore): void {
    this.#fsynced.set(id, lastIndex)
    this.#say(
      'detail',
      `m${id} starts in term ${term} with ${lastIndex === 0 ? 'an empty log' : `its log up to entry ${lastIndex}, and must learn again how much is committed`}.`,
    )
  }

  stepped(_life: Life, { id, stableIndex }: RaftCore, input: Input): void {
    if (input.type === 'snapshotTaken') this.#say('major', `m${id} saves a snapshot of its state at entry ${input.meta.index}.`)
    if (input.type !== 'persisted' || this.#fsynced.get(id) === stableIndex) return
    this.#fsynced.set(id, stableIndex)
    this.#say('detail', `m${id} has fsynced its log up to entry ${stableIndex}.`)
  }

  heard(_life: Life, core: RaftCore, message: Message, before: Before): void {
    if (message.term < before.term)
      this.#say('detail', `m${core.id} rejects a message from m${message.from}: term ${message.term} is over.`)
    // Members also use ReadIndex without a client, to learn whether they are up to date.
    else if (message.type === 'readIndexRequest' && !this.#hasRead(message.from))
      this.#say('heartbeat', `m${core.id} is asked by m${message.from} how much of the log is committed.`)
    else if (message.type === 'readIndexResponse' && !this.#hasRead(core.id))
      this.#say('heartbeat', `m${core.id} receives the reply of m${message.from} about how much of the log is committed.`)
    else this.#say(message.type.startsWith('heartbeat') ? 'heartbeat' : 'detail', `m${core.id} ${onMessage(core, message)}.`)
  }

  effects(_life: Life, core: RaftCore, { events, persist, commitIndex, restore }: Effects): void {
    const name = `m${core.id}`
    const isLeader = core.role === 'leader'
    for (const event of events) {
      const text = onEvent(event)
      if (text !== null) this.#say(event.type === 'role' && event.role === 'follower' ? 'detail' : 'major', `${name} ${text}.`)
    }
    for (const entry of persist?.entries ?? []) {
      const label = describeEntry(entry)
      this.#labels.set(`${entry.index}/${entry.term}`, label)
      if (isLeader) this.#say('detail', `${name} adds entry ${entry.index} to its log: ${label.long}.`)
    }
    if (restore !== null) this.#say('major', `${name} begins to replace its log and state with the snapshot at entry ${restore.index}.`)
    else if (commitIndex !== null && isLeader) this.#say('major', `${name} commits its log up to entry ${commitIndex}.`)
    else if (commitIndex !== null) this.#say('detail', `${name} learns that the log is committed up to entry ${commitIndex}.`)
  }

  applied({ member }: Life, { index, term }: AppliedCommand): void {
    this.#say('detail', `m${member.id} applies entry ${index}: ${this.labelOf(index, term).long}.`)
  }
}

function onEvent(event: CoreEvent): string | null {
  if (event.type === 'truncated') return `discards ${entryRange(event.fromIndex, event.lastIndex)}, where the leader's log differs`
  if (event.type === 'peerState' && event.state === 'snapshot')
    return `no longer has the entries that m${event.peer} needs, and sends its snapshot`
  if (event.type !== 'role') return null
  switch (event.role) {
    case 'leader':
      return `has a majority of the votes and leads term ${event.term}`
    case 'candidate':
      return `becomes a candidate in term ${event.term} and votes for itself`
    case 'preCandidate':
      return 'times out and asks the others whether they would vote for it'
    case 'follower':
      return event.leaderId === null
        ? `is a follower without a leader: ${event.reason.replace(/(^|for )(\d)/, '$1m$2')}`
        : `follows m${event.leaderId} in term ${event.term}`
  }
}

/** Describes how a member reacted to a message. `core` has already handled the message. */
function onMessage(core: RaftCore, message: Message): string {
  const sender = `m${message.from}`
  switch (message.type) {
    case 'requestVote':
      if (message.preVote) return `is asked whether it would vote for ${sender} in term ${message.term}`
      if (core.term < message.term) return `ignores the candidate ${sender}, because it has just heard from a leader`
      if (core.votedFor === message.from) return `votes for ${sender} in term ${message.term}`
      if (core.votedFor === null)
        return `refuses to vote for ${sender}, whose log ends at entry ${message.lastLogIndex} of term ${message.lastLogTerm}`
      return `refuses ${sender}: it has already voted for ${core.votedFor === core.id ? 'itself' : `m${core.votedFor}`} in term ${core.term}`
    case 'requestVoteResponse':
      return `${message.granted ? 'receives' : 'is refused'} the ${message.preVote ? 'pre-vote' : 'vote'} of ${sender}`
    case 'appendEntries': {
      const { prevLogIndex, prevLogTerm, entries } = message
      if (prevLogIndex > core.commitIndex && core.termAt(prevLogIndex) !== prevLogTerm)
        return `rejects an append from ${sender}: it has no entry ${prevLogIndex} of term ${prevLogTerm}`
      if (entries.length === 0) return `confirms to ${sender} that their logs match up to entry ${prevLogIndex}`
      return `accepts ${entryRange(prevLogIndex + 1, prevLogIndex + entries.length)} from ${sender}`
    }
    case 'appendEntriesResponse':
      return onAppendResponse(core, message)
    case 'heartbeat':
      return `receives a heartbeat from ${sender} and resets its election timer`
    case 'heartbeatResponse':
      return `receives a heartbeat reply from ${sender}`
    case 'installSnapshot':
      return `receives ${message.data.length} bytes of the snapshot from ${sender}${message.done ? ', the last chunk' : ''}`
    case 'installSnapshotResponse':
      return `learns that ${sender} has ${message.installed ? 'installed' : `${message.nextOffset} bytes of`} the snapshot`
    case 'timeoutNow':
      return `is told by ${sender} to take over as leader`
    case 'readIndexRequest':
      return `is asked by ${sender} which entry a read must wait for`
    case 'readIndexResponse':
      return typeof message.index === 'number'
        ? `may serve its reads once it has applied entry ${message.index}`
        : `is refused a read by ${sender}`
  }
}

function onAppendResponse(core: RaftCore, { from, matchIndex, rejected }: AppendEntriesResponse): string {
  if (rejected === null) return `learns that m${from} has stored the log up to entry ${matchIndex}`
  const { conflictTerm, conflictIndex, lastIndex } = rejected
  const hint = conflictTerm === 0 ? `ends at entry ${lastIndex}` : `has term ${conflictTerm} from entry ${conflictIndex} on`
  const peer = core.peers().find(({ id }) => id === from)
  return `learns that the log of m${from} ${hint}${peer?.state === 'probe' ? `, and backs up to entry ${peer.nextIndex}` : ''}`
}
