import { type CommandResult, OPEN_LEASES } from '@balsa/machine/internal'
import type { SeededRandom } from '@balsa/raft'
import { TIME_OFFSET } from '@balsa/raft/internal'
import type { ClientCommand } from '@balsa/service/internal'
import type { KvMember, KvMembers } from '../world/kv-members.js'
import { Violation } from '../world/violation.js'
import { sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { CallLoops } from './call-loops.js'

const DEADLINE_MS = 1000
const WATCH_MS = 50
/** The longest that a dead holder's lease is watched, beyond its TTL. */
const LONGEST_WATCH_MS = 3000
/** The leader and its core round cluster time separately. */
const ROUNDING_MS = 1

/** A term, and a cluster time in it. */
interface Moment {
  readonly term: number
  readonly timeMs: number
}

interface Holder {
  readonly lease: bigint
  readonly ttlMs: number
  /** A member that has applied this index has applied the grant. */
  readonly grantedIndex: number
  /** The world's time until which the holder was told that the lease lasts. */
  toldUntilMs: number
  isRenewing: boolean
  /** When the last renewal was confirmed. Null if some renewal may take effect later than that. */
  renewed: Moment | null
  /** The members that had the lease open at the last check, and the term of their state. */
  readonly openTerms: Map<KvMember, number>
}

/**
 * Holders that renew a lease often enough to open it, and then die. It watches the state of every member, and checks:
 *
 * - lease-told: no member ends a lease before a TTL has passed since a confirmed renewal was sent, even on the fastest clock.
 * - lease-allowance: a dead holder's lease has a TTL from its last renewal. After a failover it has at most a TTL from the log's time,
 *   which stands still during the election.
 */
export class RenewalWorkload {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #members: KvMembers
  readonly #maxDrift: number
  readonly #loops: CallLoops

  constructor(world: World, members: KvMembers, maxDrift: number) {
    this.#world = world
    this.#random = world.random.fork()
    this.#members = members
    this.#maxDrift = maxDrift
    this.#loops = new CallLoops(world, 'lease holder')
  }

  start(): void {
    for (const usesFollowers of [false, false, true]) this.#loops.repeat(200, () => this.#hold(usesFollowers))
  }

  stop(): void {
    this.#loops.stop()
  }

  finish(): Promise<void> {
    return this.#loops.drain()
  }

  async #hold(usesFollowers: boolean): Promise<void> {
    const sentMs = this.#world.nowMs
    const member = this.#pick(false)
    const granted = await this.#execute(member, { type: 'leaseGrant', stamp: null, lease: 0n, ttlMs: 1000 + this.#random.int(3000) }, false)
    if (member === null || granted?.type !== 'leaseGranted') return
    const { lease, ttlMs } = granted
    const toldUntilMs = sentMs + ttlMs / this.#maxDrift
    const grantedIndex = member.machine.appliedIndex
    const holder: Holder = { lease, ttlMs, grantedIndex, toldUntilMs, isRenewing: true, renewed: null, openTerms: new Map() }
    await Promise.all([this.#renew(holder, usesFollowers), this.#watch(holder)])
  }

  async #renew(holder: Holder, usesFollowers: boolean): Promise<void> {
    const { coverage } = this.#world
    // A follower's request may reach the leader after the follower has given up on it.
    let isCertain = !usesFollowers
    for (let left = 1 + this.#random.int(20); left > 0 && this.#loops.isRunning; left--) {
      await sleep(this.#world, this.#random.next() * holder.ttlMs * (this.#random.bool(0.1) ? 1.1 : 0.2))
      const [member, sentMs] = [this.#pick(usesFollowers), this.#world.nowMs]
      if (member === null) continue
      const { term } = member.replica
      const loggedAtMs = this.#openOn(member, holder.lease)
      const result = await this.#execute(member, { type: 'leaseKeepAlive', stamp: null, lease: holder.lease }, usesFollowers)
      if (result?.type === 'leaseKept' && result.ttlMs === 0) break
      const offsetMs = member.replica[TIME_OFFSET]
      isCertain &&= result?.type === 'leaseKept' && member.replica.term === term
      holder.renewed = isCertain && offsetMs !== null ? { term, timeMs: member.life.clock.now() + offsetMs } : null
      // A holder often dies with its leader.
      if (result?.type !== 'leaseKept') break
      holder.toldUntilMs = sentMs + holder.ttlMs / this.#maxDrift
      if (loggedAtMs !== null && this.#openOn(member, holder.lease) === loggedAtMs) coverage.hit('lease renewed without the log')
    }
    holder.isRenewing = false
  }

  async #watch(holder: Holder): Promise<void> {
    const world = this.#world
    while (holder.isRenewing || world.nowMs < holder.toldUntilMs + LONGEST_WATCH_MS) {
      await sleep(world, WATCH_MS)
      for (const member of this.#members.serving) {
        if (member.machine.appliedIndex < holder.grantedIndex) continue
        const deadlineMs = readState(member, () => member.machine[OPEN_LEASES].deadlineOf(holder.lease))
        if (deadlineMs !== undefined) this.#check(holder, member, deadlineMs)
        if (deadlineMs === null && !holder.isRenewing) return
      }
    }
  }

  #check({ lease, ttlMs, renewed, toldUntilMs, isRenewing, openTerms }: Holder, member: KvMember, deadlineMs: number | null): void {
    const { machine, replica } = member
    const earlyMs = toldUntilMs - this.#world.nowMs
    if (deadlineMs === null && earlyMs > ROUNDING_MS)
      this.#world.fail(new Violation('lease-told', `member ${replica.id} has ended lease ${lease} ${earlyMs.toFixed(1)} ms too early`))
    const term = machine.epoch?.term ?? 0
    if (deadlineMs === Infinity) openTerms.set(member, term)
    if (deadlineMs === null || deadlineMs === Infinity) return
    if ((openTerms.get(member) ?? term) < term) this.#world.coverage.hit('open lease closed by a new leader')
    openTerms.delete(member)
    if (isRenewing || renewed === null) return
    const lateMs = deadlineMs - ttlMs - (term <= renewed.term ? renewed.timeMs : Math.max(renewed.timeMs, machine.timeMs))
    if (lateMs > ROUNDING_MS) this.#world.fail(new Violation('lease-allowance', `lease ${lease} lasts ${lateMs.toFixed(1)} ms too long`))
  }

  #openOn(member: KvMember, lease: bigint): number | null {
    return readState(member, () => member.machine[OPEN_LEASES].get(lease)?.loggedAtMs) ?? null
  }

  #pick(mayFollow: boolean): KvMember | null {
    const members = this.#members.serving.filter(({ replica }) => mayFollow || replica.role === 'leader')
    return members.length === 0 ? null : this.#random.pick(members)
  }

  /** Resolves to null if the call fails, or its member dies. */
  #execute(member: KvMember | null, command: ClientCommand, forward: boolean): Promise<CommandResult | null> {
    if (member === null) return Promise.resolve(null)
    const call = member.service.store.execute(command, { untilMs: member.life.clock.now() + DEADLINE_MS, forward })
    return Promise.race([call.catch(() => null), sleep(this.#world, 2 * DEADLINE_MS).then(() => null)])
  }
}

/** Returns undefined if the member has no state, is replacing it, or cannot read it. */
function readState<Value>({ life, replica }: KvMember, read: () => Value): Value | undefined {
  if (!life.alive || life.member.isWitness) return undefined
  try {
    replica.query({ type: 'leaseTimes', leases: [] })
    return read()
  } catch {
    return undefined
  }
}
