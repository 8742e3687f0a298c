import type { Clock, Timer } from '@balsa/raft'
import { cancel, type EventOwner, type ScheduledEvent, type Scheduler } from './scheduler.js'

/** How a member's clock relates to virtual time. */
export interface ClockShape {
  /** The clock's reading at the start. */
  readonly offsetMs: number
  /** The clock's speed relative to virtual time. */
  readonly rate: number
  /** The virtual time that one event-loop iteration takes. It grows while the member is slow. */
  turnMs: number
  /** How far the wall clock is ahead. Default 0. */
  wallErrorMs?: number
  /** Whether the replica may run an iteration before further input, as it may on Node.js. Default false. */
  readonly runsEarly?: boolean
}

const WALL_START_MS = 1_800_000_000_000

/** The Clock port of one incarnation: monotonic, with its own rate. Its timers never fire after the incarnation has ended. */
export class MemberClock implements Clock {
  readonly #scheduler: Scheduler
  readonly #owner: EventOwner
  readonly #shape: ClockShape
  readonly #startMs: number
  /** The due time of the last timer that fired. Rounding must not make `now` return an earlier time. */
  #floorMs = -Infinity

  constructor(scheduler: Scheduler, owner: EventOwner, shape: ClockShape) {
    this.#scheduler = scheduler
    this.#owner = owner
    this.#shape = shape
    this.#startMs = scheduler.nowMs
  }

  now(): number {
    const { offsetMs, rate } = this.#shape
    const reading = offsetMs + (this.#scheduler.nowMs - this.#startMs) * rate
    return reading > this.#floorMs ? reading : this.#floorMs
  }

  /** Returns the wall time. It follows virtual time, so it drifts relative to `now`. */
  wallMs(): number {
    return WALL_START_MS + this.#scheduler.nowMs + (this.#shape.wallErrorMs ?? 0)
  }

  /** The moment of virtual time at which this clock showed `readingMs`. */
  virtualMs(readingMs: number): number {
    return this.#startMs + (readingMs - this.#shape.offsetMs) / this.#shape.rate
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    if (!this.#owner.alive || delayMs === Infinity) return { cancel: () => undefined }
    const timer = new ClockTimer(this.now() + Math.max(0, delayMs), callback)
    const scheduler = this.#scheduler
    timer.event = scheduler.give(scheduler.nowMs + Math.max(0, delayMs) / this.#shape.rate, this.#owner, this.#fire, timer)
    return timer
  }

  readonly #fire = ({ dueMs, callback }: ClockTimer): void => {
    if (dueMs > this.#floorMs) this.#floorMs = dueMs
    this.#turn(callback)
  }

  defer(callback: () => void): void {
    if (!this.#owner.alive) return
    const scheduler = this.#scheduler
    scheduler.activity++
    scheduler.give(scheduler.nowMs + this.#shape.turnMs, this.#owner, this.#turn, callback)
  }

  /** Runs the callback in a microtask, and so before the next event. */
  beforeInput(callback: () => void): void {
    const [scheduler, owner] = [this.#scheduler, this.#owner]
    scheduler.activity++
    scheduler.unsettled = true
    void Promise.resolve().then(() => {
      if (!owner.alive) return
      scheduler.activity++
      if (owner.paused) scheduler.hold(owner, callback)
      else callback()
    })
  }

  readonly #turn = (callback: () => void): void => {
    const scheduler = this.#scheduler
    scheduler.quietTurn = false
    callback()
    if (!scheduler.quietTurn) scheduler.unsettled = true
  }
}

class ClockTimer implements Timer {
  readonly dueMs: number
  readonly callback: () => void
  event: ScheduledEvent | null = null

  constructor(dueMs: number, callback: () => void) {
    this.dueMs = dueMs
    this.callback = callback
  }

  cancel(): void {
    if (this.event !== null) cancel(this.event)
  }
}
