/**
 * Knows whether the log's wall time is up to date, and has the leader update it. It is out of date after an election, and after this
 * member's wall clock has jumped, as when its machine wakes. time-gate.ts decides which requests wait for that.
 *
 * The peer call "checkClock" asks the leader to bring the log up to date. Its request is empty, and its response is a u8 that says whether
 * the leader has done so.
 */
import { ownOffsetMs } from '../background/majority-clock.js'
import { WallTimeLog } from '../background/wall-time-log.js'
import type { ServiceSettings } from '../service-options.js'

const METHOD = 'checkClock'
/** Rounding and slewing move a wall clock by less than this between two requests. A key can end this much early or late. */
const MIN_JUMP_MS = 100
const MAX_DRIFT_MS = 1000
const CATCH_UP_MS = 5000
const RETRY_MS = 4
/** Requests wait for an attempt to log the time however long it takes, but attempts that fail are repeated only for this long. */
const RETRIES_MS = 1000

export class WallTime {
  readonly #settings: ServiceSettings
  readonly #log: WallTimeLog
  readonly #handler: Disposable
  #isStopped = false
  /** The offset of this member's wall clock minus the log's, when the log was last brought up to date. */
  #checkedGapMs: number
  /** Whether the log had no wall time yet at that point. Its first one is no jump. */
  #awaitsFirstTime: boolean
  /** The latest term in which the time could not be logged, after repeated attempts. */
  #failedTerm = 0
  #updating: Promise<void> | null = null

  /** Returns null if the member has no wall clock or runs no background duties. */
  static start(settings: ServiceSettings): WallTime | null {
    const { background, clock } = settings
    return background && clock.wallMs !== undefined ? new WallTime(settings) : null
  }

  private constructor(settings: ServiceSettings) {
    const { replica, clock } = settings
    this.#settings = settings
    this.#log = new WallTimeLog(settings)
    this.#awaitsFirstTime = settings.machine.wallOffsetMs === null
    this.#checkedGapMs = ownOffsetMs(clock) - (settings.machine.wallOffsetMs ?? 0)
    this.#handler = replica.handlePeerCalls(METHOD, async () => Uint8Array.of(Number(await this.#log.check(MIN_JUMP_MS))))
    void replica.closed.then(() => this.stop())
  }

  stop(): void {
    this.#isStopped = true
    this.#log.stop()
    this.#handler[Symbol.dispose]()
  }

  /** Whether this member has applied a reading of the wall clock in the current term. */
  get isCounted(): boolean {
    return this.#settings.machine.hasCountedDowntime(this.#settings.replica.term)
  }

  /** Whether this member's wall clock has jumped and the log's has not, or the reverse. It reads the clocks, and needs no timer. */
  get hasJumped(): boolean {
    const gapMs = this.#gapMs(ownOffsetMs(this.#settings.clock))
    return Math.abs(gapMs - this.#checkedGapMs) > MIN_JUMP_MS
  }

  #gapMs(offsetMs: number): number {
    const loggedMs = this.#settings.machine.wallOffsetMs
    if (this.#awaitsFirstTime && loggedMs !== null) {
      this.#awaitsFirstTime = false
      this.#checkedGapMs -= loggedMs
    }
    return offsetMs - (loggedMs ?? 0)
  }

  /** While a full disk keeps the wall time out of the log, keys may end this much sooner than the log says. */
  get unloggedMs(): number {
    return this.#log.unloggedMs
  }

  /** Whether the time could not be logged in the current term. */
  get hasFailed(): boolean {
    return this.#failedTerm === this.#settings.replica.term
  }

  /** The update that is in progress, if any. */
  get updating(): Promise<void> | null {
    return this.#updating
  }

  /** Starts an update, or joins the one in progress. Returns null if there is no leader, or this member is a witness and has no state. */
  update(): Promise<void> | null {
    const { replica } = this.#settings
    if (this.#isStopped || replica.leaderId === null || replica.status().configuration.witnesses.includes(replica.id)) return null
    return (this.#updating ??= this.#update())
  }

  async #update(): Promise<void> {
    const { clock, replica, machine } = this.#settings
    const { term } = replica
    const { hasJumped } = this
    const [startMs, offsetMs] = [clock.now(), ownOffsetMs(clock)]
    const isLed = (): boolean => !this.#isStopped && replica.term === term && replica.leaderId !== null
    let attempt: Promise<boolean> | null = null
    let isDone = false
    do {
      attempt ??= this.#askLeader().catch(() => false)
      const outcome = await this.#outcomeSoon(attempt)
      if (outcome === false) {
        attempt = null
        await new Promise<void>((resolve) => void clock.setTimer(RETRY_MS, resolve))
      }
      isDone = outcome === true || (!hasJumped && this.isCounted)
    } while (!isDone && isLed() && (attempt !== null || clock.now() < startMs + RETRIES_MS || machine.isCountingDowntime))
    // A member that is still replaying its log has not failed. Its requests could not have finished either.
    const hasFailed = !isDone && isLed() && machine.epoch?.term === term
    if (hasFailed) this.#failedTerm = term
    // A jump during the update needs another one. Drift must not, or a slow update would never release its requests.
    const lastOffsetMs = ownOffsetMs(clock)
    if (isDone || hasFailed) this.#checkedGapMs = this.#gapMs(Math.abs(lastOffsetMs - offsetMs) > MAX_DRIFT_MS ? offsetMs : lastOffsetMs)
    this.#updating = null
  }

  /** Resolves to null if the attempt is still running. Its success needs no timer, which a user's test may have replaced with the date. */
  #outcomeSoon(attempt: Promise<boolean>): Promise<boolean | null> {
    return new Promise((resolve) => {
      const timer = this.#settings.clock.setTimer(RETRY_MS, () => resolve(null))
      void attempt.then(resolve).finally(() => timer.cancel())
    })
  }

  /** Resolves to whether the log is up to date, and this member has applied it. */
  async #askLeader(): Promise<boolean> {
    const { replica } = this.#settings
    const { leaderId } = replica
    if (leaderId === replica.id) return this.#log.check(MIN_JUMP_MS)
    if (leaderId === null) return false
    const [isLogged] = await replica.callPeer(leaderId, METHOD, new Uint8Array(0))
    if (isLogged !== 1) return false
    await replica.readWithAge({ type: 'stats' }, { timeoutMs: CATCH_UP_MS })
    return true
  }
}
