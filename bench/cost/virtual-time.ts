/**
 * Replaces the clocks and timers of this thread, so that a run does the same work however slowly it executes. On a real clock, valgrind or
 * a busy machine would multiply each call's share of heartbeats and checkpoints.
 *
 * Time passes by a fixed amount for each event-loop iteration and each call, and skips ahead while the process has nothing to do.
 */
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers'
import timerPromises from 'node:timers/promises'

const ITERATION_MS = 0.05
/** Data on a loopback socket arrives in the next iteration. After this many without a reading of the clock, the process counts as idle. */
const QUIET_ITERATIONS = 4
/** Far below any timeout, in case the kernel delivers a packet late. */
const LONGEST_SKIP_MS = 50
/** Node's names for the requests that it runs outside of JavaScript. */
const REQUEST = /Req|ConnectWrap/

let nowMs = 0
let quietIterations = 0
/** No timer is due before this time. */
let earliestMs = Infinity

/** The part of Node's `Timeout` that Balsa uses. Pending timers form a ring, so that setting and clearing one is cheap. */
class Timer {
  static readonly ring = new Timer(() => undefined, Infinity, false)
  previous: Timer = this
  next: Timer = this
  dueMs = Infinity
  readonly #callback: () => void
  readonly #delayMs: number
  readonly #repeats: boolean

  constructor(callback: () => void, delayMs: number, repeats: boolean) {
    this.#callback = callback
    this.#delayMs = delayMs >= 1 ? Math.trunc(delayMs) : 1
    this.#repeats = repeats
  }

  refresh(): this {
    this.close()
    this.dueMs = nowMs + this.#delayMs
    earliestMs = Math.min(earliestMs, this.dueMs)
    this.previous = Timer.ring.previous
    this.next = Timer.ring
    this.previous.next = this.next.previous = this
    return this
  }

  close(): void {
    this.previous.next = this.next
    this.next.previous = this.previous
    this.previous = this.next = this
    this.dueMs = Infinity
  }

  /** Does nothing if an earlier callback has cleared or refreshed this timer. */
  fire(): void {
    if (this.dueMs > nowMs) return
    if (this.#repeats) this.refresh()
    else this.close()
    this.#callback()
  }

  ref(): this {
    return this
  }

  unref(): this {
    return this
  }
}

const timerSetter =
  (repeats: boolean) =>
  (callback: (...args: unknown[]) => void, delayMs = 1, ...args: unknown[]) =>
    new Timer(args.length === 0 ? callback : () => callback(...args), delayMs, repeats).refresh()
const setTimer = timerSetter(false)
const clearTimer = (timer?: Timer | null) => timer?.close()

function sleep(delayMs: number, value?: unknown, { signal }: { signal?: AbortSignal } = {}) {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    const abort = () => reject(new DOMException('the wait was aborted', { name: 'AbortError', cause: signal?.reason }))
    signal?.addEventListener('abort', abort, { once: true })
    setTimer(() => {
      signal?.removeEventListener('abort', abort)
      resolve(value)
    }, delayMs)
  })
}

function readClock() {
  quietIterations = 0
  return nowMs
}

/** Each timer gets an immediate of its own, so that microtasks run between them. */
function fireDueTimers() {
  const due: Timer[] = []
  earliestMs = Infinity
  for (let timer = Timer.ring.next; timer !== Timer.ring; timer = timer.next) {
    if (timer.dueMs <= nowMs) due.push(timer)
    else earliestMs = Math.min(earliestMs, timer.dueMs)
  }
  for (const timer of due.sort((a, b) => a.dueMs - b.dueMs)) setImmediate(() => timer.fire())
}

/** Accounts for the time that a call would have taken. */
export function passTime(ms: number): void {
  nowMs = readClock() + ms
}

/**
 * Must run before Balsa is loaded. The event loop never sleeps afterwards, so the process must end itself.
 * @param finishWork runs once in each iteration, and returns whether there was any work in other threads
 */
export function startVirtualTime(finishWork: () => boolean): void {
  const startMs = Date.now()
  performance.now = readClock
  Date.now = () => startMs + Math.floor(readClock())
  const replacements = { setTimeout: setTimer, setInterval: timerSetter(true), clearTimeout: clearTimer, clearInterval: clearTimer }
  Object.assign(globalThis, replacements)
  Object.assign(timers, replacements)
  Object.assign(timerPromises, { setTimeout: sleep })
  syncBuiltinESMExports()

  function iterate() {
    if (finishWork()) quietIterations = 0
    if (++quietIterations <= QUIET_ITERATIONS) nowMs += ITERATION_MS
    else if (!process.getActiveResourcesInfo().some((name) => REQUEST.test(name)))
      passTime(Math.max(0, Math.min(LONGEST_SKIP_MS, earliestMs - nowMs)))
    if (earliestMs <= nowMs) fireDueTimers()
    setImmediate(iterate)
  }
  setImmediate(iterate)
}
