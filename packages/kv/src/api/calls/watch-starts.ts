/**
 * Makes a watch report every later write of its own store. A watch without a start revision begins wherever the member is when it opens the
 * watch, so it keeps its ticket in the store's order until the member has responded. That normally takes one round trip. If Ann
 * begins to watch `job/7` and at once puts that key, her put waits for that response, and so her watch reports it.
 *
 * A member can also refuse watches for a long time while it accepts writes, for example at its limit on watches. After MAX_HOLD_MS, one
 * linearizable read therefore fixes the start revision of all waiting watches, and the writes go on.
 */
import type { Clock, Timer } from '@balsa/raft'
import type { CallOrder } from '../order/call-order.js'
import { NO_KEYS } from '../order/footprint.js'
import type { Ticket } from '../order/ticket.js'
import type { WatchCall } from './watch-call.js'

const MAX_HOLD_MS = 250

export interface WatchStartsEnvironment {
  readonly clock: Clock
  readonly order: CallOrder
  /** Reads the store's current revision. */
  revision(signal: AbortSignal): Promise<number>
}

export class WatchStarts {
  readonly #environment: WatchStartsEnvironment
  readonly #holds = new Map<WatchCall, Ticket>()
  #timer: Timer | null = null
  #reading: AbortController | null = null

  constructor(environment: WatchStartsEnvironment) {
    this.#environment = environment
  }

  /** Holds back the writes that are called from now on, until `release`. */
  hold(watch: WatchCall): void {
    this.#holds.set(watch, this.#environment.order.enter('watch', NO_KEYS))
    this.#setTimer()
  }

  /** Call when the watch has started or ended. */
  release(watch: WatchCall): void {
    const hold = this.#holds.get(watch)
    if (hold === undefined) return
    this.#holds.delete(watch)
    if (this.#holds.size === 0) {
      this.#timer?.cancel()
      this.#timer = null
      this.#reading?.abort()
    }
    this.#environment.order.leave(hold)
  }

  #setTimer(): void {
    if (this.#holds.size === 0 || this.#reading !== null) return
    this.#timer ??= this.#environment.clock.setTimer(MAX_HOLD_MS, () => void this.#readRevision())
  }

  async #readRevision(): Promise<void> {
    this.#timer = null
    this.#reading = new AbortController()
    // Leave out the watches that begin during the read: its revision may precede writes that were acknowledged before they began.
    const watches = [...this.#holds.keys()]
    const revision = await this.#environment.revision(this.#reading.signal).catch(() => null)
    this.#reading = null
    if (revision !== null) {
      for (const watch of watches) watch.startAfter(revision)
      for (const watch of watches) this.release(watch)
    }
    this.#setTimer()
  }
}
