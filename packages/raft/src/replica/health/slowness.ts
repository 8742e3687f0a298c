import type { Health } from '../../core/messages.js'
import type { LogIndex, MemberId } from '../../base/types.js'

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
  /** No automatic transfer starts within this time of an election or of the previous attempt. */
  readonly coolDownMs: number
}

/** The default policy. Its thresholds are far above a healthy machine's delays, so only sustained slowness triggers a transfer. */
export const DEFAULT_SLOWNESS: SlownessPolicy = { windowMs: 1000, windows: 5, slowDiskMs: 100, slowTimerMs: 50, coolDownMs: 30_000 }

/** Measures this member's disk and event loop. */
export class SlownessMeter {
  readonly #policy: SlownessPolicy
  #windowBeganMs: number
  #writes = 0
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

  writeBegan(nowMs: number): void {
    this.#inFlight.push(nowMs)
  }

  writeEnded(nowMs: number): void {
    const beganMs = this.#inFlight.shift()
    if (beganMs === undefined) return
    this.#writes++
    this.#writesMs += nowMs - beganMs
  }

  timerFired(latenessMs: number): void {
    this.#timers++
    this.#latenessMs += Math.max(0, latenessMs)
  }

  /** Evaluates the window if it has ended, and returns whether it has. A pause of any length counts as one window. */
  advance(nowMs: number): boolean {
    if (nowMs - this.#windowBeganMs < this.#policy.windowMs) return false
    const slow = this.#slowReason(nowMs)
    this.#windowBeganMs = nowMs
    this.#writes = 0
    this.#writesMs = 0
    this.#timers = 0
    this.#latenessMs = 0
    if (slow !== null) this.#count(slow)
    return true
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
    // One slow window already disqualifies this member as the target of a transfer.
    else if (this.#slowWindows > 0 && this.#health === 'healthy') this.#health = 'unknown'
  }
}

/** A possible target of a leadership transfer. */
export interface Candidate {
  readonly id: MemberId
  readonly health: Health
  readonly matchIndex: LogIndex
  readonly lastContactMs: number
  /** Whether the peer is a voter, not a witness, and in the `replicate` state. */
  readonly eligible: boolean
}

/** Decides when a slow leader transfers leadership. */
export class TransferDecider {
  readonly #policy: SlownessPolicy
  #term = -1
  #notBeforeMs = Infinity

  constructor(policy: SlownessPolicy) {
    this.#policy = policy
  }

  /** The target to transfer to now: the healthy follower with the highest match index. Null if no transfer is due or none is healthy. */
  decide(own: Health, term: number, candidates: readonly Candidate[], nowMs: number): MemberId | null {
    const { windowMs, coolDownMs } = this.#policy
    if (term !== this.#term) {
      this.#term = term
      this.#notBeforeMs = nowMs + coolDownMs
    }
    if (own !== 'slow' || nowMs < this.#notBeforeMs) return null
    let best: Candidate | null = null
    for (const candidate of candidates) {
      const fit = candidate.eligible && candidate.health === 'healthy' && nowMs - candidate.lastContactMs < windowMs
      if (fit && candidate.matchIndex > (best?.matchIndex ?? -1)) best = candidate
    }
    if (best === null) return null
    this.#notBeforeMs = nowMs + coolDownMs
    return best.id
  }
}
