import { encodeConfiguration } from '../../base/configuration-codec.js'
import { SeededRandom } from '../memory/seeded-random.js'
import type { Configuration, Entry, SnapshotMeta } from '../../base/types.js'
import { asIndex, asMemberId, EntryType, foundingConfiguration } from '../../base/types.js'
import { Invariants } from './core-invariants.test-support.js'
import { Operator } from './core-simulation-membership.test-support.js'
import type { RaftCore } from '../../core/core.js'
import type { Effects, Input, Proposal } from '../../core/effects.js'
import { isJoint, replicationTargets } from '../../core/membership.js'
import type { Message } from '../../core/messages.js'
import { configurationOf } from './test-cluster.test-support.js'
import { type Profile, profileOf, SNAPSHOT_CHUNK_BYTES } from './core-simulation-profile.test-support.js'
import { emptyConfiguration } from './test-disk.test-support.js'
import { DrivenCore } from './driven-core.test-support.js'

interface Work {
  readonly ordered: boolean
  readonly run: () => void
}

interface Node extends DrivenCore {
  readonly clock: { readonly rate: number; readonly offset: number }
  work: Work[]
  /** The minimum valid index for each pending read. */
  reads: Map<number, number>
  transfers: Set<number>
  changes: Set<number>
  /** Whether a local snapshot is being written. Only one is written at a time. */
  snapshotting: boolean
  ledTerm: number | null
  untaken: boolean
}

/** What a crash erases. */
const volatileState = (): Omit<Node, keyof DrivenCore | 'clock'> => ({
  work: [],
  reads: new Map(),
  transfers: new Set(),
  changes: new Set(),
  snapshotting: false,
  ledTerm: null,
  untaken: false,
})

/**
 * Several cores with simulated disks, network and clocks, driven by one seed. It injects every fault that the core must tolerate:
 * reordered, lost, duplicated and delayed messages, slow disks, partial writes, crashes and late storage responses.
 */
export class Simulation {
  readonly random: SeededRandom
  readonly profile: Profile
  readonly invariants: Invariants = new Invariants()
  readonly nodes: Node[] = []
  readonly trace: string[] = []
  readonly #operator: Operator
  #network: Message[] = []
  #late: Message[] = []
  #blocked = new Set<string>()
  #nowMs = 1000
  #refs = 0
  #snapshots = 0
  /** True once fault injection has ended. */
  #healed = false
  /** How often each kind of event occurred. The test uses the counts to check coverage. */
  readonly counts = new Map<string, number>()

  constructor(seed: number) {
    this.random = new SeededRandom(seed)
    this.profile = profileOf(this.random)
    const { voters, learners, spares } = this.profile
    const ids = Array.from({ length: voters + learners + spares }, (_, i) => i + 1)
    const initial = configurationOf(ids.slice(0, voters), ids.slice(voters, voters + learners))
    for (const id of ids) this.#create(id, id <= voters + learners ? initial : emptyConfiguration)
    this.#operator = new Operator(
      this.random,
      () => this.nodes.length,
      (id) => this.#create(id, emptyConfiguration),
    )
  }

  #create(id: number, configuration: Configuration): void {
    const driven = new DrivenCore(id, configuration, {
      nowMs: () => this.#clock(node),
      observe: (effects) => this.#observe(node, effects),
      respond: (effects) => this.#respond(node, effects),
    })
    const node: Node = Object.assign(driven, volatileState(), {
      clock: { rate: 0.8 + this.random.next() * 0.45, offset: this.random.int(1000) },
    })
    this.nodes.push(node)
    this.#start(node)
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
  }

  #trace(text: string): void {
    this.trace.push(text)
    if (this.trace.length > 400) this.trace.splice(0, 200)
  }

  #clock(node: Node): number {
    return node.clock.offset + this.#nowMs * node.clock.rate
  }

  #start(node: Node): void {
    node.start({ random: this.random.fork(), ...this.profile.options })
    this.invariants.afterRestart(node)
    this.#trace(`${node.id} starts in term ${node.running.term}, log ${node.running.firstIndex}..${node.running.lastIndex}`)
  }

  #crash(node: Node): void {
    if (node.core === null) return
    this.count('crash')
    const steps = this.random.bool() ? 0 : this.random.int(node.disk.pendingSteps + 1)
    node.crash(steps)
    this.invariants.afterDisk(node)
    Object.assign(node, volatileState())
    if (this.random.bool(0.3)) node.partial = null
    this.#trace(`${node.id} crashes, ${steps} steps of its writes survive`)
  }

  #step(node: Node, input: Input | 'campaign'): void {
    const { core } = node
    if (core === null) return
    const { configuration } = core
    const nowMs = this.#clock(node)
    const role = core.role
    node.feed(input)
    if (core.role === 'leader' && role !== 'leader') this.count('election')
    this.invariants.afterStep(node, this.nodes, configuration, node.ledTerm)
    node.ledTerm = core.role === 'leader' ? core.term : null
    if (input !== 'campaign' && input.type === 'tick' && core.deadlineMs() <= nowMs) {
      this.invariants.fail(
        `after a tick at ${nowMs} member ${node.id} (${core.role}) wants another one at ${core.deadlineMs()}: it would spin`,
      )
    }
    node.untaken = true
    if (!this.random.bool(this.profile.batching)) node.execute()
  }

  #respond(node: Node, effects: Effects): void {
    for (const load of effects.loads) this.#onLoad(node, load)
    for (const read of effects.snapshotReads) this.#later(node, () => this.#step(node, node.readSnapshot(read)))
    for (const chunk of effects.snapshotChunks) this.#later(node, () => this.#storeChunk(node, chunk), true)
  }

  #observe(node: Node, effects: Effects): void {
    node.untaken = false
    this.invariants.afterEffects(node, effects)
    this.#keepOutcomes(node, effects)
    const installed = effects.persist?.installSnapshot ?? null
    if (installed !== null) this.count(installed.sizeBytes > 0 ? 'install' : 'witness install')
    this.#network.push(...effects.messages)
    for (const event of effects.events) {
      this.#trace(`${node.id} ${event.type === 'role' ? `${event.role} t${event.term}: ${event.reason}` : JSON.stringify(event)}`)
      if (event.type === 'truncated') this.count('truncation')
      if (event.type === 'configuration' && node.core?.isWitness === true) this.count('witness')
    }
  }

  #keepOutcomes(node: Node, effects: Effects): void {
    for (const outcome of effects.reads) {
      const required = node.reads.get(outcome.ref)
      if (required === undefined) this.invariants.fail(`${node.id} answered read ${outcome.ref} twice, or without a request`)
      node.reads.delete(outcome.ref)
      if (!('index' in outcome)) continue
      this.count('read')
      if (outcome.index < required)
        this.invariants.fail(`linearizable reads: ${node.id} got ${outcome.index}, but ${required} was acknowledged before`)
    }
    for (const outcome of effects.transfers) {
      if (!node.transfers.delete(outcome.ref))
        this.invariants.fail(`${node.id} answered transfer ${outcome.ref} twice, or without a request`)
      this.count('target' in outcome ? 'transfer' : 'transfer refused')
    }
    for (const outcome of effects.changes) {
      if (!node.changes.delete(outcome.ref)) this.invariants.fail(`${node.id} answered change ${outcome.ref} twice, or without a request`)
      if ('refused' in outcome) this.count(`change ${outcome.refused}`)
      else this.#changed(outcome)
    }
    for (const outcome of effects.proposals) if ('index' in outcome) this.count('proposal')
  }

  #changed({ index, configuration }: { readonly index: number; readonly configuration: Configuration }): void {
    this.count('change')
    const committed = this.invariants.committedEntry(index)
    if (index > this.invariants.committedIndex || committed?.type !== EntryType.configuration || isJoint(configuration))
      this.invariants.fail(`a change was acknowledged with entry ${index}, which is not the committed end of one`)
    this.invariants.committedConfiguration(configuration)
  }

  #later(node: Node, run: () => void, ordered = false): void {
    node.work.push({ ordered, run })
  }

  #onLoad(node: Node, load: Effects['loads'][number]): void {
    this.count('load')
    const read = (): readonly Entry[] => {
      const { view } = node.disk
      if (load.from < view.firstIndex) return []
      return view.entries.slice(load.from - view.firstIndex, load.from - view.firstIndex + 1 + this.random.int(4))
    }
    const early = this.random.bool() ? read() : null
    this.#later(node, () => this.#step(node, { type: 'loaded', peer: load.peer, from: load.from, entries: early ?? read() }))
  }

  #storeChunk(node: Node, chunk: Effects['snapshotChunks'][number]): void {
    this.count('chunk')
    this.#step(node, node.storeChunk(chunk))
  }

  // ---- events ----

  #deliver(): void {
    if (this.#network.length === 0) return
    const at = this.random.bool(this.profile.reordering) ? this.random.int(this.#network.length) : 0
    const [message] = this.#network.splice(at, 1)
    if (message === undefined) return
    const { loss, duplication } = this.profile
    if (!this.#healed) {
      const blocked = this.#blocked.has(`${message.from}>${message.to}`)
      if (this.random.bool(blocked ? 0.3 : 0.05)) this.#keepForLater(message)
      if (blocked || this.random.bool(loss)) return
      if (this.random.bool(duplication)) this.#network.push(message)
    }
    this.#receive(message)
  }

  #receive(message: Message): void {
    const node = this.#node(message.to)
    this.#step(node, { type: 'message', message })
  }

  #node(id: number): Node {
    const node = this.nodes[id - 1]
    if (node === undefined) throw new Error(`no member ${id}`)
    return node
  }

  #completeWrite(node: Node): void {
    const sequence = node.disk.complete()
    if (sequence === null) return
    this.invariants.afterDisk(node)
    this.#step(node, { type: 'persisted', sequence })
  }

  #doWork(node: Node): void {
    if (node.work.length === 0) return
    let at = this.random.int(node.work.length)
    if (node.work[at]?.ordered === true) at = node.work.findIndex(({ ordered }) => ordered)
    const [work] = node.work.splice(at, 1)
    work?.run()
  }

  #apply(node: Node): void {
    const { core } = node
    if (core === null || node.applied >= core.commitIndex) return
    node.applied += 1 + this.random.int(core.commitIndex - node.applied)
    this.#step(node, { type: 'applied', index: asIndex(node.applied) })
  }

  #propose(node: Node): void {
    const proposals: Proposal[] = []
    for (let i = this.random.int(4); i >= 0; i--) {
      const payload = new Uint8Array(this.random.int(20)).fill(++this.#refs)
      proposals.push({ ref: this.#refs, type: EntryType.command, payload })
    }
    this.#step(node, { type: 'propose', proposals })
  }

  #read(node: Node): void {
    if (node.core === null) return
    const ref = ++this.#refs
    node.reads.set(ref, this.invariants.committedIndex)
    this.#step(node, { type: 'read', ref })
  }

  #transfer(node: Node): void {
    if (node.core === null) return
    const ref = ++this.#refs
    node.transfers.add(ref)
    const target = this.random.bool(0.3) ? null : asMemberId(this.random.pick(this.nodes).id)
    this.#step(node, { type: 'transfer', ref, target })
  }

  #takeSnapshot(node: Node): void {
    const { core } = node
    if (core === null || node.snapshotting || node.applied <= (core.snapshotMeta?.index ?? 0)) return
    const index = asIndex(node.applied)
    const configuration = core.configurationAt(index)
    const term = core.termAt(index)
    if (term === null || configuration.voters.length === 0) return
    const timeMs = node.disk.view.at(index)?.timeMs ?? 0
    const size = 1 + this.random.int(5 * SNAPSHOT_CHUNK_BYTES)
    const bytes = core.isWitness ? { sizeBytes: 0, checksum: 0 } : { sizeBytes: size, checksum: ++this.#snapshots }
    const meta: SnapshotMeta = { index, term, timeMs, configuration, ...bytes }
    if (core.isWitness) this.count('witness snapshot')
    const firstIndexToKeep = asIndex(Math.max(1, index + 1 - this.random.int(4)))
    this.count('snapshot')
    node.snapshotting = true
    this.#later(node, () => {
      node.disk.writeSnapshot(meta)
      this.#later(node, () => {
        node.snapshotting = false
        this.#step(node, { type: 'snapshotTaken', meta, firstIndexToKeep })
      })
    })
  }

  #changeConfiguration(node: Node): void {
    const { core } = node
    if (core === null || core.role !== 'leader') return
    if (this.profile.changesMembership) this.#changeMembership(node, core.configuration)
    if (this.profile.changesMembership || isJoint(core.configuration)) return
    const payload = encodeConfiguration(this.#nextConfiguration(core.configuration))
    const ref = ++this.#refs
    this.count('configuration')
    this.#step(node, { type: 'propose', proposals: [{ ref, type: EntryType.configuration, payload }] })
  }

  #changeMembership(node: Node, now: Configuration): void {
    const changes = this.#operator.changes(now)
    const ref = ++this.#refs
    node.changes.add(ref)
    this.#trace(`${node.id} is asked to ${JSON.stringify(changes)}`)
    this.#step(node, { type: 'change', ref, changes, force: this.random.bool(0.3) })
  }

  /** Returns a random next configuration: different learners, one voter added or removed, or joint with arbitrary new voters. */
  #nextConfiguration(now: Configuration): Configuration {
    const { random } = this
    const all = random.shuffle(this.nodes.map(({ id }) => asMemberId(id)))
    const { members } = configurationOf(all)
    const single = random.int(3)
    if (single === 0) {
      const others = all.filter((id) => !now.voters.includes(id))
      return { ...foundingConfiguration(members), voters: now.voters, learners: others.slice(0, random.int(others.length + 1)) }
    }
    if (single === 1) {
      const added = all.find((id) => !now.voters.includes(id))
      const grow = added !== undefined && (now.voters.length < 3 || random.bool())
      const voters = grow ? [...now.voters, added] : now.voters.slice(now.voters.length > 1 ? 1 : 0)
      return { ...foundingConfiguration(members), voters, learners: now.learners.filter((id) => !voters.includes(id)) }
    }
    const voters = all.slice(0, 1 + random.int(Math.min(5, all.length)))
    const learners = all.filter((id) => !voters.includes(id) && random.bool(0.3))
    return { ...foundingConfiguration(members), voters, votersOutgoing: now.voters, learners }
  }

  #partition(): void {
    this.#blocked.clear()
    if (this.random.bool(0.3)) return
    this.#block()
    if (this.random.bool()) this.#liveApart()
  }

  #block(): void {
    const leader = this.#leader()
    if (leader !== undefined && this.random.bool(0.6)) {
      // Blocks the leader's incoming or outgoing links, or both for some peers.
      const [hears, isHeard, some] = [this.random.bool(), this.random.bool(), this.random.bool(0.3)]
      for (const { id } of this.nodes) {
        if (some && this.random.bool()) continue
        if (!hears || some) this.#blocked.add(`${id}>${leader.id}`)
        if (!isHeard || some) this.#blocked.add(`${leader.id}>${id}`)
      }
      return
    }
    for (const a of this.nodes) {
      for (const b of this.nodes) if (a !== b && this.random.bool(0.35)) this.#blocked.add(`${a.id}>${b.id}`)
    }
  }

  #passTime(ms: number): void {
    this.#nowMs += ms
    for (const node of this.nodes) {
      if (node.core !== null && node.core.deadlineMs() <= this.#clock(node)) this.#step(node, { type: 'tick' })
    }
  }

  /** Performs one random event. */
  chaos(): void {
    const { random } = this
    const node = random.pick(this.nodes)
    if (node.untaken && random.bool()) node.execute()
    const roll = random.next() * 100
    if (roll < 34) for (let more = random.int(6); more >= 0; more--) this.#deliver()
    else if (roll < 38 + 5 * this.profile.diskPace) this.#completeWrite(this.#among(({ disk }) => disk.pending.length > 0) ?? node)
    else if (roll < 68) this.#doWork(this.#among(({ work }) => work.length > 0) ?? node)
    else if (roll < 73) this.#apply(node)
    else if (roll < 79) this.#passTime(random.int(random.bool(this.profile.timeJumps) ? 400 : 15))
    else if (roll < 84) this.#round()
    else if (roll < 91) this.#propose(this.#leader() ?? node)
    else if (roll < 93.5) this.#read(random.bool() ? node : (this.#leader() ?? node))
    else if (roll < 94) this.#transfer(this.#leader() ?? node)
    else if (roll < 96) this.#takeSnapshot(node)
    else if (roll < 97.5) this.#reinject()
    else if (roll < 98.5) this.#configurationOrCampaign(node)
    else if (roll < 99) this.#partition()
    else if (node.core === null) this.#start(node)
    else if (random.bool(0.25)) this.#crash(node)
  }

  /** A coarse step: some time passes, most messages arrive, most writes complete. */
  #round(): void {
    this.#passTime(5 + this.random.int(30))
    for (let more = this.#network.length; more > 0; more--) this.#deliver()
    for (const node of this.nodes) {
      while (node.work.length > 0 && this.random.bool(0.9)) this.#doWork(node)
      while (node.disk.pending.length > 0 && this.random.bool(0.8)) this.#completeWrite(node)
      this.#apply(node)
    }
  }

  /** Runs a partitioned cluster for a while, with client requests and delayed messages. */
  #liveApart(): void {
    for (let rounds = this.random.int(40); rounds > 0; rounds--) {
      this.#round()
      const leader = this.#leader()
      if (leader === undefined) continue
      if (this.random.bool()) this.#propose(leader)
      if (this.random.bool()) this.#read(this.#leader() ?? leader)
      if (this.random.bool(0.3)) this.#reinject()
    }
  }

  #configurationOrCampaign(node: Node): void {
    if (this.profile.changesConfiguration) this.#changeConfiguration(this.#leader() ?? node)
    else if (this.profile.options.leaseReads === null && this.random.bool(0.3)) this.#step(node, 'campaign')
  }

  #leader(): Node | undefined {
    return this.#among(({ core }) => core?.role === 'leader')
  }

  #among(matches: (node: Node) => boolean): Node | undefined {
    const found = this.nodes.filter(matches)
    return found.length === 0 ? undefined : this.random.pick(found)
  }

  #keepForLater(message: Message): void {
    if (this.#late.length < 60) this.#late.push(message)
    else this.#late[this.random.int(this.#late.length)] = message
  }

  #reinject(): void {
    // Half of the time, pick a message for a leader (possibly a deposed one), because delayed responses endanger leaders most.
    const leader = this.random.bool() ? this.#leader() : undefined
    const candidates = leader === undefined ? this.#late : this.#late.filter(({ to }) => to === leader.id)
    if (candidates.length > 0) this.#receive(this.random.pick(candidates))
  }

  // ---- healing ----

  /** Ends all faults, and requires a leader and identical logs on all members. Returns the virtual time that this took. */
  heal(limitMs = 30_000): number {
    this.#healed = true
    for (const node of this.nodes) if (node.core === null) this.#start(node)
    const began = this.#nowMs
    let term = 0
    for (;;) {
      this.#settle()
      const leader = this.#converged()
      if (leader !== undefined && this.#allAnswered(leader)) return this.#nowMs - began
      if (this.#nowMs - began > limitMs) this.invariants.fail(`no agreement ${limitMs} ms after all faults ended: ${this.describe()}`)
      const current = this.nodes.find(({ core }) => core?.role === 'leader' && (core.term > term || core.lastTerm !== core.term))
      if (current !== undefined && current.core !== null && this.random.bool(0.5)) {
        // Propose an entry: without a no-op, entries of older terms commit only with a new one. A pending transfer may refuse it.
        this.#propose(current)
        if (term < current.core.term) for (const node of this.nodes) this.#read(node)
        term = current.core.term
      }
      this.#passTime(10)
    }
  }

  #settle(): void {
    for (let turn = 0; turn < 100_000; turn++) {
      let quiet = true
      for (const node of this.nodes) {
        if (node.untaken) node.execute()
        if (node.disk.pending.length > 0) this.#completeWrite(node)
        else if (node.work.length > 0) this.#doWork(node)
        else if (node.core !== null && node.applied < node.core.commitIndex) this.#apply(node)
        else continue
        quiet = false
      }
      if (this.#network.length > 0) this.#deliver()
      else if (quiet) return
    }
    this.invariants.fail(`messages never stop: ${this.describe()}`)
  }

  #converged(): RaftCore | undefined {
    const leader = this.nodes.find(({ core }) => core?.role === 'leader' && core.commitIndex === core.lastIndex)?.core
    if (leader === undefined || leader === null || isJoint(leader.configuration) || leader.termAt(leader.lastIndex) !== leader.term)
      return undefined
    for (const id of replicationTargets(leader.configuration)) {
      const { core, disk } = this.#node(id)
      if (core === null || core.term !== leader.term || core.commitIndex !== leader.commitIndex || core.lastIndex !== leader.lastIndex)
        return undefined
      if (core.lastTerm !== leader.lastTerm || disk.lastIndex !== leader.lastIndex) return undefined
    }
    return leader
  }

  /** Whether every read, transfer and change on a current member has finished. */
  #allAnswered(leader: RaftCore): boolean {
    return replicationTargets(leader.configuration).every((id) => {
      const { reads, transfers, changes } = this.#node(id)
      return reads.size === 0 && transfers.size === 0 && changes.size === 0
    })
  }

  describe(): string {
    const member = ({ id, core, reads, transfers }: Node): string =>
      core === null
        ? `${id} down`
        : `${id} ${core.role} t${core.term} leader ${core.leaderId} log ${core.firstIndex}..${core.lastIndex} commit ${core.commitIndex} ` +
          `voters [${core.configuration.voters.join(' ')}] outgoing [${core.configuration.votersOutgoing.join(' ')}] reads ${reads.size} transfers ${transfers.size} ` +
          core
            .peers()
            .map((peer) => `${peer.id}:${peer.state}@${peer.matchIndex}/${peer.nextIndex}`)
            .join(' ')
    return `\n${this.nodes.map(member).join('\n')}`
  }
}

/** Runs one seed with faults, then heals the cluster. Throws with the latest events if a property is violated. */
export function runSeed(seed: number, steps: number): Simulation {
  const simulation = new Simulation(seed)
  try {
    for (let step = 0; step < steps; step++) simulation.chaos()
    simulation.heal()
  } catch (error) {
    const text = error instanceof Error ? error.message : String(error)
    const recentTrace = simulation.trace.slice(-40).join('\n  ')
    throw new Error(`seed ${seed}: ${text}\nprofile ${JSON.stringify(simulation.profile)}\nlast events\n  ${recentTrace}`, { cause: error })
  }
  return simulation
}
