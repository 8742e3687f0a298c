/** The two timers that all groups of a host share, so that an idle host wakes a few times a second, however many groups it has. */
import type { Clock, Timer } from '../ports/clock.js'
import type { Ticks } from '../replica/scheduling/driver-timers.js'

/** A tick is longer than the heartbeat interval by this factor, so a heartbeat that leaves a little after one tick is due by the next. */
const TICK_FACTOR = 1.2
const CHECK_MS = 1000
/** An idle member's files are checked in one of this many rounds. */
const IDLE_ROUNDS = 30

export class SharedTicks implements Ticks {
  readonly #clock: Clock
  readonly #periodMs: number
  readonly #phaseMs: number
  readonly #due = new Map<number, { readonly timer: Timer; readonly callbacks: Set<() => void> }>()

  /** `phase` is a random number in [0, 1). Hosts that tick together would split their votes. */
  constructor(clock: Clock, heartbeatIntervalMs: number, phase: number) {
    this.#clock = clock
    this.#periodMs = TICK_FACTOR * heartbeatIntervalMs
    this.#phaseMs = phase * this.#periodMs
  }

  tickFor(deadlineMs: number, nowMs: number): number | null {
    // A near deadline belongs to work in progress, such as the announcement of a commit.
    if (deadlineMs - nowMs < this.#periodMs / 4 || deadlineMs === Infinity) return null
    return Math.max(deadlineMs, this.#phaseMs + Math.ceil((deadlineMs - this.#phaseMs) / this.#periodMs) * this.#periodMs)
  }

  at(tickMs: number, callback: () => void): Timer {
    const tick = this.#due.getOrInsertComputed(tickMs, () => ({
      callbacks: new Set<() => void>(),
      timer: this.#clock.setTimer(tickMs - this.#clock.now(), () => {
        this.#due.delete(tickMs)
        for (const each of tick.callbacks) each()
      }),
    }))
    tick.callbacks.add(callback)
    return {
      cancel: () => {
        if (!tick.callbacks.delete(callback) || tick.callbacks.size > 0) return
        tick.timer.cancel()
        if (this.#due.get(tickMs) === tick) this.#due.delete(tickMs)
      },
    }
  }
}

interface Check {
  readonly run: () => void
  readonly isDue: () => boolean
}

/** Paces the checks of the groups' files. A member that writes is checked every second, as a lone one is. An idle one has less to lose. */
export class FileChecks {
  readonly #clock: Clock
  readonly #checks = new Set<Check>()
  #round = 0
  #members = 0
  #timer: Timer | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns one member's `nextFileCheck`. `position` changes whenever the member writes. */
  forMember(position: () => number): (check: () => void) => Timer {
    const ownRound = this.#members++ % IDLE_ROUNDS
    return (run) => {
      const before = position()
      const check = { run, isDue: () => this.#round === ownRound || position() !== before }
      this.#checks.add(check)
      this.#timer ??= this.#clock.setTimer(CHECK_MS, this.#run)
      return { cancel: () => this.#cancel(check) }
    }
  }

  #cancel(check: Check): void {
    this.#checks.delete(check)
    if (this.#checks.size > 0) return
    this.#timer?.cancel()
    this.#timer = null
  }

  readonly #run = (): void => {
    this.#timer = null
    this.#round = (this.#round + 1) % IDLE_ROUNDS
    for (const check of [...this.#checks]) if (check.isDue() && this.#checks.delete(check)) check.run()
    if (this.#checks.size > 0) this.#timer ??= this.#clock.setTimer(CHECK_MS, this.#run)
  }
}
