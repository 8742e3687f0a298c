import type { Configuration, LogIndex } from '../../base/types.js'
import { asMemberId, EntryType, foundingConfiguration, ZERO_INDEX } from '../../base/types.js'
import type { RaftCore } from '../../core/core.js'
import type { CoreEvent, Effects, Input, ProposalOutcome, ReadOutcome, TransferOutcome } from '../../core/effects.js'
import type { Message } from '../../core/messages.js'
import type { CoreOptions } from '../../core/options.js'
import { DrivenCore } from './driven-core.test-support.js'

/** Returns an initial configuration with these voters and learners. */
export function configurationOf(ids: readonly number[], learners: readonly number[] = []): Configuration {
  const members = [...ids, ...learners].map((id) => ({ id: asMemberId(id), address: `n${id}`, clientAddress: '', name: `n${id}` }))
  return { ...foundingConfiguration(members), voters: ids.map(asMemberId), learners: learners.map(asMemberId) }
}

/** What a member has reported since its last start. */
interface Outcomes {
  events: CoreEvent[]
  proposals: ProposalOutcome[]
  reads: ReadOutcome[]
  transfers: TransferOutcome[]
  committed: LogIndex
}

const noOutcomes = (): Outcomes => ({ events: [], proposals: [], reads: [], transfers: [], committed: ZERO_INDEX })

type TestMember = DrivenCore & Outcomes

/** Cores joined by a queue of messages that the test delivers, drops or reorders; disks complete when the test says so. */
export class TestCluster {
  readonly members = new Map<number, TestMember>()
  readonly configuration: Configuration
  readonly #options: Partial<CoreOptions>
  queue: Message[] = []
  nowMs = 0
  #draw = 0

  constructor(size: number, options: Partial<CoreOptions> = {}) {
    const ids = Array.from({ length: size }, (_, i) => i + 1)
    this.configuration = configurationOf(ids)
    this.#options = options
    for (const id of ids) {
      const hooks = { nowMs: () => this.nowMs, observe: (effects: Effects) => this.#record(this.member(id), effects) }
      this.members.set(id, Object.assign(new DrivenCore(id, this.configuration, hooks), noOutcomes()))
      this.restart(id)
    }
  }

  member(id: number): TestMember {
    const member = this.members.get(id)
    if (member === undefined) throw new Error(`no member ${id}`)
    return member
  }

  core(id: number): RaftCore {
    return this.member(id).running
  }

  /** Steps a core without completing its writes, and queues the messages that it releases. */
  step(id: number, input: Input): Effects {
    const member = this.member(id)
    member.feed(input)
    return member.execute()
  }

  #record(member: TestMember, effects: Effects): void {
    this.queue.push(...effects.messages)
    member.events.push(...effects.events)
    member.proposals.push(...effects.proposals)
    member.reads.push(...effects.reads)
    member.transfers.push(...effects.transfers)
    if (effects.commitIndex !== null) member.committed = effects.commitIndex
  }

  campaign(id: number): void {
    this.member(id).step('campaign')
  }

  /** Completes all writes of a member. */
  flush(id: number): void {
    this.member(id).flush()
  }

  /** Delivers the messages that `accept` allows and completes writes, until the cluster is idle. */
  settle(accept: (message: Message) => boolean = () => true): void {
    for (let round = 0; round < 10_000; round++) {
      for (const member of this.members.values()) member.flush()
      const message = this.queue.shift()
      if (message === undefined) return
      if (accept(message)) this.member(message.to).step({ type: 'message', message })
    }
    throw new Error('the cluster does not settle')
  }

  advance(ms: number): void {
    this.nowMs += ms
    for (const member of this.members.values()) member.step({ type: 'tick' })
  }

  elect(id: number): void {
    this.campaign(id)
    this.settle()
    if (this.core(id).role !== 'leader') throw new Error(`${id} was not elected`)
  }

  propose(id: number, text: string): void {
    const proposals = [{ ref: 1, type: EntryType.command, payload: new TextEncoder().encode(text) }]
    this.step(id, { type: 'propose', proposals })
  }

  crash(id: number): void {
    this.member(id).crash()
    this.queue = this.queue.filter((message) => message.from !== id)
  }

  restart(id: number): void {
    const random = { next: (): number => (this.#draw = (this.#draw + 0.381966) % 1) }
    Object.assign(this.member(id), noOutcomes()).start({ random, commitNotifyMs: 0, ...this.#options })
  }
}
