/**
 * Keeps the wall time in the log, for expiring keys (machine/mvcc/key-clock.ts). A leader logs the majority's time when its epoch begins.
 * It then asks the voters once a second, and logs the time again only if their clocks have jumped.
 */
import { encodeCommand } from '@balsa/machine/internal'
import { BalsaError, type Timer } from '@balsa/raft'
import { TIME_OFFSET } from '@balsa/raft/internal'
import type { ServiceSettings } from '../service-options.js'
import { MajorityClock, type OffsetBounds, ownOffsetMs } from './majority-clock.js'

type Settings = Pick<ServiceSettings, 'replica' | 'machine' | 'clock' | 'logger'>

const FIRST_CHECK_MS = 4
const CHECK_MS = 1000
/** The periodic check leaves a smaller difference unlogged, so that clocks which drift do not make an idle store write often. */
const IDLE_TOLERANCE_MS = 1000
const WRITE_TIMEOUT_MS = 5000
/** The leader warns of clocks that differ by more. */
const MAX_SKEW_MS = 5000

export class WallTimeLog {
  readonly #settings: Settings
  readonly #majority: MajorityClock
  readonly #roles: Disposable
  #timer: Timer | null = null
  #isStopped = false
  #lastCheck: Promise<unknown> = Promise.resolve()
  #warnedTerm = 0
  #unloggedMs = 0

  constructor(settings: Settings) {
    this.#settings = settings
    this.#majority = new MajorityClock(settings.replica, settings.clock)
    this.#roles = settings.replica.on('role', () => {
      this.#unloggedMs = 0
      this.#checkIn(0)
    })
    this.#checkIn(0)
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    this.#majority[Symbol.dispose]()
    this.#roles[Symbol.dispose]()
  }

  /** How far the wall time is ahead of the log, while this leader's disk is too full to log it. */
  get unloggedMs(): number {
    return this.#unloggedMs
  }

  /**
   * Reads the voters' clocks, and logs their time unless this epoch has it to within `toleranceMs`. Resolves to whether it now has.
   * Checks run one after another, so that an older reading cannot follow a newer one into the log.
   */
  check(toleranceMs: number): Promise<boolean> {
    const check = this.#lastCheck.then(() => this.#check(toleranceMs)).catch(() => false)
    this.#lastCheck = check
    return check
  }

  /** Checks are frequent after an election, while the epoch or the peers are not ready, and then once a second. */
  #checkIn(delayMs: number): void {
    const { clock, replica, machine } = this.#settings
    const check = async (): Promise<void> => {
      if (replica.role !== 'leader') return
      if (delayMs === CHECK_MS || !machine.hasCountedDowntime(replica.term)) await this.check(IDLE_TOLERANCE_MS)
      if (this.#timer === timer) this.#checkIn(Math.min(CHECK_MS, 2 * delayMs + FIRST_CHECK_MS))
    }
    this.#timer?.cancel()
    const timer = this.#isStopped ? null : clock.setTimer(delayMs, () => void check())
    this.#timer = timer
  }

  async #check(toleranceMs: number): Promise<boolean> {
    const { replica, machine } = this.#settings
    const { term, [TIME_OFFSET]: timeOffsetMs } = replica
    if (this.#isStopped || timeOffsetMs === null || machine.epoch?.term !== term) return false
    const bounds = await this.#majority.read()
    if (bounds === null || this.#isStopped || replica.term !== term) return false
    this.#warnOfSkew(bounds)
    const loggedMs = machine.wallOffsetMs
    // Move only as far as the clocks demand. The first reading takes the upper bound, with which no key can end early.
    const offsetMs = Math.round(Math.min(bounds.maxMs - timeOffsetMs, Math.max(bounds.minMs - timeOffsetMs, loggedMs ?? Infinity)))
    const jumpMs = offsetMs - (loggedMs ?? offsetMs)
    if (!machine.hasCountedDowntime(term) || Math.abs(jumpMs) > toleranceMs) {
      const command = encodeCommand({ type: 'wallClock', term, offsetMs })
      await replica.propose(command, { forward: false, timeoutMs: WRITE_TIMEOUT_MS }).catch((error: unknown) => {
        if (error instanceof BalsaError && error.code === 'NO_SPACE') this.#unloggedMs = Math.max(0, jumpMs)
        throw error
      })
    }
    this.#unloggedMs = 0
    return machine.hasCountedDowntime(term)
  }

  #warnOfSkew({ minMs, maxMs }: OffsetBounds): void {
    const ownMs = ownOffsetMs(this.#settings.clock)
    const ownErrorMs = ownMs - Math.min(maxMs, Math.max(minMs, ownMs))
    if (Math.abs(ownErrorMs) > MAX_SKEW_MS) this.#warn(ownErrorMs, "this member's wall clock differs from the majority's and is ignored")
    else if (maxMs - minMs > MAX_SKEW_MS) this.#warn(maxMs - minMs, "the members' wall clocks disagree")
  }

  #warn(differenceMs: number, problem: string): void {
    const { replica, logger } = this.#settings
    if (this.#warnedTerm !== replica.term) logger.warn({ differenceMs: Math.round(differenceMs) }, `${problem}; check time synchronization`)
    this.#warnedTerm = replica.term
  }
}
