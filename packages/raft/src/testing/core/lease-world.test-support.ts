import { SeededRandom } from '../memory/seeded-random.js'
import { asIndex, EntryType } from '../../base/types.js'
import type { Effects } from '../../core/effects.js'
import type { Message } from '../../core/messages.js'
import { configurationOf } from './test-cluster.test-support.js'
import { DrivenCore } from './driven-core.test-support.js'

interface Node extends DrivenCore {
  readonly rate: number
  readonly offset: number
  restartAtMs: number
}

interface InFlight {
  readonly message: Message
  readonly atMs: number
}

const ELECTION_TIMEOUT_MS = 250
const SLOWEST = 0.8
const FASTEST = 1.25

/**
 * A small cluster that replaces leaders as early as the protocol allows, to test leases and state ages at their limits. Clocks drift,
 * leaders are partitioned while they serve reads, members restart immediately, and messages of failed transfers arrive late.
 */
export class LeaseWorld {
  readonly counts = new Map<string, number>()
  readonly #random: SeededRandom
  readonly #nodes: Node[] = []
  readonly #voters: number
  readonly #latencyMs: number
  #network: InFlight[] = []
  readonly #blocked = new Set<string>()
  #blockedUntilMs = 0
  #nowMs = 1000
  #refs = 0
  #committed = 0
  readonly #commits: { readonly atMs: number; readonly index: number }[] = []
  /** The minimum valid index for each pending read. */
  readonly #reads = new Map<number, number>()
  #submittingRef = 0

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
    this.#voters = this.#random.pick([3, 3, 4, 5])
    this.#latencyMs = this.#random.pick([5, 5, 30, 100])
    const ids = Array.from({ length: this.#voters }, (_, at) => at + 1)
    for (const id of ids) {
      const rate = this.#random.bool() ? this.#random.pick([SLOWEST, FASTEST]) : SLOWEST + this.#random.next() * (FASTEST - SLOWEST)
      const driven = new DrivenCore(id, configurationOf(ids), {
        nowMs: () => this.#clock(node),
        observe: (effects) => this.#observe(node, effects),
        respond: () => this.#respond(node),
      })
      const node: Node = Object.assign(driven, { rate, offset: this.#random.int(1000), restartAtMs: 0 })
      this.#nodes.push(node)
      this.#start(node)
    }
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
  }

  #clock(node: Node): number {
    return node.offset + this.#nowMs * node.rate
  }

  #start(node: Node): void {
    const random = this.#random.fork()
    node.start({
      // Elections start almost as early as the timeout allows.
      random: { next: () => random.next() * 0.1 },
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      leaseReads: { maxClockDrift: FASTEST / SLOWEST - 1 },
    })
  }

  #observe(node: Node, effects: Effects): void {
    for (const message of effects.messages) this.#send(message)
    for (const event of effects.events) if (event.type === 'role' && event.role === 'leader') this.#count('election')
    for (const outcome of effects.reads) {
      const needed = this.#reads.get(outcome.ref) ?? 0
      this.#reads.delete(outcome.ref)
      if (!('index' in outcome)) continue
      this.#count(outcome.ref === this.#submittingRef ? 'lease read' : 'read')
      if (outcome.index < needed) this.#fail(`member ${node.id} answered a read with ${outcome.index}, but ${needed} was committed before`)
    }
  }

  #respond(node: Node): void {
    node.flush()
    const core = node.running
    if (core.commitIndex > this.#committed) {
      this.#committed = core.commitIndex
      this.#commits.push({ atMs: this.#nowMs, index: core.commitIndex })
    }
    if (core.commitIndex > core.appliedIndex) node.feed({ type: 'applied', index: core.commitIndex })
  }

  #fail(text: string): never {
    throw new Error(`${text} (at ${this.#nowMs} ms of ${this.#voters} voters)`)
  }

  #send(message: Message): void {
    const { type } = message
    // Transfer messages are delayed more often, so that they arrive after the transfer has ended.
    const late = this.#random.bool(type === 'timeoutNow' || (type === 'requestVote' && message.transfer !== null) ? 0.5 : 0.03)
    const delayMs = late ? this.#random.int(900) : this.#random.int(this.#latencyMs)
    this.#network.push({ message, atMs: this.#nowMs + delayMs })
    if (this.#random.bool(0.05)) this.#network.push({ message, atMs: this.#nowMs + this.#random.int(900) })
  }

  #deliver(): void {
    const due = this.#network.filter(({ atMs }) => atMs <= this.#nowMs)
    this.#network = this.#network.filter(({ atMs }) => atMs > this.#nowMs)
    for (const { message } of this.#random.shuffle(due)) {
      const node = this.#nodes[message.to - 1]
      if (node !== undefined && !this.#blocked.has(`${message.from}>${message.to}`)) node.step({ type: 'message', message })
    }
  }

  /** Fails if a member underestimates the age of its state. */
  #checkAges(): void {
    for (const node of this.#nodes) {
      const { core } = node
      if (core === null) continue
      const asOfMs = core.freshAsOfMs(asIndex(core.appliedIndex), this.#clock(node))
      if (asOfMs === -Infinity) continue
      this.#count('age known')
      const trueMs = (asOfMs - node.offset) / node.rate
      const committed = this.#commits.findLast(({ atMs }) => atMs < trueMs - 1e-6)?.index ?? 0
      if (committed > core.appliedIndex) {
        this.#fail(
          `member ${node.id} has applied ${core.appliedIndex} and claims to be current as of ${trueMs} ms, when ${committed} was committed`,
        )
      }
    }
  }

  #leaders(): readonly Node[] {
    return this.#nodes.filter(({ core }) => core?.role === 'leader')
  }

  #read(node: Node): void {
    this.#submittingRef = ++this.#refs
    this.#reads.set(this.#submittingRef, this.#committed)
    node.step({ type: 'read', ref: this.#submittingRef })
    this.#submittingRef = 0
  }

  /** Advances time a little, and may inject a fault. */
  step(): void {
    const random = this.#random
    this.#nowMs += 1 + random.int(4)
    for (const node of this.#nodes) if (node.core === null && this.#nowMs >= node.restartAtMs) this.#start(node)
    if (this.#nowMs >= this.#blockedUntilMs) this.#blocked.clear()
    this.#deliver()
    for (const node of this.#nodes) if (node.core !== null && node.core.deadlineMs() <= this.#clock(node)) node.step({ type: 'tick' })
    const [leader] = random.shuffle([...this.#leaders()])
    if (leader !== undefined) {
      if (random.bool(0.3))
        leader.step({ type: 'propose', proposals: [{ ref: ++this.#refs, type: EntryType.command, payload: new Uint8Array(1) }] })
      if (random.bool(0.005)) leader.step({ type: 'transfer', ref: ++this.#refs, target: null })
      if (random.bool(0.008)) this.#cutOff(leader)
    }
    if (random.bool(0.003)) this.#restart(random.pick(this.#nodes))
    for (const node of this.#leaders()) this.#read(node)
    this.#checkAges()
  }

  /**
   * Separates one member from the leader, so that it wants to campaign. Half of the time, also separates the leader from most other
   * members, which tests their promise not to vote.
   */
  #cutOff(leader: Node): void {
    const { id } = this.#random.pick(this.#nodes)
    this.#block(leader, id)
    const full = this.#random.bool()
    if (full) for (const other of this.#nodes) if (!this.#random.bool(0.15)) this.#block(leader, other.id)
    if (!full || this.#random.bool(0.3)) return
    this.#count('cut off')
    // Inject events that could elect another leader during the lease: late transfer messages, and restarts that erase voters' promises.
    this.#network = this.#network.map((packet) => {
      const { type } = packet.message
      return type === 'timeoutNow' || type === 'requestVote' ? { ...packet, atMs: this.#nowMs + this.#random.int(40) } : packet
    })
    if (this.#random.bool()) for (const node of this.#nodes) if (node !== leader && node.id !== id) this.#restart(node)
  }

  #block(leader: Node, id: number): void {
    this.#blockedUntilMs = Math.max(this.#blockedUntilMs, this.#nowMs + 100 + this.#random.int(600))
    const kind = this.#random.int(3)
    if (kind !== 0) this.#blocked.add(`${leader.id}>${id}`)
    if (kind !== 1) this.#blocked.add(`${id}>${leader.id}`)
  }

  #restart(node: Node): void {
    if (node.core === null) return
    this.#count('restart')
    node.crash()
    node.restartAtMs = this.#nowMs + this.#random.int(20)
  }
}
