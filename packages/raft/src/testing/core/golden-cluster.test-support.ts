import { encodeConfiguration } from '../../base/configuration-codec.js'
import type { Configuration, Entry, SnapshotMeta } from '../../base/types.js'
import { asIndex, asMemberId, EntryType } from '../../base/types.js'
import type { RaftCore } from '../../core/core.js'
import type { Effects } from '../../core/effects.js'
import { showConfiguration, showEntries, showEvent, showMessage, showPersist } from './golden-trace.test-support.js'
import type { MembershipChange } from '../../core/membership-change.js'
import type { Message } from '../../core/messages.js'
import type { CoreOptions } from '../../core/options.js'
import { configurationOf } from './test-cluster.test-support.js'
import { DrivenCore } from './driven-core.test-support.js'

interface GoldenMember extends DrivenCore {
  /** Whether writes wait until the script completes them. */
  diskHeld: boolean
  /** How far this member's clock is ahead of the cluster's. */
  aheadMs: number
}

export interface Filter {
  readonly from?: number | undefined
  readonly to?: number | undefined
  readonly type?: string | undefined
}

const matches = (filter: Filter, message: Message): boolean =>
  (filter.from === undefined || filter.from === message.from) &&
  (filter.to === undefined || filter.to === message.to) &&
  (filter.type === undefined || filter.type === message.type)

/** The size of every snapshot. With a `snapshotChunkBytes` of 10 it is sent in three consecutive chunks. */
export const SNAPSHOT_BYTES = 25

export function proposedConfiguration(voters: readonly number[], outgoing: readonly number[], learners: readonly number[]): Configuration {
  const all = [...new Set([...voters, ...outgoing])].filter((one) => !learners.includes(one))
  return { ...configurationOf(all, learners), voters: voters.map(asMemberId), votersOutgoing: outgoing.map(asMemberId) }
}

/** Cores, disks and one network queue under the control of a script. Prints a line for every event. */
export class GoldenCluster {
  readonly lines: string[] = []
  readonly #members = new Map<number, GoldenMember>()
  #configuration: Configuration = configurationOf([])
  #options: Partial<CoreOptions> = {}
  #network: Message[] = []
  /** Every message so far, delivered or not. */
  readonly #sent: Message[] = []
  #hasInstantDisks = false
  readonly #saved = new Map<string, readonly Message[]>()
  #nowMs = 0
  #refs = 0
  #snapshots = 0
  #draws = 0

  say(line: string): void {
    this.lines.push(line)
  }

  found(voters: readonly number[], learners: readonly number[], witnesses: readonly number[], options: Partial<CoreOptions>): void {
    this.#options = options
    this.#configuration = { ...configurationOf(voters, learners), witnesses: witnesses.map(asMemberId) }
    for (const id of [...voters, ...learners]) this.#add(id, this.#configuration)
    this.say(showConfiguration(this.#configuration))
  }

  /** Adds a member with an empty configuration, which can join later. */
  spare(id: number): void {
    this.#add(id, configurationOf([]))
  }

  #add(id: number, configuration: Configuration): void {
    const driven = new DrivenCore(id, configuration, {
      nowMs: () => this.#nowMs + member.aheadMs,
      observe: (effects) => this.#observe(id, effects),
      respond: (effects) => this.#respond(member, effects),
    })
    const member: GoldenMember = Object.assign(driven, { diskHeld: false, aheadMs: 0 })
    this.#members.set(id, member)
    this.#start(member)
  }

  #start(member: GoldenMember): void {
    const random = { next: (): number => (this.#draws = (this.#draws + 0.381966) % 1) }
    member.start({ random, commitNotifyMs: 0, snapshotChunkBytes: 10, snapshotWindowBytes: 10, ...this.#options })
  }

  #member(id: number): GoldenMember {
    const member = this.#members.get(id)
    if (member === undefined) throw new Error(`there is no member ${id}`)
    return member
  }

  core(id: number): RaftCore {
    return this.#member(id).running
  }

  #observe(id: number, effects: Effects): void {
    for (const event of effects.events) if (event.type !== 'snapshotTransfer') this.say(`${id} ${showEvent(event)}`)
    if (effects.persist !== null) this.say(`${id} ${showPersist(effects.persist)}`)
    for (const message of effects.messages) this.#send(message)
    if (effects.restore !== null) this.say(`${id} restores its state from snapshot ${effects.restore.index}`)
    if (effects.commitIndex !== null) this.say(`${id} commits up to ${effects.commitIndex}`)
    this.#showOutcomes(id, effects)
  }

  #send(message: Message): void {
    this.say(showMessage(message))
    this.#network.push(message)
    this.#sent.push(message)
  }

  #respond(member: GoldenMember, effects: Effects): void {
    const { id, disk } = member
    for (const load of effects.loads) {
      const entries = disk.view.entries.filter((entry) => entry.index >= load.from && entry.index <= load.to)
      this.say(`${id} loads ${load.from}..${load.to} for ${load.peer} from its disk`)
      member.step({ type: 'loaded', peer: load.peer, from: load.from, entries })
    }
    member.respondAtOnce(effects, (line) => this.say(line))
    if (this.#hasInstantDisks) member.flush()
  }

  #showOutcomes(id: number, effects: Effects): void {
    const showLeader = (leaderId: number | null): string => (leaderId === null ? '' : `, ask ${leaderId}`)
    for (const outcome of effects.proposals) {
      this.say(
        `${id} proposal ${'index' in outcome ? `at ${outcome.index}/${outcome.term}` : `refused: ${outcome.refused}${showLeader(outcome.leaderId)}`}`,
      )
    }
    for (const outcome of effects.reads) {
      const result = 'index' in outcome ? `may run at ${outcome.index}` : `refused: ${outcome.refused}${showLeader(outcome.leaderId)}`
      this.say(`${id} read #${outcome.ref} ${result}`)
    }
    for (const outcome of effects.transfers) {
      this.say(`${id} transfer ${'target' in outcome ? `to ${outcome.target} done` : `refused: ${outcome.refused}`}`)
    }
  }

  // ---- script commands ----

  campaign(id: number): void {
    this.#member(id).step('campaign')
  }

  /** Elects a member without printing the messages. */
  elect(id: number): void {
    const before = this.lines.length
    this.campaign(id)
    this.stabilize([], [])
    if (this.core(id).role !== 'leader') throw new Error(`${id} was not elected`)
    this.lines.length = before
    this.say(`${id} leads term ${this.core(id).term} and has committed everything up to ${this.core(id).commitIndex}`)
  }

  /** Advances time in small steps, and stabilizes after each. Prints no messages or writes. */
  run(ms: number, lost: readonly Filter[]): void {
    for (let passed = 0; passed < ms; passed += 50) {
      const before = this.lines.length
      this.tick(50, [])
      this.stabilize([], lost)
      const decisions = this.lines.splice(before).filter((line) => !/->| write #|^lost/.test(line))
      this.lines.push(...decisions)
    }
  }

  propose(id: number, texts: readonly string[]): void {
    const proposals = texts.map((text) => ({ ref: ++this.#refs, type: EntryType.command, payload: new TextEncoder().encode(text) }))
    this.#member(id).step({ type: 'propose', proposals })
  }

  proposeConfiguration(id: number, voters: readonly number[], outgoing: readonly number[], learners: readonly number[]): void {
    const configuration = proposedConfiguration(voters, outgoing, learners)
    const proposal = { ref: ++this.#refs, type: EntryType.configuration, payload: encodeConfiguration(configuration) }
    this.#member(id).step({ type: 'propose', proposals: [proposal] })
  }

  change(id: number, changes: readonly MembershipChange[]): void {
    this.#member(id).step({ type: 'change', ref: ++this.#refs, changes, force: true })
  }

  read(id: number): void {
    const ref = ++this.#refs
    this.say(`${id} read #${ref} begins`)
    this.#member(id).step({ type: 'read', ref })
  }

  transfer(id: number, target: number | null): void {
    this.#member(id).step({ type: 'transfer', ref: ++this.#refs, target: target === null ? null : asMemberId(target) })
  }

  /** Takes a local snapshot at `index`, and keeps the last `keep` entries that it covers. Each has a new checksum by default. */
  compact(id: number, index: number, keep: number, checksum = ++this.#snapshots): void {
    const member = this.#member(id)
    const core = this.core(id)
    const term = core.termAt(asIndex(index))
    if (term === null || index > core.commitIndex) throw new Error(`${id} cannot take a snapshot of ${index}`)
    const configuration = core.configurationAt(asIndex(index))
    const timeMs = member.disk.view.at(index)?.timeMs ?? 0
    const meta: SnapshotMeta = {
      index: asIndex(index),
      term,
      timeMs,
      configuration,
      sizeBytes: SNAPSHOT_BYTES,
      checksum,
    }
    member.disk.writeSnapshot(meta)
    member.step({ type: 'snapshotTaken', meta, firstIndexToKeep: asIndex(index + 1 - keep) })
  }

  /** Delivers the queued messages that match. Throws if none does. */
  deliver(filter: Filter, last: boolean): void {
    let chosen = this.#network.filter((message) => matches(filter, message))
    if (last) chosen = chosen.slice(-1)
    if (chosen.length === 0) throw new Error('no such message is in flight')
    this.#network = this.#network.filter((message) => !chosen.includes(message))
    for (const message of chosen) this.#receive(message)
  }

  /** Delivers a copy of the `nth` matching message since the start of the script, even if it has arrived or was lost before. */
  deliverCopy(filter: Filter, nth: number): void {
    const message = this.#sent.filter((sent) => matches(filter, sent))[nth - 1]
    if (message === undefined) throw new Error('no such message was sent')
    this.#receive(message)
  }

  #receive(message: Message): void {
    this.say(`(${showMessage(message)})`)
    const member = this.#member(message.to)
    member.step({ type: 'message', message })
    const request = member.receiveInRepair(message)
    if (request !== null) this.#send(request)
  }

  drop(filter: Filter): void {
    const lost = this.#network.filter((message) => matches(filter, message))
    this.#network = this.#network.filter((message) => !matches(filter, message))
    for (const message of lost) this.say(`lost: ${showMessage(message)}`)
  }

  save(name: string, filter: Filter): void {
    const saved = this.#network.filter((message) => matches(filter, message))
    if (saved.length === 0) throw new Error('no such message is in flight')
    this.#saved.set(name, saved)
  }

  replay(name: string): void {
    for (const message of this.#saved.get(name) ?? []) this.#receive(message)
  }

  persist(id: number): void {
    const member = this.#member(id)
    const sequence = member.disk.complete()
    if (sequence === null) throw new Error(`member ${id} writes nothing`)
    this.say(`${id} write #${sequence} is durable`)
    member.step({ type: 'persisted', sequence })
  }

  holdDisk(id: number, held: boolean): void {
    this.#member(id).diskHeld = held
  }

  makeDisksInstant(): void {
    this.#hasInstantDisks = true
  }

  holdSnapshots(id: number): void {
    this.#member(id).slowWork = []
  }

  verify(id: number, nth: number): void {
    this.#member(id).finishSlowWork(nth)
  }

  /**
   * Delivers messages and completes writes until the cluster is idle. Only `ids` receive messages, and those that match `lost` are dropped.
   */
  stabilize(ids: readonly number[], lost: readonly Filter[]): void {
    const chosen = ids.length === 0 ? [...this.#members.keys()] : ids
    for (let turn = 0; turn < 10_000; turn++) {
      const writer = chosen.find((id) => this.#canWrite(this.#member(id)))
      const at = this.#network.findIndex((message) => chosen.includes(message.to))
      const [message] = writer === undefined && at >= 0 ? this.#network.splice(at, 1) : []
      if (writer !== undefined) this.#member(writer).completeWrite()
      else if (message === undefined) return
      else if (lost.some((filter) => matches(filter, message))) this.say(`lost: ${showMessage(message)}`)
      else if (this.#isDown(this.#member(message.to))) this.say(`lost, ${message.to} is down: ${showMessage(message)}`)
      else this.#receive(message)
    }
    throw new Error('the cluster does not settle')
  }

  #isDown({ core, fence }: GoldenMember): boolean {
    return core === null && fence === null
  }

  #canWrite({ core, disk, diskHeld }: GoldenMember): boolean {
    return core !== null && !diskHeld && disk.pending.length > 0
  }

  tick(ms: number, ids: readonly number[]): void {
    this.#nowMs += ms
    for (const member of this.#members.values()) {
      if (ids.length === 0 || ids.includes(member.id)) member.step({ type: 'tick' })
    }
  }

  /** Advances one member's clock. Its timers fire at its next tick. */
  advanceClock(id: number, ms: number): void {
    this.#member(id).aheadMs += ms
  }

  loseLog(id: number): void {
    this.#member(id).loseLog(++this.#refs)
  }

  rejoin(id: number): void {
    this.#member(id).resetLog()
    this.restart(id)
  }

  crash(id: number, steps: number): void {
    const member = this.#member(id)
    member.crash(steps)
    member.diskHeld = false
  }

  restart(id: number): void {
    const member = this.#member(id)
    this.#start(member)
    const { term, votedFor } = member.disk.hardState
    this.say(`${id} starts in term ${term}, vote ${votedFor ?? '-'}, log ${this.core(id).firstIndex}..${this.core(id).lastIndex}`)
  }

  showLog(id: number): void {
    const { view, snapshot } = this.#member(id).disk
    const core = this.core(id)
    if (core.firstIndex > 1) this.say(`${id} snapshot ${snapshot?.index}/${snapshot?.term}, log from ${core.firstIndex}`)
    const entries: Entry[] = view.entries.filter((entry) => entry.index >= core.firstIndex && entry.index <= core.lastIndex)
    this.say(`${id} ${showEntries(entries)} commit ${core.commitIndex} durable ${core.stableIndex}`)
  }

  showStatus(): void {
    for (const { id, core } of this.#members.values()) {
      if (core === null) {
        this.say(`${id} is down`)
        continue
      }
      const leader = core.leaderId === null ? 'knows no leader' : `leader ${core.leaderId}`
      this.say(
        `${id} ${core.role} t${core.term} vote ${core.votedFor ?? '-'} ${leader} log ${core.firstIndex}..${core.lastIndex} commit ${core.commitIndex}`,
      )
      for (const peer of core.peers()) this.say(`  feeds ${peer.id} by ${peer.state}, match ${peer.matchIndex}, next ${peer.nextIndex}`)
    }
    if (this.#network.length > 0) this.say(`${this.#network.length} messages under way`)
  }
}
