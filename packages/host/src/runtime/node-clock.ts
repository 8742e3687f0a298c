import { performance } from 'node:perf_hooks'
import { setImmediate } from 'node:timers'
import type { Clock, Timer } from '@balsa/raft'
import { BEFORE_INPUT, GUARD_STORE } from '@balsa/raft/internal'
import { outsideContext } from './async-context.js'
import { guardStore } from './context-boundary.js'
import { defer } from './deferred-work.js'

/** The longest delay that setTimeout supports. A longer one would fire at once. */
const MAX_DELAY_MS = 0x7fff_ffff

/** Fractional delays of at least this many ms are rounded up. Node.js can fire a timer 2 ms early, which would cost a second wake-up. */
const ROUND_UP_FROM_MS = 20

/** Captured when `balsa` is imported, for code that loads later. By then a test may have installed fake timers. */
export const realNextTick = process.nextTick.bind(process)

/** Uses a promise, because fake timers in a user's tests can swallow a call of `process.nextTick` or `queueMicrotask`. */
const beforeInput = (callback: () => void): void => outsideContext(() => void Promise.resolve().then(callback))

/** Monotonic time and timers of the process. Timers keep the process alive until they are cancelled, and hold no async context. */
export class NodeClock implements Clock {
  #awakeUntilMs = -Infinity
  #isAwake = false

  constructor() {
    // Not declared, so that they stay out of the public type. Configurable, so that a Proxy may bind them.
    Object.defineProperty(this, GUARD_STORE, { value: guardStore, configurable: true })
    Object.defineProperty(this, BEFORE_INPUT, { value: beforeInput, configurable: true })
  }

  now(): number {
    return performance.now()
  }

  wallMs(): number {
    return Date.now()
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    // Round up only fractional delays, which were computed from a deadline.
    const wholeMs = delayMs < ROUND_UP_FROM_MS || Number.isInteger(delayMs) ? delayMs : Math.ceil(delayMs) + 1
    const timeout = outsideContext(() => setTimeout(callback, Math.min(Math.max(0, wholeMs), MAX_DELAY_MS)))
    return { cancel: () => clearTimeout(timeout) }
  }

  defer(callback: () => void): void {
    defer(callback)
  }

  /** Calls `setImmediate`. Unlike `defer`, it does not wait behind deferred work. */
  afterIteration(callback: () => void): void {
    setImmediate(callback)
  }

  /** Runs `callback` through `process.nextTick`. */
  afterMicrotasks(callback: () => void): void {
    process.nextTick(callback)
  }

  /** Makes the event loop poll its sockets instead of sleeping. */
  stayAwake(forMs: number): void {
    this.#awakeUntilMs = performance.now() + forMs
    if (this.#isAwake) return
    this.#isAwake = true
    setImmediate(this.#poll)
  }

  readonly #poll = (): void => {
    this.#isAwake = performance.now() < this.#awakeUntilMs
    if (this.#isAwake) setImmediate(this.#poll)
  }
}
