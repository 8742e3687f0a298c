import type { Client } from '@balsa/client'
import type { SeededRandom } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import { sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'

const ROOT = 'e/'
/** The keys per group. Deleting them takes more than two commands, so reads encounter a backlog of expired keys. */
const KEYS = 40
const TTL_MS = 1000
const READS = 5
const OPTIONS = { deadlineMs: 6000 }

/** Keys that one transaction has put with the same TTL. */
interface Group {
  readonly prefix: string
  readonly keys: readonly string[]
  readonly revision: number
}

type Read = (client: Client, group: Group) => Promise<number>

/** The ways to read a group. Each function returns how many of the group's keys it found. */
const READ_SHAPES: Readonly<Record<string, Read>> = {
  get: async (client, { keys }) => ((await client.get(keys.at(-1) ?? '', OPTIONS)) === null ? 0 : KEYS),
  getMany: async (client, { keys }) => (await client.getMany(keys, OPTIONS)).filter((entry) => entry !== null).length,
  range: async (client, { prefix }) => (await client.range({ prefix }, OPTIONS)).entries.length,
  count: async (client, { prefix }) => (await client.range({ prefix }, { ...OPTIONS, countOnly: true })).count,
  page: async (client, { prefix }) => (await client.range({ prefix }, { ...OPTIONS, limit: 1, order: 'descending' })).count,
  'range at a revision': async (client, { prefix, revision }) => (await client.range({ prefix }, { ...OPTIONS, revision })).entries.length,
  'range in a write': async (client, { prefix }) => {
    const success = [
      { type: 'range', key: { prefix } },
      { type: 'delete', key: `${ROOT}absent` },
    ] as const
    const [range] = (await client.transaction({ success }, OPTIONS)).results
    return range?.type === 'range' ? range.count : -1
  },
}

/**
 * Puts keys that expire together, and reads them in every way around their deadline. It checks:
 *
 * - expiry-together: a read, even a stale one, finds all of the keys or none, however many are already deleted.
 * - expiry-final: once a read has found none, no later read finds any.
 * - expiry-late: no read that starts after the TTL finds any. An election may shift the deadline, so it suspends this check.
 */
export class ExpiryWorkload {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #clients: readonly Client[]
  /** The largest factor by which a member's clock can run slower than world time. */
  readonly #maxDrift: number
  #groups = 0

  constructor(world: World, random: SeededRandom, clients: readonly Client[], maxDrift: number) {
    this.#world = world
    this.#random = random
    this.#clients = clients
    this.#maxDrift = maxDrift
  }

  async run(writer: Client): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    const prefix = `${ROOT}${this.#groups++}/`
    const keys = Array.from({ length: KEYS }, (_, at) => `${prefix}${10 + at}`)
    const elections = world.coverage.count('elections won')
    const success = keys.map((key) => ({ type: 'put', key, value: '', ttlMs: TTL_MS }) as const)
    const sentMs = world.nowMs
    const { revision } = await writer.transaction({ success }, OPTIONS)
    const goneAtMs = world.nowMs + (TTL_MS + 1) * this.#maxDrift
    await sleep(world, Math.max(0, (random.bool() ? goneAtMs : sentMs + TTL_MS - random.int(50)) - world.nowMs))
    let isGone = false
    for (let reads = 0; reads < READS; reads++) {
      const [shape, read] = random.pick(Object.entries(READ_SHAPES))
      const client = random.pick(this.#clients)
      const isLate = world.nowMs >= goneAtMs
      const [found] = await Promise.all([read(client, { prefix, keys, revision }), this.#readStale(client, prefix)])
      const text = `${shape} found ${found} of the ${KEYS} keys under ${prefix}`
      if (found !== 0 && found !== KEYS) violate(world, 'expiry-together', text)
      if (found > 0 && isGone) violate(world, 'expiry-final', `${text}, which an earlier read had not`)
      if (found > 0 && isLate && world.coverage.count('elections won') === elections)
        violate(world, 'expiry-late', `${text} after their TTL`)
      isGone = found === 0
      world.coverage.hit(isGone ? 'read after a common deadline' : 'read before a common deadline')
    }
  }

  async #readStale(client: Client, prefix: string): Promise<void> {
    const { count } = await client.range({ prefix }, { ...OPTIONS, consistency: 'stale', countOnly: true })
    if (count !== 0 && count !== KEYS)
      violate(this.#world, 'expiry-together', `a stale read found ${count} of the ${KEYS} keys under ${prefix}`)
  }
}
