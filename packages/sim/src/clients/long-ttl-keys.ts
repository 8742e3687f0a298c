import type { Client } from '@balsa/client'
import { violate } from '../invariants/violate.js'
import { outcomeWithin } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { CallLoops } from './call-loops.js'

const PREFIX = 'lasting/'
/** A TTL that is longer than any run, but shorter than most simulated wall-clock errors. */
const TTL_MS = 3_600_000
const DEADLINE_MS = 20_000

/** Puts keys whose TTL outlasts the run. The keys must not expire when a minority of the members has a wrong wall clock. */
export class LongTtlKeys {
  readonly #world: World
  readonly #client: Client
  readonly #loops: CallLoops
  readonly #acknowledged: string[] = []
  #nextKey = 0

  constructor(world: World, client: Client) {
    this.#world = world
    this.#client = client
    this.#loops = new CallLoops(world, 'lasting key')
  }

  start(): void {
    this.#loops.repeat(1000, async () => {
      const key = `${PREFIX}${this.#nextKey++}`
      await this.#client.put(key, '', { ttlMs: TTL_MS, deadlineMs: 2000 })
      this.#acknowledged.push(key)
    })
  }

  stop(): void {
    this.#loops.stop()
  }

  async finish(): Promise<void> {
    const world = this.#world
    await this.#loops.drain()
    for (const key of this.#acknowledged) {
      const read = this.#client.get(key, { deadlineMs: DEADLINE_MS }).then((entry) => ({ entry }))
      const outcome = await outcomeWithin(world, 2 * DEADLINE_MS, read)
      if (outcome.value === null) violate(world, 'serves-after-healing', `cannot read ${key}: ${outcome.describe()}`)
      if (outcome.value.entry === null) violate(world, 'wrong-clock-ignored', `${key} is gone long before its TTL`)
    }
    void this.#client.close()
  }
}
