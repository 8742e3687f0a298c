/**
 * Tests a watch of all keys on every member of a simulated cluster, through crashes, pauses, partitions, leader changes and snapshot
 * transfers.
 */
import { KvStateMachine, MAX_CLUSTER_VERSION, Upkeep } from '@balsa/machine/internal'
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { type EmbeddedReplica, EmbeddedStore } from '../../../kv/src/store/embedded-store.test-support.js'
import type { AnyReplica, Life, Service } from '../world/sim-member.js'
import { disturb, openWorld, passTime } from './world.test-support.js'
import { epochCommand } from '../transfers/machines.js'

const DISTURBED_MS = 20_000
const QUIET_MS = 12_000
const SEEDS = 3

/** What one member's watcher has seen across all restarts, and the revision after which it resumes. */
interface Seen {
  readonly events: string[]
  position: number
  lives: number
  /** How often the running member installed a snapshot. */
  restores: number
}

const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

class WatchingMember implements Service {
  readonly machine: KvStateMachine
  readonly fingerprint: () => string
  readonly replicaOptions = { firstCommand: ({ index }: { readonly index: number }) => epochCommand(index, MAX_CLUSTER_VERSION) }
  readonly #life: Life
  readonly #random: SeededRandom
  readonly #seen: Seen
  readonly #isQuiet: () => boolean

  constructor(life: Life, seen: Seen, isQuiet: () => boolean) {
    this.#life = life
    this.#random = life.member.random.fork()
    this.#seen = seen
    this.#isQuiet = isQuiet
    this.machine = new KvStateMachine({ clock: life.clock })
    this.fingerprint = () => this.machine.stateHash
  }

  opened(replica: AnyReplica): void {
    const { clock } = this.#life
    Upkeep.begin(clock, this.machine, replica)
    const { propose, readWithAge } = replica as unknown as EmbeddedReplica
    const embedded = { watches: this.machine.watches, propose: propose.bind(replica), readWithAge: readWithAge.bind(replica) }
    const store = new EmbeddedStore(embedded, { clock, random: this.#random })
    this.#seen.lives += 1
    const restore = this.machine.restore.bind(this.machine)
    this.machine.restore = (chunks) => {
      this.#seen.restores += 1
      return restore(chunks)
    }
    for (const work of [this.#watch(store), this.#write(store)]) {
      work.catch((error: unknown) => {
        if (this.#life.alive && !(error instanceof BalsaError && error.code === 'STOPPED')) this.#life.member.world.fail(error)
      })
    }
  }

  async #watch(store: EmbeddedStore): Promise<void> {
    let whole: string[] = []
    for await (const event of store.watch({ prefix: '' }, { fromRevision: this.#seen.position + 1, previous: true })) {
      if (event.type === 'progress') continue
      const value = event.type === 'put' ? `=${text(event.entry.value)}` : ''
      whole.push(`${event.revision} ${event.type} ${text(event.key)}${value}(${event.previous === null ? '' : text(event.previous.value)})`)
      if (event.more) continue
      // Record only complete revisions, because a watcher that restarts in the middle of a revision receives it again.
      this.#seen.events.push(...whole)
      this.#seen.position = event.revision
      whole = []
    }
  }

  async #write(store: EmbeddedStore): Promise<void> {
    for (let at = 0; !this.#isQuiet(); at++) {
      await this.#writeOnce(store, `${this.#life.member.id}.${this.#life.number}.${at}`).catch((error: unknown) => {
        if (!(error instanceof BalsaError)) throw error
      })
      await new Promise<void>((resolve) => void this.#life.clock.setTimer(this.#random.int(60), resolve))
    }
  }

  async #writeOnce(store: EmbeddedStore, value: string): Promise<unknown> {
    const key = `k${this.#random.int(12)}`
    const options = { deadlineMs: 3000 }
    switch (this.#random.int(6)) {
      case 0:
        return store.delete({ prefix: 'k1' }, options)
      case 1: {
        const other = `k${12 + this.#random.int(12)}`
        const remove = { type: 'delete', key: { from: 'k3', to: 'k5' } } as const
        const puts = [key, other].map((each) => ({ type: 'put', key: each, value }) as const)
        // The store refuses the whole transaction if it would write a key twice.
        return store.transaction({ success: [remove, ...puts] }, options)
      }
      case 2: {
        const { id } = await store.grantLease(1000, options)
        return store.put(key, value, { ...options, lease: id })
      }
      default:
        return store.put(key, value, options)
    }
  }
}

describe('watches in a simulated cluster', () => {
  it("every member's watch receives the same events, once and in order, across restarts", async () => {
    let lives = 0
    let restores = 0
    for (let seed = 1; seed <= SEEDS; seed++) {
      const seen = new Map<number, Seen>()
      const world = openWorld(seed, 8 * 1024, (life) => {
        const mine = seen.get(life.member.id) ?? { events: [], position: 0, lives: 0, restores: 0 }
        seen.set(life.member.id, mine)
        return new WatchingMember(life, mine, () => world.nowMs > DISTURBED_MS)
      })
      disturb(world, world.random.fork(), () => undefined)
      await passTime(world, DISTURBED_MS, 100)
      // The faults continue but the writes have stopped, so every watcher eventually catches up.
      const lengths = (): number[] => [...seen.values()].map(({ events }) => events.length)
      const newest = Math.max(...lengths())
      for (let round = 0; round < 10 && Math.min(...lengths()) < Math.max(newest, ...lengths()); round++)
        await passTime(world, world.nowMs + QUIET_MS, 100)
      const [first, ...others] = [...seen.values()].map(({ events }) => events)
      for (const other of others) expect(other, `seed ${seed} of watching.long.test.ts`).toEqual(first)
      const revisions = (first ?? []).map((event) => Number.parseInt(event, 10))
      expect([...new Set(revisions)]).toEqual(Array.from({ length: (revisions.at(-1) ?? 1) - 1 }, (_, at) => at + 2))
      expect(revisions.length).toBeGreaterThan(100)
      for (const each of seen.values()) {
        lives += each.lives
        restores += each.restores
      }
    }
    // The runs must include restarts and snapshot installations.
    expect(lives).toBeGreaterThan(3 * SEEDS)
    expect(restores).toBeGreaterThan(0)
  })
})
