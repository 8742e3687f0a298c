import { DEFAULT_COOL_DOWN_MS } from '../../core/handover-backoff.js'
import type { Health } from '../../core/messages.js'

/** When a member counts as slow, and when a slow leader transfers leadership. Times in ms. */
export interface SlownessPolicy {
  /** The length of a measurement window. */
  readonly windowMs: number
  /** This many consecutive slow windows make a member slow, and as many good ones make it healthy. */
  readonly windows: number
  /** A window is slow if log writes took at least this long on average. A pending write counts with its duration so far. */
  readonly slowDiskMs: number
  /** A window is slow if timers fired at least this late on average. */
  readonly slowTimerMs: number
  /** A slow or unfit leader stays for this time after its election, and after a failed attempt to hand over to the same member. */
  readonly coolDownMs: number
}

/** The default policy. Its thresholds are far above a healthy machine's delays, so only sustained slowness triggers a transfer. */
export const DEFAULT_SLOWNESS: SlownessPolicy = {
  windowMs: 1000,
  windows: 5,
  slowDiskMs: 100,
  slowTimerMs: 50,
  coolDownMs: DEFAULT_COOL_DOWN_MS,
}

/** Measures this member's disk and event loop. */
export class SpeedMeter {
  readonly #policy: SlownessPolicy
  #windowBeganMs: number
  #writes = 0
  #completedWrites = 0
  #writesMs = 0
  #timers = 0
  #latenessMs = 0
  /** The start times of the writes in flight, which complete in order. */
  readonly #inFlight: number[] = []
  #slowWindows = 0
  #goodWindows = 0
  #health: Health = 'unknown'
  #reason = ''

  constructor(policy: SlownessPolicy, nowMs: number) {
    this.#policy = policy
    this.#windowBeganMs = nowMs
  }

  get health(): Health {
    return this.#health
  }

  /** Why the newest slow window was slow. */
  get reason(): string {
    return this.#reason
  }

  /** The number of the oldest log write in flight, or null. */
  get pendingWrite(): number | null {
    return this.#inFlight.length > 0 ? this.#completedWrites : null
  }

  /** Called when a log write starts. */
  writeBegan(nowMs: number): void {
    this.#inFlight.push(nowMs)
  }

  writeEnded(nowMs: number): void {
    const beganMs = this.#inFlight.shift()
    if (beganMs === undefined) return
    this.#writes++
    this.#completedWrites++
    this.#writesMs += nowMs - beganMs
  }

  timerFired(latenessMs: number): void {
    this.#timers++
    this.#latenessMs += Math.max(0, latenessMs)
  }

  /** Evaluates the window if it has ended. A pause of any length counts as one window. */
  advance(nowMs: number): void {
    if (nowMs - this.#windowBeganMs < this.#policy.windowMs) return
    const slow = this.#slowReason(nowMs)
    this.#windowBeganMs = nowMs
    this.#writes = 0
    this.#writesMs = 0
    this.#timers = 0
    this.#latenessMs = 0
    if (slow !== null) this.#count(slow)
  }

  /** Returns why the window was slow, false if it was not, or null if nothing was measured. */
  #slowReason(nowMs: number): string | false | null {
    const { slowDiskMs, slowTimerMs } = this.#policy
    let writes = this.#writes
    let writesMs = this.#writesMs
    const oldest = this.#inFlight[0]
    if (oldest !== undefined && nowMs - oldest >= slowDiskMs) {
      writes++
      writesMs += nowMs - oldest
    }
    if (writes + this.#timers === 0) return null
    const diskMs = writes === 0 ? 0 : writesMs / writes
    if (diskMs >= slowDiskMs) return `writes to the log take ${Math.round(diskMs)} ms`
    const timerMs = this.#timers === 0 ? 0 : this.#latenessMs / this.#timers
    return timerMs >= slowTimerMs ? `the event loop is ${Math.round(timerMs)} ms late` : false
  }

  #count(slow: string | false): void {
    const { windows } = this.#policy
    this.#slowWindows = slow === false ? 0 : this.#slowWindows + 1
    this.#goodWindows = slow === false ? this.#goodWindows + 1 : 0
    if (slow !== false) this.#reason = slow
    if (this.#slowWindows >= windows) this.#health = 'slow'
    else if (this.#goodWindows >= windows) this.#health = 'healthy'
    // One slow window already disqualifies this member as the successor of a slow leader.
    else if (this.#slowWindows > 0 && this.#health === 'healthy') this.#health = 'unknown'
  }
}
