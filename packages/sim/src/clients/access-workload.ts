import type { Client } from '@balsa/client'
import type { AuthChange } from '@balsa/machine/internal'
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { type Actor, type Authorization, GUARDED_KEY, GUEST } from '../invariants/authorization.js'
import { violate } from '../invariants/violate.js'
import type { KvMembers } from '../world/kv-members.js'
import type { World } from '../world/world.js'
import { CallLoops } from './call-loops.js'
import { bytesOf, DirectClient } from './direct-client.js'
import { MissedRights } from './missed-rights.js'

const ROLE = 'guests'
const DEADLINE_MS = 1000
const PAUSE_MS = 300
const NONE = new Uint8Array(0)
const range = { key: bytesOf(GUARDED_KEY), rangeEnd: NONE }

const addUser = (user: string): AuthChange => ({ type: 'addUser', user, passwordHash: NONE })
const GRANT_ROLE: AuthChange = { type: 'grantRole', user: GUEST, role: ROLE }

const SETUP: readonly AuthChange[] = [
  addUser('root'),
  { type: 'grantRole', user: 'root', role: 'root' },
  addUser(GUEST),
  { type: 'addRole', role: ROLE },
  GRANT_ROLE,
  { type: 'grant', role: ROLE, permission: { ...range, access: 'readWrite' } },
  { type: 'enable', secret: new Uint8Array(32).fill(1) },
]

/** The permission changes to draw from. Those that restore access are repeated, so that the guest has access about half of the time. */
const CHANGES: readonly AuthChange[] = [
  ...(['read', 'write', 'readWrite'] as const).flatMap((access): AuthChange[] => [
    { type: 'grant', role: ROLE, permission: { ...range, access } },
    GRANT_ROLE,
    addUser(GUEST),
  ]),
  { type: 'revoke', role: ROLE, range },
  { type: 'revokeRole', user: GUEST, role: ROLE },
  { type: 'deleteUser', user: GUEST },
]

/**
 * An operator enables authentication and keeps changing a guest's permissions. The guest and an anonymous client try every kind of call.
 */
export class AccessWorkload {
  readonly #world: World
  readonly #members: KvMembers
  readonly #model: Authorization
  readonly #random: SeededRandom
  readonly #loops: CallLoops
  readonly #clients: Readonly<Record<Actor, Client>>
  readonly #setup = [...SETUP]

  constructor(world: World, members: KvMembers, model: Authorization, clients: Readonly<Record<Actor, Client>>) {
    this.#world = world
    this.#members = members
    this.#model = model
    this.#clients = clients
    this.#random = world.random.fork()
    this.#loops = new CallLoops(world, 'access')
  }

  start(): void {
    const loops = this.#loops
    const root = new DirectClient(this.#world, this.#members, 'root')
    loops.repeat(PAUSE_MS, () => this.#operate(root))
    for (const actor of [GUEST, 'anonymous'] as const) {
      const direct = new DirectClient(this.#world, this.#members, actor === GUEST ? GUEST : null)
      loops.repeat(PAUSE_MS, () => this.#try(actor, null))
      loops.repeat(PAUSE_MS / 2, () => this.#try(actor, direct))
      loops.repeat(PAUSE_MS / 2, () => this.#watch(actor))
    }
    const missed = new MissedRights(this.#world, this.#members, this.#model, (error) => loops.failed(error))
    loops.repeat(PAUSE_MS / 6, async () => missed.readAtStartingMembers())
    loops.repeat(PAUSE_MS / 2, async () => missed.logIn())
    const revoke = () => root.execute({ type: 'auth', change: { type: 'revokeRole', user: GUEST, role: ROLE } }, DEADLINE_MS)
    loops.repeat(PAUSE_MS, () => missed.missRevocation(revoke, () => loops.isRunning))
  }

  stop(): void {
    this.#loops.stop()
    for (const client of Object.values(this.#clients)) void client.close()
  }

  finish(): Promise<void> {
    return this.#loops.drain()
  }

  async #operate(root: DirectClient): Promise<void> {
    for (let change = this.#setup[0]; change !== undefined; change = this.#setup[0]) {
      if (!this.#loops.isRunning) return
      await root.execute({ type: 'auth', change }, DEADLINE_MS).catch((error: unknown) => {
        if (!(error instanceof BalsaError && error.code.endsWith('_EXISTS'))) throw error
      })
      this.#setup.shift()
    }
    await root.execute({ type: 'auth', change: this.#random.pick(CHANGES) }, DEADLINE_MS)
    await put(root, 'root')
  }

  /** Makes one call, through `direct` if it is given, and otherwise through the actor's native client. */
  async #try(actor: Actor, direct: DirectClient | null): Promise<void> {
    const client = this.#clients[actor]
    const options = { deadlineMs: DEADLINE_MS }
    const { readableUntil } = this.#model
    const calledMs = this.#world.nowMs
    const draw = this.#random.next()
    if (draw < 0.4) {
      await (direct === null ? client.put(GUARDED_KEY, actor, options) : put(direct, actor))
    } else if (draw < 0.8) {
      await (direct?.get(GUARDED_KEY, DEADLINE_MS) ?? client.get(GUARDED_KEY, options))
      if (readableUntil[actor].timeMs < calledMs)
        violate(
          this.#world,
          'authorized-reads',
          `${actor} read at ${calledMs} ms, but lost that right at ${readableUntil[actor].timeMs} ms`,
        )
    } else {
      await (direct?.admin({ type: 'alarms', disarm: true }, DEADLINE_MS) ?? client.admin.disarm(options))
      if (readableUntil.anonymous.timeMs < calledMs)
        violate(
          this.#world,
          'authorized-admin',
          `${actor} disarmed alarms at ${calledMs} ms, which only root may do since ${readableUntil.anonymous.timeMs} ms`,
        )
    }
  }

  async #watch(actor: Actor): Promise<void> {
    for await (const { revision } of this.#clients[actor].watch(GUARDED_KEY)) {
      const until = this.#model.readableUntil[actor].revision
      if (revision > until)
        violate(this.#world, 'authorized-reads', `${actor} watched revision ${revision}, but lost that right at ${until}`)
    }
  }
}

const put = (client: DirectClient, actor: string): Promise<unknown> =>
  client.execute({ type: 'put', stamp: null, key: range.key, value: bytesOf(actor) }, DEADLINE_MS)
