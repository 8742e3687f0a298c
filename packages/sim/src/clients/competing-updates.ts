import type { Client } from '@balsa/client'
import { RESERVATIONS } from '@balsa/machine/internal'
import { violate } from '../invariants/violate.js'
import type { SimStreams } from '../network/sim-streams.js'
import type { KvMembers } from '../world/kv-members.js'
import { outcomeWithin, sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { AppInstance } from './app-instance.js'
import { CallLoops } from './call-loops.js'
import { UpdateWorkload } from './update-workload.js'

const DEADLINE_MS = 6000
const THINK_MS = 40
const RESTART_MS = 300
const FINISH_MS = 60_000
/** The write of an update's second attempt reserves its key if it loses, so the third attempt is the holder's. */
const HOLDING_ATTEMPT = 3
const FIRST_INSTANCE = 300

/**
 * Clients compete for one key, so that their updates lose and reserve it. One more process does the same, but is killed or frozen while it
 * holds a reservation, and then starts again. `UpdateWorkload` checks every result. In the healed cluster, the dead holders must keep no
 * client from updating the key.
 */
export class CompetingUpdates {
  readonly #world: World
  readonly #members: KvMembers
  readonly #streams: SimStreams
  readonly #clients: readonly Client[]
  readonly #loops: CallLoops
  readonly #updates: UpdateWorkload
  #holder: AppInstance | null = null
  #lives = 0

  constructor(world: World, members: KvMembers, streams: SimStreams, clients: readonly Client[]) {
    this.#world = world
    this.#members = members
    this.#streams = streams
    this.#clients = clients
    this.#loops = new CallLoops(world, 'competing client')
    this.#updates = new UpdateWorkload(world, world.random.fork())
  }

  start(): void {
    for (const client of this.#clients) this.#loops.repeat(THINK_MS, () => this.#updates.burst(client, DEADLINE_MS))
    void this.#live()
  }

  stop(): void {
    this.#loops.stop()
    this.#holder?.kill()
  }

  async finish(): Promise<void> {
    await this.#loops.drain()
    for (const client of this.#clients) {
      const outcome = await outcomeWithin(this.#world, 2 * FINISH_MS, this.#updates.burst(client, FINISH_MS))
      if (outcome.state !== 'fulfilled') violate(this.#world, 'serves-after-healing', `the busy key takes no update: ${outcome.describe()}`)
      void client.close()
    }
  }

  /** The calls of a killed instance never settle, so they are no part of `#loops`. */
  async #live(): Promise<void> {
    if (!this.#loops.isRunning) return
    const holder = new AppInstance(this.#world, this.#streams, { number: FIRST_INSTANCE + this.#lives++, wallStartMs: 0 })
    this.#holder = holder
    const onAttempt = (attempt: number): void => {
      if (attempt === HOLDING_ATTEMPT && holder.isAwake) this.#interrupt(holder)
    }
    while (holder.alive) {
      await this.#updates.burst(holder.store, DEADLINE_MS, onAttempt).catch((error: unknown) => this.#loops.failed(error))
      await holder.sleep(THINK_MS)
    }
  }

  #interrupt(holder: AppInstance): void {
    const world = this.#world
    if (!this.#members.serving.some(({ machine }) => (machine[RESERVATIONS]?.size ?? 0) > 0)) return
    if (world.random.bool(0.3)) {
      world.coverage.hit('holder of a reservation frozen')
      return holder.freeze(2 * RESTART_MS)
    }
    world.coverage.hit('holder of a reservation killed')
    holder.kill()
    void sleep(world, RESTART_MS).then(() => this.#live())
  }
}
