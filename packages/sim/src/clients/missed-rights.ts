import type { SeededRandom } from '@balsa/raft'
import { type Actor, type Authorization, GUARDED_KEY, GUEST } from '../invariants/authorization.js'
import { violate } from '../invariants/violate.js'
import type { KvMember, KvMembers } from '../world/kv-members.js'
import { sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { bytesOf } from './direct-client.js'

const DEADLINE_MS = 1000
/** A member counts as starting for this long, and then until it knows the age of its state. The gate's own view is not asked. */
const STARTING_MS = 200

/**
 * Calls members that may have missed a change of rights: stale reads at those that have just started, and password logins at any. The
 * calls are not awaited, because a call to a member that crashes never ends.
 */
export class MissedRights {
  readonly #world: World
  readonly #members: KvMembers
  readonly #model: Authorization
  readonly #random: SeededRandom
  readonly #failed: (error: unknown) => void
  #hasMissed = false

  constructor(world: World, members: KvMembers, model: Authorization, failed: (error: unknown) => void) {
    this.#world = world
    this.#members = members
    this.#model = model
    this.#random = world.random.fork()
    this.#failed = failed
  }

  /**
   * Once in a run, stops a follower that knows the guest's right to read, takes the right away with `revoke`, and reads at the follower as
   * soon as it is back. The stop is clean, because after a simulated crash the recovery would hide the state anyway.
   */
  async missRevocation(revoke: () => Promise<unknown>, isRunning: () => boolean): Promise<void> {
    const { serving } = this.#members
    const knowsRight = ({ machine: { guard } }: KvMember) => guard.authorizer.enabled && guard.authorizer.ofWatch(GUEST, RANGE) === null
    const victim = serving.find((each) => each.replica.role === 'follower' && knowsRight(each))?.life.member
    if (this.#hasMissed || victim === undefined || serving.length < 3 || !victim.stop()) return
    this.#hasMissed = true
    for (let waitedMs = 0; waitedMs < DEADLINE_MS && victim.life !== null; waitedMs += 10) await sleep(this.#world, 10)
    await revoke().catch(this.#failed)
    if (victim.life !== null || victim.out) return
    victim.start()
    for (let waitedMs = 0; waitedMs < DEADLINE_MS && isRunning(); waitedMs++) {
      const member = this.#members.serving.find(({ life }) => life.member === victim)
      if (member !== undefined) return void this.#read(member, GUEST).catch(this.#failed)
      await sleep(this.#world, 1)
    }
  }

  readAtStartingMembers(): void {
    for (const member of this.#members.serving) {
      const isStarting = this.#world.nowMs - member.startedMs < STARTING_MS || member.replica.ageMs === Infinity
      if (!isStarting || member.life.member.isWitness) continue
      this.#read(member, this.#random.pick([GUEST, 'anonymous'] as const)).catch(this.#failed)
    }
  }

  logIn(): void {
    const { serving } = this.#members
    if (serving.length > 0) this.#logIn(this.#random.pick(serving)).catch(this.#failed)
  }

  async #read({ service, machine, replica, life, startedMs }: KvMember, actor: Actor): Promise<void> {
    const lostMs = (): number => this.#model.readableUntil[actor].timeMs
    const store = service.storeFor(actor === GUEST ? GUEST : null)
    if (lostMs() < startedMs && machine.guard.authorizer.ofWatch(actor === GUEST ? GUEST : null, RANGE) === null)
      this.#world.coverage.hit('member missed a change of rights')
    await store.readWithAge({ type: 'get', key: RANGE.key }, { consistency: 'stale', untilMs: life.clock.now() + DEADLINE_MS })
    if (lostMs() >= startedMs) return
    const message = `${actor} read at member ${replica.id}, which started at ${startedMs} ms, but lost that right at ${lostMs()} ms`
    violate(this.#world, 'authorized-reads', message)
  }

  async #logIn({ service, replica }: KvMember): Promise<void> {
    const calledMs = this.#world.nowMs
    const { token } = await service.handler().login({ user: GUEST, password: '', token: '' }, '', NEVER_ABORTED)
    const { guestDeletedMs } = this.#model
    if (token === '' || guestDeletedMs >= calledMs) return
    const message = `${GUEST} logged in at member ${replica.id} at ${calledMs} ms, but was deleted at ${guestDeletedMs} ms`
    violate(this.#world, 'authorized-reads', message)
  }
}

const RANGE = { key: bytesOf(GUARDED_KEY), rangeEnd: new Uint8Array(0) }
const NEVER_ABORTED = new AbortController().signal
