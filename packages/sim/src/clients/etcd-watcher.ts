/** A client of etcd's watch stream that reads slowly at times, and resumes at another member every few seconds. */
import { keyToString, Scheduler, type StoreEvent } from '@balsa/machine/internal'
import type { SeededRandom } from '@balsa/raft'
import { Watch, type WatchEnd, type WatchOutput, WatchStream } from '@balsa/service/internal'
import { violate } from '../invariants/violate.js'
import type { KvMember, KvMembers } from '../world/kv-members.js'
import { Violation } from '../world/violation.js'
import { holdsWithin, sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { CallLoops } from './call-loops.js'

const ALL_KEYS = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), previous: false, noPut: false, noDelete: false }
/** The two watches of a stream: one accepts fragments, and one needs whole revisions. */
const FRAGMENTED = 0n
const WHOLE = 1n
const FINISH_MS = 60_000

/** One stream. Both watches cover all keys, so each must get every revision, and the same events in it. */
class CheckedStream implements WatchOutput {
  readonly member: KvMember
  readonly stream: WatchStream
  queuedBytes = 0
  hasEnded = false
  progressResponses = 0
  readonly #world: World
  readonly #random: SeededRandom
  /** The last revision that each watch received completely. */
  readonly #positions = new Map<bigint, number>()
  /** The events of each revision that only one of the two watches has received so far. */
  readonly #unmatched = new Map<number, string>()
  #fragments: readonly StoreEvent[] = []
  #compactedRevision = 0

  constructor(world: World, random: SeededRandom, member: KvMember, position: number) {
    this.#world = world
    this.#random = random
    this.member = member
    const { clock } = member.life
    const host = { store: member.service.store, clock, turns: Scheduler.of(clock), watchProgressIntervalMs: 300 }
    this.stream = new WatchStream({ ...host, chunkBytes: random.pick([1, 200, 100_000]) }, this)
    for (const id of [FRAGMENTED, WHOLE]) {
      this.#positions.set(id, position)
      this.stream.add(new Watch(id, id === FRAGMENTED, true, position + 1), { ...ALL_KEYS, startRevision: position + 1 })
    }
  }

  /** The next stream resumes after this revision. */
  get position(): number {
    return Math.max(this.#compactedRevision, Math.min(...this.#positions.values()))
  }

  close(): void {
    this.hasEnded = true
    this.stream.close()
  }

  async writable(): Promise<void> {
    if (this.queuedBytes > 0) await sleep(this.#world, this.#random.int(300))
    this.queuedBytes = 0
  }

  created(): void {
    this.#world.coverage.hit('etcd watch created')
  }

  notCreated(): void {
    this.#require(false, 'a valid watch was refused')
  }

  canceled(id: bigint): void {
    this.#require(false, `watch ${id} was canceled without a request`)
  }

  ended(_id: bigint, end: WatchEnd): boolean {
    if (end.type === 'compacted') this.#compactedRevision = end.compactedRevision
    this.close()
    return true
  }

  /** Called after an injected disk error. */
  failed(): void {
    this.hasEnded = true
  }

  events(id: bigint, revision: number, events: readonly StoreEvent[], isFragment: boolean): boolean {
    this.#require(id === FRAGMENTED || (!isFragment && this.#fragments.length === 0), 'the other watch interrupted or got a fragment')
    this.#require(revision >= (events.at(-1)?.revision ?? Infinity), `the header's revision ${revision} is below that of an event`)
    const joined = [...this.#fragments, ...events]
    this.#fragments = isFragment ? joined : []
    if (isFragment) this.#world.coverage.hit('etcd watch fragment')
    else this.#received(id, joined)
    this.queuedBytes = Number(this.#random.bool(0.05))
    return this.queuedBytes === 0
  }

  beginEvents(): ReturnType<WatchOutput['beginEvents']> {
    const all: StoreEvent[] = []
    return { add: (events) => void all.push(...events), send: (id, revision) => this.events(id, revision, all, false) }
  }

  progress(id: bigint | null, revision: number): void {
    this.#world.coverage.hit('etcd watch progress')
    if (id === null) this.progressResponses++
    this.#require(this.#fragments.length === 0, 'a progress response came between fragments')
    for (const [watch, position] of this.#positions)
      this.#require((id ?? watch) !== watch || revision === position, `progress says ${revision}, but watch ${watch} is at ${position}`)
  }

  #received(id: bigint, events: readonly StoreEvent[]): void {
    const texts = new Map<number, string>()
    for (const { revision, type, key } of events) texts.set(revision, `${texts.get(revision) ?? ''} ${type} ${keyToString(key)}`)
    for (const [revision, text] of texts) {
      const position = this.#positions.get(id) ?? 0
      this.#require(revision === position + 1, `watch ${id} got revision ${revision} after ${position}`)
      this.#positions.set(id, revision)
      const other = this.#unmatched.get(revision) ?? text
      this.#require(other === text, `revision ${revision} was${text} for one watch, and${other} for the other`)
      if (!this.#unmatched.delete(revision)) this.#unmatched.set(revision, text)
    }
  }

  #require(holds: boolean, problem: string): void {
    const { life, replica } = this.member
    if (!holds && life.alive) this.#world.fail(new Violation('etcd-watch', `at member ${replica.id}, ${problem}`))
  }
}

export class EtcdWatcher {
  readonly #world: World
  readonly #members: KvMembers
  readonly #random: SeededRandom
  readonly #loops: CallLoops
  #current: CheckedStream | null = null

  constructor(world: World, members: KvMembers) {
    this.#world = world
    this.#members = members
    this.#random = world.random.fork()
    this.#loops = new CallLoops(world, 'etcd watcher')
  }

  start(): void {
    this.#loops.repeat(300, async () => {
      const candidates = this.#members.serving.filter(({ life }) => !life.member.isWitness)
      const current = this.#current
      if (current?.hasEnded === false && candidates.includes(current.member) && this.#random.bool(0.9)) current.stream.requestProgress()
      else if (candidates.length > 0) this.#open(this.#random.pick(candidates), current?.position ?? 1)
    })
  }

  stop(): void {
    this.#loops.stop()
    this.#current?.close()
  }

  /** Checks that, in the healed cluster, a new stream catches up with the last revisions and answers a progress request. */
  async finish(): Promise<void> {
    const leader = this.#members.serving.find(({ replica }) => replica.role === 'leader')
    if (leader === undefined || leader.machine.revision <= 1) return
    const last = this.#open(leader, Math.max(1, leader.machine.revision - 5))
    last.stream.requestProgress()
    if (
      !(await holdsWithin(
        this.#world,
        FINISH_MS,
        () => last.progressResponses > 0 || last.hasEnded || !this.#members.serving.includes(leader),
      ))
    )
      violate(this.#world, 'etcd-watch', `a stream at member ${leader.replica.id} reports no progress; it is at revision ${last.position}`)
    last.close()
  }

  #open(member: KvMember, position: number): CheckedStream {
    this.#current?.close()
    this.#current = new CheckedStream(this.#world, this.#random, member, position)
    return this.#current
  }
}
