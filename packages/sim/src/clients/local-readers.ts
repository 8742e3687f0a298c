import { BalsaError, type SeededRandom } from '@balsa/raft'
import type { Ledger } from '../invariants/ledger.js'
import type { AnyReplica, Life } from '../world/sim-member.js'
import { Violation } from '../world/violation.js'
import type { World } from '../world/world.js'

/** The tolerance for rounding in clock readings. */
const ROUNDING_MS = 0.001

/**
 * Issues reads inside every member's process. This tests leaders that are partitioned, just resumed or transferring leadership, which
 * network clients usually abandon for another member.
 */
export class LocalReaders {
  readonly #world: World
  readonly #ledger: Ledger
  readonly #random: SeededRandom
  readonly #intervalMs: number
  readonly #leases: boolean
  #running = true

  /** An `intervalMs` of Infinity disables the reads. */
  constructor(world: World, ledger: Ledger, intervalMs: number, leases: boolean) {
    this.#leases = leases
    this.#world = world
    this.#ledger = ledger
    this.#random = world.random.fork()
    this.#intervalMs = intervalMs
  }

  opened(life: Life, replica: AnyReplica): void {
    if (this.#intervalMs === Infinity || !this.#running) return
    // The member's process owns this timer, so after a pause the read runs at once, interleaved with the queued messages.
    this.#world.scheduler.after(this.#random.next() * 2 * this.#intervalMs, life, () => {
      this.#read(life, replica)
      this.opened(life, replica)
    })
  }

  stop(): void {
    this.#running = false
  }

  #read(life: Life, replica: AnyReplica): void {
    const draw = this.#random.next()
    if (draw < 0.25) this.#readStale(life, replica)
    else if (draw < 0.5 && this.#leases)
      this.#readFresh(life, replica.read({ type: 'stats' }, { consistency: 'lease', timeoutMs: 1000 }), 'lease')
    else this.#readFresh(life, replica.readIndex({ timeoutMs: 1000 }), 'index')
  }

  /** Checks that a stale read is no older than its reported age or the requested bound. */
  #readStale(life: Life, replica: AnyReplica): void {
    const world = this.#world
    const maxStaleMs = this.#random.pick([1, 20, 200, 2000])
    world.scheduler.unsettled = true
    const nowMs = life.clock.now()
    const { appliedIndex } = replica.status()
    replica.readWithAge({ type: 'stats' }, { consistency: 'stale', maxStaleMs }).then(
      ({ ageMs }) => {
        world.coverage.hit('stale read with a bound')
        const virtualMs = life.clock.virtualMs(nowMs - Math.min(ageMs, maxStaleMs)) - ROUNDING_MS
        const committed = this.#ledger.committedBy(virtualMs)
        if (appliedIndex >= committed && ageMs <= maxStaleMs) return
        const message = `member ${life.member.id} served a read at ${appliedIndex} with a reported age of ${ageMs} ms (limit ${maxStaleMs}), but ${committed} was committed by then`
        world.fail(new Violation('stale-bound', message))
      },
      (error: unknown) => world.coverage.hit(`stale read ${error instanceof BalsaError ? error.code : 'failed'}`),
    )
  }

  #readFresh(life: Life, read: Promise<unknown>, kind: 'index' | 'lease'): void {
    const committed = this.#ledger.committedIndex
    const { id } = life.member
    this.#world.scheduler.unsettled = true
    read.then(
      () => {
        this.#world.coverage.hit(kind === 'lease' ? 'local lease read' : 'local read')
        const appliedIndex = life.replica?.status().appliedIndex ?? 0
        if (!life.alive || appliedIndex >= committed) return
        const message = `member ${id} served a read at ${appliedIndex}, but ${committed} was committed when the read arrived`
        this.#world.fail(new Violation('read-freshness', message))
      },
      () => undefined,
    )
  }
}
