/**
 * Members restart at new addresses while some links can be dialed from only one side, and their directories are started as copies for
 * staging. Besides Raft's invariants, the run checks:
 *
 *  - `one-dial-suffices`: the cluster converges and accepts writes if, of any two members, at least one can dial the other.
 *  - `copy-reaches-nobody`: a member at a new address that is given no current peer exchanges no message with the cluster.
 *  - `copy-takes-no-place`: neither does a copy with another token that claims the address of its original, while that is down.
 */
import { type Member, SeededRandom } from '@balsa/raft'
import { invariantsOf } from '../invariants/index.js'
import { violate } from '../invariants/violate.js'
import { Dialing } from '../network/dialing.js'
import type { SimMember } from '../world/sim-member.js'
import { Violation } from '../world/violation.js'
import { holdsWithin } from '../world/waiting.js'
import { memberOf, type Settle, World } from '../world/world.js'
import { converged, describeMembers } from './convergence.js'
import { counterWorld } from './growth-run.js'
import type { Plan } from './plan.js'
import { UNBOUNDED } from './replacement-run.js'

const ROUNDS = 4
const WRITE_EVERY_MS = 500
const HEAL_MS = 60_000
/** Long enough for a copy to ask for votes several times. */
const COPY_MS = 3000
const OTHER_TOKEN = 2

export class AddressRun {
  readonly world: World
  readonly counts = { ok: 0, fail: 0, unknown: 0 }
  readonly #random: SeededRandom
  readonly #dialing: Dialing
  #moves = 0

  constructor(plan: Plan, settle: Settle | undefined) {
    this.#random = new SeededRandom(plan.seed).fork()
    this.world = new World({
      ...counterWorld(plan, this.#random, settle),
      discovery: { waitForAllMs: 0, aloneAfterMs: 0 },
      observers: invariantsOf(UNBOUNDED).all,
    })
    this.#dialing = new Dialing(this.world)
    this.world.network.dialing = this.#dialing
  }

  async play(): Promise<void> {
    const { world } = this
    for (const member of world.members) member.start()
    this.#write()
    await this.#checkHealed()
    for (let round = 0; round < ROUNDS; round++) {
      const member = this.#random.pick(world.members)
      const moves = this.#random.bool(0.6)
      this.#drawOneWayLinks(moves ? member : null)
      if (moves) this.#move(member)
      else await this.#runCopy(member)
      await this.#checkHealed()
    }
    await this.#runWithOtherToken(this.#random.pick(world.members))
  }

  /** A member that moves can dial all others, which is how they learn its address. Their DNS caches may stay stale. */
  #drawOneWayLinks(moving: SimMember | null): void {
    const members = this.#random.shuffle(this.world.members).sort((a, b) => Number(a === moving) - Number(b === moving))
    for (const [at, member] of members.entries()) {
      member.unprobed.clear()
      for (const { id } of members.slice(at + 1)) if (this.#random.bool(0.7)) member.unprobed.add(id)
    }
  }

  #move(member: SimMember): void {
    const address = `moved${++this.#moves}`
    const listed = this.world.members.map(({ id, flags }) => ({ ...memberOf(id), address: id === member.id ? address : flags.address }))
    this.#restart(member, address, listed)
  }

  /** Runs the member's directory at another address, with a list for staging or with none, and then at its own again. */
  async #runCopy(member: SimMember): Promise<void> {
    const { address, members } = member.flags
    const staging = members.map((listed) => ({ ...listed, address: `staging${listed.id}` }))
    const listed = this.#random.bool() ? staging : staging.filter(({ id }) => id === member.id)
    this.#restart(member, `staging${member.id}`, listed)
    await this.#checkKeptAway(member, (message) => new Violation('copy-reaches-nobody', message))
    this.#restart(member, address, members)
  }

  /** Runs the member's directory with its own flags and another token: first on a machine that is not at its address, and then there. */
  async #runWithOtherToken(member: SimMember): Promise<void> {
    const { world } = this
    const { address, members } = member.flags
    for (const { unprobed } of world.members) unprobed.add(member.id)
    member.unprobed.clear()
    this.#dialing.tokens.set(member.id, OTHER_TOKEN)
    this.#restart(member, address, members)
    await this.#checkKeptAway(member, (message) => new Violation('copy-takes-no-place', message))
    for (const { unprobed } of world.members) unprobed.delete(member.id)
    this.#restart(member, address, members)
    await this.#checkHealed()
  }

  async #checkKeptAway({ id }: SimMember, violationOf: (message: string) => Violation): Promise<void> {
    const { world } = this
    world.network.onTransit = ({ from, to }) => {
      if (from === id || to === id) world.fail(violationOf(`m${from} sends to m${to}`))
    }
    await world.run(world.nowMs + COPY_MS)
    world.network.onTransit = null
    world.coverage.hit('copy kept away')
  }

  #restart(member: SimMember, address: string, members: readonly Member[]): void {
    this.world.crash(member, 'new address')
    member.flags = { ...member.flags, address, members }
    member.start()
  }

  async #checkHealed(): Promise<void> {
    const { world } = this
    const { ok } = this.counts
    const isCurrent = ({ id, address }: Member): boolean => world.member(id).flags.address === address
    const isHealed = (): boolean => converged(world) && this.#leader?.life?.core?.configuration.members.every(isCurrent) === true
    if (!(await holdsWithin(world, HEAL_MS, () => this.counts.ok > ok && isHealed())))
      violate(world, 'one-dial-suffices', `the members do not all talk: ${describeMembers(world)}`)
  }

  get #leader(): SimMember | undefined {
    return this.world.members.find(({ life }) => life?.replica?.role === 'leader')
  }

  #write(): void {
    const { world, counts } = this
    world.scheduler.unsettled = true
    world.scheduler.after(WRITE_EVERY_MS, null, () => this.#write())
    this.#leader?.life?.replica?.propose(Uint8Array.of(1)).then(
      () => counts.ok++,
      () => counts.unknown++,
    )
  }
}
