import { backendOptions, type ClientOptions, ClusterBackend } from '@balsa/client/internal'
import type { Mirror, Store } from '@balsa/kv'
import { SessionStore } from '@balsa/kv/internal'
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import { Violation } from '../world/violation.js'
import { outcomeWithin, sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { CallLoops } from './call-loops.js'
import { ExpiryLimits } from './expiry-limits.js'

const ROOT = 'm/'
/** Keys that are written and deleted only together. */
const GROUP = ['m/g/a', 'm/g/b', 'm/g/c'] as const
const PLAIN = ['m/a', 'm/b'] as const
const DEADLINE_MS = 6000
const TTL_MS = 1000
const MAX_STALE_MS = 2000
const SAMPLE_MS = 50
/** The time limit for each final call. It exceeds the 35 s that a client takes to give up on a silent watch. */
const FINISH_MS = 60_000

interface Acknowledged {
  readonly client: Store
  readonly keys: readonly string[]
  readonly revision: number
  readonly atMs: number
}

interface Observed {
  readonly client: Store
  readonly mirror: Mirror
  readonly maxStaleMs: number
  /** The `modRevision` of each key, as reported to the listener. */
  readonly told: Map<string, number>
  revision: number
}

/**
 * Clients that write to one range and each keep a mirror of it:
 *
 * - mirror-atomic: a mirror shows all of a transaction or none of it.
 * - mirror-monotonic: its revision never decreases, and all mirrors show the same keys at the same revision.
 * - mirror-own-writes: it shows every write that its own client has acknowledged, or refuses the read.
 * - mirror-sync: after `sync` it shows every write that was acknowledged before the call.
 * - mirror-age: it shows every write that is older than `ageMs`, and refuses reads past `maxStaleMs`.
 * - mirror-expiry: it hides an expiring key after its TTL, also without the cluster.
 * - mirror-complete: it survives compaction. In the healed cluster it equals the store, and its listener has seen every change.
 */
export class MirrorWorkload {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #clients: readonly Store[]
  readonly #thinkMs: number
  readonly #loops: CallLoops
  readonly #observed = new Map<Store, Observed>()
  readonly #acknowledged: Acknowledged[] = []
  /** The state of the keys without a TTL at each revision, as shown by the first mirror that reached that revision. */
  readonly #states = new Map<number, string>()
  readonly #expiryLimits = new Map<Store, ExpiryLimits>()
  #next = 1

  constructor(world: World, clients: readonly ClientOptions[], thinkMs: number) {
    this.#world = world
    this.#random = world.random.fork()
    this.#clients = clients.map((options) => this.#openClient(options))
    this.#thinkMs = thinkMs
    this.#loops = new CallLoops(world, 'mirror client')
  }

  start(): void {
    for (const client of this.#clients) {
      this.#loops.repeat(this.#thinkMs, () => this.#write(client))
      this.#loops.repeat(this.#thinkMs, () => this.#openOrSync(client, DEADLINE_MS))
    }
    this.#loops.repeat(SAMPLE_MS, async () => this.#observed.forEach((observed) => void this.#check(observed)))
  }

  stop(): void {
    this.#loops.stop()
  }

  /** The final checks, after healing. Advances the world. */
  async finish(): Promise<void> {
    await this.#loops.drain()
    const outcome = await outcomeWithin(
      this.#world,
      3 * FINISH_MS,
      Promise.all([...this.#observed.values()].map((each) => this.#compare(each))),
    )
    if (outcome.state !== 'fulfilled') violate(this.#world, 'mirror-complete', `a mirror does not catch up: ${outcome.describe()}`)
    for (const client of this.#clients) void client.close()
  }

  /** Builds a client's store from its parts, because `Client` does not expose the backend. */
  #openClient(options: ClientOptions): Store {
    const backend = new ClusterBackend(backendOptions(options))
    const limits = new ExpiryLimits(backend, () => this.#world.nowMs, TTL_MS)
    const client = new SessionStore(backend, options)
    this.#expiryLimits.set(client, limits)
    return client
  }

  async #write(client: Store): Promise<void> {
    const options = { deadlineMs: this.#random.pick([200, DEADLINE_MS]) }
    const [choice, value] = [this.#random.next(), `${this.#next++}`]
    let keys: readonly string[] = [this.#random.pick(PLAIN)]
    let revision: number
    if (choice < 0.3) {
      keys = GROUP
      revision = (await client.transaction({ success: GROUP.map((key) => ({ type: 'put', key, value })) }, options)).revision
    } else if (choice < 0.4) {
      keys = GROUP
      revision = (await client.delete({ prefix: 'm/g/' }, options)).revision
    } else if (choice < 0.5) revision = (await client.delete(keys[0] ?? '', options)).revision
    else if (choice < 0.75) revision = (await client.put(keys[0] ?? '', value, options)).revision
    else {
      keys = [`m/t/${value}`]
      revision = (await client.put(`m/t/${value}`, value, { ...options, ttlMs: TTL_MS })).revision
    }
    this.#acknowledged.push({ client, keys, revision, atMs: this.#world.nowMs })
    const observed = this.#observed.get(client)
    if (observed !== undefined) this.#check(observed)
  }

  async #openOrSync(client: Store, deadlineMs: number): Promise<void> {
    const startMs = this.#world.nowMs
    let observed = this.#observed.get(client)
    if (observed === undefined) observed = await this.#open(client)
    else await observed.mirror.sync({ deadlineMs })
    if (!this.#check(observed)) return
    this.#require(observed, 'mirror-sync', ({ atMs }) => atMs < startMs)
    this.#world.coverage.hit('mirror synced')
  }

  async #open(client: Store): Promise<Observed> {
    const maxStaleMs = this.#random.pick([MAX_STALE_MS, Infinity])
    const mirror = await client.mirror({ prefix: ROOT }, { maxStaleMs, deadlineMs: MAX_STALE_MS })
    const observed: Observed = { client, mirror, maxStaleMs, told: new Map(), revision: 0 }
    try {
      for (const entry of mirror.entries()) observed.told.set(entry.keyText(), entry.modRevision)
    } catch (error) {
      await mirror.close()
      throw error
    }
    mirror.onChange((changes) => {
      for (const change of changes) {
        const key = String.fromCharCode(...change.key)
        if (change.type === 'put') observed.told.set(key, change.entry.modRevision)
        else observed.told.delete(key)
      }
      this.#check(observed)
    })
    void mirror.closed.then((error) => error === null || this.#violate('mirror-complete', `a mirror closed with ${error.code}`))
    this.#observed.set(client, observed)
    return observed
  }

  /** Checks a mirror's invariants. Returns false if the mirror refuses reads. */
  #check(observed: Observed): boolean {
    const { mirror, client, maxStaleMs } = observed
    const { revision, ageMs } = mirror
    const { nowMs } = this.#world
    if (revision < observed.revision) this.#violate('mirror-monotonic', `a mirror went from revision ${observed.revision} to ${revision}`)
    observed.revision = revision
    try {
      this.#checkEntries(observed)
    } catch (error) {
      if (error instanceof BalsaError && error.code === 'TOO_STALE') this.#world.coverage.hit('mirror too stale')
      else this.#violate('mirror-complete', `a read failed: ${String(error)}`)
      return false
    }
    if (ageMs > maxStaleMs) this.#violate('mirror-age', `a mirror served a read at an age of ${ageMs} ms`)
    this.#require(observed, 'mirror-own-writes', (write) => write.client === client)
    // Allow for rounding, because a client's clock has an offset.
    this.#require(observed, 'mirror-age', ({ atMs }) => atMs < nowMs - ageMs - 0.001)
    return true
  }

  #checkEntries({ client, mirror }: Observed): void {
    const group = GROUP.map((key) => mirror.get(key)?.modRevision ?? 0)
    if (new Set(group).size > 1) this.#violate('mirror-atomic', `a mirror shows the keys of one transaction at ${group.join(', ')}`)
    const state = [...group, ...PLAIN.map((key) => mirror.get(key)?.modRevision ?? 0)].join()
    const known = this.#states.get(mirror.revision) ?? state
    if (known !== state) this.#violate('mirror-monotonic', `revision ${mirror.revision} was shown as ${known} and as ${state}`)
    this.#states.set(mirror.revision, state)
    for (const entry of mirror.entries()) {
      if (entry.lease === 0n) continue
      const lateMs = this.#expiryLimits.get(client)?.shown(entry.lease) ?? 0
      if (lateMs > 0) this.#violate('mirror-expiry', `${entry.keyText()} is shown ${lateMs} ms after its confirmed TTL ended`)
    }
  }

  #require({ mirror }: Observed, invariant: string, isRequired: (write: Acknowledged) => boolean): void {
    for (const write of this.#acknowledged) {
      if (write.revision > mirror.revision && isRequired(write))
        this.#violate(invariant, `a mirror at revision ${mirror.revision} lacks the write of ${write.keys.join(', ')} at ${write.revision}`)
    }
  }

  async #compare({ client, mirror, told }: Observed): Promise<void> {
    const options = { deadlineMs: FINISH_MS }
    for (;;) {
      await mirror.sync(options)
      const { entries, revision } = await client.range({ prefix: ROOT }, { ...options, keysOnly: true })
      // Retry until the store is stable, because expiries and writes with an unknown outcome may still take effect.
      if (entries.some(({ lease }) => lease !== 0n)) await sleep(this.#world, TTL_MS)
      if (entries.some(({ lease, modRevision }) => lease !== 0n || modRevision > mirror.revision) || mirror.revision > revision) continue
      const [stored, mirrored] = [entries, mirror.entries()].map((each) =>
        each.map((entry) => `${entry.keyText()},${entry.modRevision}`).join(),
      )
      if (mirrored !== stored && mirror.revision < revision) continue
      const heard = [...told].map(String).sort().join()
      if (mirrored !== stored || heard !== stored)
        this.#violate('mirror-complete', `the store has ${stored}, a mirror ${mirrored}, and its listener heard of ${heard}`)
      return this.#world.coverage.hit('mirror finished')
    }
  }

  #violate(invariant: string, text: string): void {
    this.#world.fail(new Violation(invariant, text))
  }
}
