import type { Client } from '@balsa/client'
import type { KeyValue } from '@balsa/kv'
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import type { World } from '../world/world.js'

const KEY = 'busy'
const TTL_MS = 1000

/** The key's value: how many updates it has had since it was created, the last of them, and the one that the last has replaced. */
interface Link {
  readonly count: number
  readonly token: number
  readonly replaced: number | null
}

/**
 * Clients update one key in bursts, so that their updates conflict and run in rounds. Some give the key a TTL. The model is a chain: each
 * update counts one more than the value that its function saw, and names it. The check update-chain requires that:
 *
 * - The count is the key's version, and the named update is the one that wrote the previous version.
 * - Each update has a revision of its own, and takes effect at most once.
 * - A refused update is never stored or replaced.
 */
export class UpdateWorkload {
  readonly #world: World
  readonly #random: SeededRandom
  /** The stored values that clients have seen, by create revision and version. */
  readonly #links = new Map<string, Link>()
  /** The revision of each update that is known to be stored. */
  readonly #revisions = new Map<number, number>()
  readonly #replaced = new Set<number>()
  readonly #refused = new Set<number>()
  #lastToken = 0

  constructor(world: World, random: SeededRandom) {
    this.#world = world
    this.#random = random
  }

  /** `onAttempt` is called each time that the function of the burst's first update runs, with the number of that run. */
  async burst(client: Client, deadlineMs: number, onAttempt?: (attempt: number) => void): Promise<void> {
    const updates = Array.from({ length: 2 + this.#random.int(4) }, (_, at) =>
      this.#update(client, deadlineMs, at === 0 ? onAttempt : undefined),
    )
    const failure = (await Promise.allSettled(updates)).find((outcome) => outcome.status === 'rejected')
    if (failure !== undefined) throw failure.reason
    this.#observe(await client.get(KEY, { deadlineMs }))
  }

  async #update(client: Client, deadlineMs: number, onAttempt?: (attempt: number) => void): Promise<void> {
    const token = ++this.#lastToken
    const options = this.#random.bool(0.1) ? { deadlineMs, ttlMs: TTL_MS } : { deadlineMs }
    let attempts = 0
    const next = (entry: KeyValue | null): string => {
      onAttempt?.(++attempts)
      const before = entry?.json<Link>()
      return JSON.stringify({ count: (before?.count ?? 0) + 1, token, replaced: before?.token ?? null } satisfies Link)
    }
    try {
      const entry = await client.update(KEY, next, options)
      if (entry?.json<Link>().token !== token) this.#violate(`update ${token} returned ${entry?.text()}`)
      this.#observe(entry)
      this.#world.coverage.hit('busy key updated')
    } catch (error) {
      if (error instanceof BalsaError && error.family === 'refused') this.#refused.add(token)
      this.#requireUnrefused(token)
      throw error
    }
  }

  #observe(entry: KeyValue | null): void {
    if (entry === null) return
    const link = entry.json<Link>()
    const { createRevision, modRevision, version } = entry
    const [before, after] = [version - 1, version + 1].map((other) => this.#links.get(`${createRevision}/${other}`))
    if (link.count !== version) this.#violate(`version ${version} holds ${entry.text()}`)
    if (before !== undefined && link.replaced !== before.token) this.#violate(`${entry.text()} has replaced update ${before.token}`)
    if (after !== undefined && after.replaced !== link.token) this.#violate(`${JSON.stringify(after)} has replaced update ${link.token}`)
    if ((this.#revisions.get(link.token) ?? modRevision) !== modRevision) this.#violate(`update ${link.token} has two revisions`)
    this.#links.set(`${createRevision}/${version}`, link)
    this.#revisions.set(link.token, modRevision)
    this.#requireUnrefused(link.token)
    if (link.replaced === null) return
    this.#replaced.add(link.replaced)
    this.#requireUnrefused(link.replaced)
  }

  #requireUnrefused(token: number): void {
    const isStored = this.#revisions.has(token) || this.#replaced.has(token)
    if (isStored && this.#refused.has(token)) this.#violate(`update ${token} was refused, but took effect`)
  }

  #violate(text: string): void {
    violate(this.#world, 'update-chain', text)
  }
}
