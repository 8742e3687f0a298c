import { performance } from 'node:perf_hooks'
import timers from 'node:timers'
import { outsideContext } from '@balsa/host/internal'
import type { Clock, Timer } from '@balsa/raft'

// Captured at load time, because a test may install fake timers later.
const { clearTimeout, setImmediate, setTimeout } = timers

/** Timers longer than this, such as a session's keep-alive, are unref'd so that they do not keep a finished test's process alive. */
const LONGEST_AWAITED_MS = 3_600_000
const MAX_DELAY_MS = 0x7fff_ffff

interface Pending {
  readonly dueMs: number
  readonly callback: () => void
  timeout?: NodeJS.Timeout
}

/**
 * A clock that can skip ahead. Overdue timers then fire once, as after a pause of the process. Between skips, a `running` clock follows
 * real time and a `frozen` one stands still.
 */
export class SkippingClock implements Clock {
  readonly #isRunning: boolean
  readonly #timers = new Set<Pending>()
  #skippedMs = 0
  #deferred = 0

  constructor(mode: 'running' | 'frozen') {
    this.#isRunning = mode === 'running'
  }

  /** Resolves when the clocks have no deferred work left. */
  static async idle(...clocks: readonly SkippingClock[]): Promise<void> {
    do await new Promise((resolve) => setImmediate(resolve))
    while (clocks.some((clock) => clock.#deferred > 0))
  }

  now(): number {
    return this.#skippedMs + (this.#isRunning ? performance.now() : 0)
  }

  get skippedMs(): number {
    return this.#skippedMs
  }

  /** The time until the next timer is due, or Infinity if there is none. */
  get untilNextTimerMs(): number {
    return [...this.#timers].reduce((first, { dueMs }) => Math.min(first, dueMs), Infinity) - this.now()
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const timer = { dueMs: this.now() + delayMs, callback }
    this.#timers.add(timer)
    this.#schedule(timer)
    return { cancel: () => void this.#remove(timer) }
  }

  defer(callback: () => void): void {
    this.#deferred += 1
    const run = (): void => {
      this.#deferred -= 1
      callback()
    }
    outsideContext(() => setImmediate(run))
  }

  skip(ms: number): void {
    this.#skippedMs += ms
    for (const timer of [...this.#timers].sort((a, b) => a.dueMs - b.dueMs)) this.#schedule(timer)
  }

  #schedule(timer: Pending): void {
    const fire = (): void => {
      if (this.#remove(timer)) timer.callback()
    }
    const leftMs = timer.dueMs - this.now()
    clearTimeout(timer.timeout)
    if (leftMs <= 0) return this.defer(fire)
    if (!this.#isRunning) return
    timer.timeout = outsideContext(() => setTimeout(fire, Math.min(Math.ceil(leftMs), MAX_DELAY_MS)))
    if (leftMs > LONGEST_AWAITED_MS) timer.timeout.unref()
  }

  #remove(timer: Pending): boolean {
    clearTimeout(timer.timeout)
    return this.#timers.delete(timer)
  }
}
