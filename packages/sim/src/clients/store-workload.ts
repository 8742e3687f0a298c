import type { Client } from '@balsa/client'
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import type { WatchEvent } from '@balsa/kv'
import { violate } from '../invariants/violate.js'
import { Violation } from '../world/violation.js'
import { holdsWithin, outcomeWithin, sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { CallLoops } from './call-loops.js'
import { CounterWorkload } from './counter-workload.js'
import { textOf } from './direct-client.js'
import { ExpiryWorkload } from './expiry-workload.js'
import { LockWorkload } from './lock-workload.js'
import { OrderWorkload } from './order-workload.js'
import { UpdateWorkload } from './update-workload.js'

/** The prefix of this workload's keys. */
const ROOT = 's/'
const END = `${ROOT}end`
/** The number of key groups. A group's keys are always written together, in one transaction. */
const GROUPS = 3
const PARTS = ['a', 'b', 'c'] as const
const DEADLINE_MS = 6000
const MIN_TTL_MS = 1000
/** A TTL that is longer than any run. */
const LONG_TTL_MS = 86_400_000
/** The time limit for each final check. A client takes 35 s to give up on a silent watch. */
const FINISH_MS = 60_000

interface Leased {
  readonly key: string
  readonly lease: bigint
  readonly ttlMs: number
  /** The world time until which the key must exist: one TTL after its last successful grant or renewal was sent. */
  mustExistUntilMs: number
  /** Whether the put of the key was acknowledged. */
  present: boolean
  gone: boolean
}

type Change = Exclude<WatchEvent, { readonly type: 'progress' }>

/** What one watcher has seen so far. */
class Seen {
  readonly values = new Map<string, { readonly value: string; readonly version: number }>()
  revision = 1
  /** The events received so far for a revision that is not yet complete. */
  parts: Change[] = []
  ended = false
}

/**
 * Runs transactions, ranges, leases and watches together with the lock, order, update and expiry workloads. It checks:
 *
 * - txn-atomic: keys that are always written together are always seen together, in ranges and in watches.
 * - lease-early: a leased key lives for its TTL after the grant or renewal was sent, even on the fastest clock.
 * - lease-expires: in the healed cluster, a key whose lease is not renewed disappears without further requests.
 * - watch-order, watch-complete: all watchers get every change once and in the same order, across reconnections and restarts.
 */
export class StoreWorkload {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #clients: readonly Client[]
  readonly #locks: LockWorkload
  /** The largest factor by which a member's clock can run faster than a client's. */
  readonly #maxDrift: number
  readonly #leased: Leased[] = []
  readonly #seen: Seen[] = []
  /** The events of each revision, as seen by the first watcher that received it. */
  readonly #revisions = new Map<number, string>()
  readonly #thinkMs: number
  readonly #loops: CallLoops
  readonly #counter: CounterWorkload
  readonly #order: OrderWorkload
  readonly #expiry: ExpiryWorkload
  readonly #updates: UpdateWorkload
  /** The clients that have seen cluster version 4. */
  readonly #upgraded = new Set<Client>()
  #next = 1

  constructor(world: World, random: SeededRandom, clients: readonly Client[], maxDrift: number, thinkMs: number) {
    this.#thinkMs = thinkMs
    this.#world = world
    this.#loops = new CallLoops(world, 'store client')
    this.#counter = new CounterWorkload(world)
    this.#random = random
    this.#clients = clients
    this.#locks = new LockWorkload(world, random.fork(), clients, Math.min(thinkMs, 400))
    this.#order = new OrderWorkload(world, random.fork())
    this.#expiry = new ExpiryWorkload(world, random.fork(), clients, maxDrift)
    this.#updates = new UpdateWorkload(world, random.fork())
    this.#maxDrift = maxDrift
  }

  start(): void {
    this.#locks.start()
    for (const client of this.#clients.slice(0, 1))
      this.#loops.repeat(this.#thinkMs, () => this.#ifUpgraded(client, () => this.#expiry.run(client)))
    for (const client of this.#clients) {
      this.#loops.repeat(this.#thinkMs, () => this.#transact(client))
      this.#loops.repeat(this.#thinkMs, () => this.#read(client))
      this.#loops.repeat(this.#thinkMs, () => this.#lease(client))
      this.#loops.repeat(2 * this.#thinkMs, () => this.#counter.burst(client, this.#deadlinesOfBurst()))
      this.#loops.repeat(2 * this.#thinkMs, () => this.#expiringKey(client))
      this.#loops.repeat(2 * this.#thinkMs, () => this.#ifUpgraded(client, () => this.#order.write(client)))
      this.#loops.repeat(4 * this.#thinkMs, () => this.#ifUpgraded(client, () => this.#updates.burst(client, DEADLINE_MS)))
      const seen = new Seen()
      this.#seen.push(seen)
      this.#watch(client, seen).catch((error: unknown) => this.#loops.failed(error))
    }
  }

  stop(): void {
    this.#loops.stop()
    this.#locks.stop()
  }

  /** The final checks, after healing. Advances the world. */
  async finish(): Promise<void> {
    const world = this.#world
    const [client] = this.#clients
    if (client === undefined) return
    await this.#loops.drain()
    await this.#locks.checkProgress()
    await this.#served(this.#checkLeasesExpire(client))
    await this.#served(this.#end(client, { deadlineMs: FINISH_MS }))
    if (!(await holdsWithin(world, FINISH_MS, () => this.#seen.every(({ ended }) => ended))))
      violate(
        world,
        'watch-complete',
        `a watcher missed the last write; revisions: ${this.#seen.map(({ revision }) => revision).join(', ')}`,
      )
    await this.#served(this.#compare(client))
    for (const each of this.#clients) void each.close()
  }

  /** Runs `work` only from cluster version 4, which introduces the write order and expiry guarantees. */
  async #ifUpgraded(client: Client, work: () => Promise<void>): Promise<void> {
    if (!this.#upgraded.has(client)) {
      const { clusterVersion = 1 } = await client.status({ deadlineMs: DEADLINE_MS })
      if (!hasRule(clusterVersion, 'orderedWrites')) return
      this.#upgraded.add(client)
    }
    return work()
  }

  /** Some calls give up early, while the rest of their batch is still in flight. */
  #deadlinesOfBurst(): number[] {
    const random = this.#random
    return Array.from({ length: 1 + random.int(5) }, () => (random.bool(0.15) ? 1 + random.int(100) : DEADLINE_MS))
  }

  async #served(work: Promise<void>): Promise<void> {
    const outcome = await outcomeWithin(this.#world, 3 * FINISH_MS, work)
    if (outcome.state !== 'fulfilled') violate(this.#world, 'serves-after-healing', `a store client is not served: ${outcome.describe()}`)
  }

  async #checkLeasesExpire(client: Client): Promise<void> {
    for (const untilMs = this.#world.nowMs + FINISH_MS; this.#world.nowMs < untilMs; await sleep(this.#world, 500)) {
      const { entries } = await client.range({ prefix: `${ROOT}l/` }, { deadlineMs: FINISH_MS })
      if (entries.length === 0) return
    }
    this.#violate('lease-expires', `a leased key still exists ${FINISH_MS} ms after the last renewal`)
  }

  /** Checks that every watcher has rebuilt exactly the state of the store. */
  async #compare(client: Client): Promise<void> {
    const options = { deadlineMs: FINISH_MS }
    const state: string[] = []
    const at = this.#seen[0]?.revision ?? 0
    for await (const entry of client.entries({ prefix: ROOT }, { ...options, revision: at }))
      state.push(`${textOf(entry.key)} ${entry.text()} ${entry.version}`)
    this.#seen.forEach(({ values }, watcher) => {
      const watched = [...values].map(([key, { value, version }]) => `${key} ${value} ${version}`).sort()
      if (watched.join('\n') !== state.sort().join('\n'))
        this.#violate('watch-complete', `watcher ${watcher} knows ${watched.join(', ')}; the store holds ${state.join(', ')}`)
    })
    await this.#locks.finish()
    await this.#counter.audit(client, FINISH_MS)
    await this.#order.audit(client, FINISH_MS)
    this.#world.coverage.hit('store workload finished')
  }

  /**
   * Writes the key that tells watchers that the run has ended. Retries unknown outcomes, which an expired session can cause at any time.
   */
  async #end(client: Client, options: { readonly deadlineMs: number }): Promise<void> {
    for (let tries = 1; ; tries++) {
      try {
        await client.put(END, 'end', options)
        return
      } catch (error) {
        if (!(error instanceof BalsaError) || error.code !== 'OUTCOME_UNKNOWN' || tries === 5) throw error
      }
    }
  }

  #violate(invariant: string, text: string): void {
    this.#world.fail(new Violation(invariant, text))
  }

  async #transact(client: Client): Promise<void> {
    const random = this.#random
    const group = `${ROOT}g${random.int(GROUPS)}/`
    const value = `${this.#next++}`
    const options = { deadlineMs: DEADLINE_MS }
    if (random.bool(0.15)) {
      await client.delete({ prefix: group }, options)
      return
    }
    const puts = PARTS.map((part) => ({ type: 'put', key: group + part, value }) as const)
    const before = random.bool(0.5) ? await client.get(`${group}a`, options) : null
    const compare = random.bool(0.5) ? [{ key: `${group}a`, modRevision: before?.modRevision ?? 0 }] : []
    await client.transaction({ compare, success: puts, failure: [{ type: 'range', key: { prefix: group } }] }, options)
    if (random.bool(0.02)) await client.compact(Math.max(1, (this.#seen[0]?.revision ?? 1) - 20), options)
  }

  async #read(client: Client): Promise<void> {
    const group = `${ROOT}g${this.#random.int(GROUPS)}/`
    const stale = this.#random.bool(0.3)
    const { entries } = await client.range({ prefix: group }, { deadlineMs: DEADLINE_MS, ...(stale ? { consistency: 'stale' } : {}) })
    const kinds = new Set(entries.map((entry) => `${entry.text()} at ${entry.modRevision}`))
    if (entries.length > 0 && (entries.length !== PARTS.length || kinds.size !== 1))
      this.#violate('txn-atomic', `a range of ${group} saw ${entries.length} keys: ${[...kinds].join(', ')}`)
    this.#world.coverage.hit(entries.length > 0 ? 'range of a group' : 'range of nothing')
  }

  /** Grants a lease, renews it a few times, and checks between renewals that its key exists. */
  async #lease(client: Client): Promise<void> {
    const random = this.#random
    const options = { deadlineMs: DEADLINE_MS }
    const sentMs = this.#world.nowMs
    const { id, ttlMs } = await client.grantLease(MIN_TTL_MS + random.int(2000), options)
    const leased: Leased = {
      key: `${ROOT}l/${id}`,
      lease: id,
      ttlMs,
      mustExistUntilMs: sentMs + ttlMs / this.#maxDrift,
      present: false,
      gone: false,
    }
    this.#leased.push(leased)
    await client.put(leased.key, 'held', { ...options, lease: id })
    leased.present = true
    for (let renewals = random.int(4); renewals >= 0 && this.#loops.isRunning; renewals--) {
      await sleep(this.#world, random.next() * ttlMs)
      const askedMs = this.#world.nowMs
      const found = await client.get(leased.key, options)
      if (found === null) return this.#vanished(leased, 'a read')
      if (renewals === 0) break
      const renewedMs = Math.max(askedMs, this.#world.nowMs)
      await client.keepLeaseAlive(id, options)
      leased.mustExistUntilMs = Math.max(leased.mustExistUntilMs, renewedMs + ttlMs / this.#maxDrift)
      this.#world.coverage.hit('lease renewed')
    }
  }

  /**
   * Puts a key with a TTL. `lease-expires` requires it to be gone at the end. If its TTL is extended, `lease-early` requires it to stay.
   */
  async #expiringKey(client: Client): Promise<void> {
    const options = { deadlineMs: DEADLINE_MS }
    const isExtended = this.#random.bool(0.2)
    const key = isExtended ? `${ROOT}t/${this.#next++}` : `${ROOT}l/ttl${this.#random.int(3)}`
    await client.put(key, 'expires', { ...options, ttlMs: this.#random.pick([MIN_TTL_MS, 3 * MIN_TTL_MS]) })
    if (!isExtended || !(await client.touch(key, LONG_TTL_MS, options))) return
    this.#leased.push({ key, lease: 0n, ttlMs: LONG_TTL_MS, mustExistUntilMs: Infinity, present: true, gone: false })
    this.#world.coverage.hit('key touched')
  }

  #vanished(leased: Leased, how: string): void {
    leased.gone = true
    this.#world.coverage.hit('lease ended')
    const { nowMs } = this.#world
    if (leased.present && nowMs < leased.mustExistUntilMs)
      this.#violate(
        'lease-early',
        `${leased.key} (ttl ${leased.ttlMs} ms) had vanished for ${how} ${(leased.mustExistUntilMs - nowMs).toFixed(1)} ms too early`,
      )
  }

  async #watch(client: Client, seen: Seen): Promise<void> {
    while (!seen.ended) {
      try {
        // Restart the watch now and then, as a restarted process would.
        let left = 20 + this.#random.int(200)
        for await (const event of client.watch({ prefix: ROOT }, { fromRevision: seen.revision + 1 })) {
          if (event.type === 'progress') continue
          this.#take(seen, event)
          if (this.#random.bool(0.02)) await sleep(this.#world, this.#random.int(500))
          if (seen.ended || (--left <= 0 && seen.parts.length === 0)) break
        }
        seen.parts = []
      } catch (error) {
        if (!(error instanceof BalsaError)) throw error
        this.#world.coverage.hit(`watch ${error.code}`)
        if (error.code === 'STOPPED') return
        if (error.code === 'CLUSTER_MISMATCH') return this.#violate('no-false-mismatch', error.message)
        seen.parts = []
        if (error.code === 'COMPACTED') await this.#reload(client, seen)
      }
    }
  }

  async #reload(client: Client, seen: Seen): Promise<void> {
    try {
      const { entries, revision } = await client.range({ prefix: ROOT }, { deadlineMs: DEADLINE_MS })
      seen.values.clear()
      for (const entry of entries) seen.values.set(textOf(entry.key), { value: entry.text(), version: entry.version })
      seen.revision = revision
      if (seen.values.has(END)) seen.ended = true
    } catch (error) {
      this.#loops.failed(error)
    }
  }

  #take(seen: Seen, event: Change): void {
    if (event.revision <= seen.revision) this.#violate('watch-order', `revision ${event.revision} came after ${seen.revision}`)
    const [first] = seen.parts
    if (first !== undefined && first.revision !== event.revision)
      this.#violate('watch-order', `revision ${first.revision} was incomplete when ${event.revision} arrived`)
    seen.parts.push(event)
    if (event.more) return
    this.#whole(seen, seen.parts)
    seen.parts = []
    seen.revision = event.revision
  }

  /** Checks and applies the events of one complete revision. */
  #whole(seen: Seen, events: readonly Change[]): void {
    const text = events
      .map((event) => `${event.type} ${textOf(event.key)}${event.type === 'put' ? ` ${event.entry.text()}` : ''}`)
      .join(', ')
    const revision = events[0]?.revision ?? 0
    const known = this.#revisions.get(revision)
    if (known !== undefined && known !== text)
      this.#violate('watch-order', `revision ${revision} was ${known} for one, ${text} for another`)
    this.#revisions.set(revision, text)
    if (text.includes(`${ROOT}g`) && events.length !== PARTS.length) this.#violate('txn-atomic', `revision ${revision} was seen as ${text}`)
    for (const event of events) this.#change(seen, event)
  }

  #change(seen: Seen, event: Change): void {
    const key = textOf(event.key)
    const before = seen.values.get(key)
    if (event.type === 'put') {
      const { version } = event.entry
      if (version !== (before?.version ?? 0) + 1)
        this.#violate('watch-complete', `${key}: version ${version} came after ${before?.version ?? 'none'}, at revision ${event.revision}`)
      seen.values.set(key, { value: event.entry.text(), version })
      if (key === END) seen.ended = true
      return
    }
    // Exempt keys with a TTL: a watcher that reloads the range does not see an expired key, but still gets its delete event later.
    if (before === undefined && !key.startsWith(`${ROOT}l/ttl`))
      this.#violate('watch-complete', `${key} was deleted at revision ${event.revision}, but never put`)
    seen.values.delete(key)
    const leased = this.#leased.find((one) => one.key === key && !one.gone)
    if (leased !== undefined) this.#vanished(leased, 'a watcher')
  }
}
