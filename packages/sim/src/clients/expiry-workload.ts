import type { Client } from '@balsa/client'
import type { OperationResult } from '@balsa/kv'
import type { SeededRandom } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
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

const keysOf = (result: OperationResult): string[] => ('entries' in result ? result.entries.map((entry) => entry.keyText()) : [])

const LONG_TTL_MS = 86_400_000
/** What happens to a key after the revision that is read: a put with another TTL or with none, and perhaps a deletion. */
const FATES = [TTL_MS, 200, LONG_TTL_MS, undefined].flatMap((ttlMs) => [true, false].map((isDeleted) => ({ ttlMs, isDeleted })))

/**
 * Puts keys that expire together, and reads them in every way around their deadline. It checks:
 *
 * - expiry-together: a read, even a stale one, finds all of the keys or none, however many are already deleted.
 * - expiry-final: once a read has found none, no later read finds any.
 * - expiry-late: no read that starts after the TTL finds any. An election may shift the deadline, so it suspends this check.
 * - expiry-past: a read at an earlier revision shows every key that has not expired, whatever has happened to its TTL since, and no other.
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
    if (random.bool(0.4)) return this.#readPast(writer, prefix)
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

  async #readPast(writer: Client, prefix: string): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    if (!hasRule((await writer.status(OPTIONS)).clusterVersion ?? 1, 'unexpiredDeletions')) return
    const fates = FATES.map((fate, at) => ({ ...fate, key: `${prefix}${at}` }))
    const put = (key: string, ttlMs?: number) => ({ type: 'put', key, value: '', ...(ttlMs === undefined ? {} : { ttlMs }) }) as const
    const { revision } = await writer.transaction({ success: fates.map(({ key }) => put(key, TTL_MS)) }, OPTIONS)
    const compare = fates.map(({ key }) => ({ key, modRevision: revision }))
    if (!(await writer.transaction({ compare, success: fates.map(({ key, ttlMs }) => put(key, ttlMs)) }, OPTIONS)).succeeded) return
    const deletes = fates.filter(({ isDeleted }) => isDeleted).map(({ key }) => ({ type: 'delete', key, previous: true }) as const)
    const deleted = (await writer.transaction({ success: deletes }, OPTIONS)).results.flatMap(keysOf)
    for (const delayMs of [0, random.int(2 * TTL_MS)]) {
      await sleep(world, delayMs)
      // One transaction reads both revisions, so the same keys have expired for both.
      const range = { type: 'range', key: { prefix } } as const
      const write = random.bool() ? [{ type: 'delete', key: `${ROOT}absent` } as const] : []
      const { results } = await random.pick(this.#clients).transaction({ success: [{ ...range, revision }, range, ...write] }, OPTIONS)
      const [past = [], present = []] = results.map(keysOf)
      const expected = [...deleted, ...present].sort()
      if (past.join() !== expected.join()) violate(world, 'expiry-past', `revision ${revision} shows ${past} instead of ${expected}`)
    }
    await writer.delete({ prefix }, OPTIONS)
  }

  async #readStale(client: Client, prefix: string): Promise<void> {
    const { count } = await client.range({ prefix }, { ...OPTIONS, consistency: 'stale', countOnly: true })
    if (count !== 0 && count !== KEYS)
      violate(this.#world, 'expiry-together', `a stale read found ${count} of the ${KEYS} keys under ${prefix}`)
  }
}
