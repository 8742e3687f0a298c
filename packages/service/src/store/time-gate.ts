/**
 * Decides whether a request may trust the time in this member's state. The state machine hides the keys that expired by the time of the
 * last log entry (machine/mvcc/expiry.ts), and that can be too early in two ways:
 *
 * - The log lacks the wall time (wall-time.ts). A read could then see a key that has ended, and a write would count its TTL from a time
 *   that is long past. Both wait.
 * - Time has passed since the last entry. A read carries an upper bound on the cluster time, and is abandoned if a requested key may have
 *   expired by then. If the bound is old, the member asks the leader for a better one. If the key may still have expired, it writes an
 *   empty command and reads again. Hiding the key by the local clock instead could make it reappear, on another member or after a renewal
 *   that is still in flight.
 */
import { type Command, type GetQuery, hasTtl, isKeyLease, type KvStateMachine } from '@balsa/machine/internal'
import { BalsaError, type Clock } from '@balsa/raft'
import { retryCall } from '@balsa/raft/internal'
import type { LeaderTime } from './leader-time.js'
import type { MemberStore, ReadOptions } from './member-store.js'
import type { WallTime } from './wall-time.js'

type ReadTime = NonNullable<GetQuery['time']>
type Read<Answer> = (time?: ReadTime) => Promise<Answer>

export interface TimeGateOptions {
  readonly clock: Clock
  readonly machine: Pick<KvStateMachine, 'timeMs' | 'timeSeenAtMs' | 'timeHasReached' | 'hasExpiringKeys'>
  readonly execute: MemberStore['execute']
  /** Resolves when this member has applied the log, as a read with these options does. */
  readonly catchUp: (options: ReadOptions) => Promise<unknown>
  readonly leaderTime: Pick<LeaderTime, 'read'>
  /** Null if the member has no wall clock or runs no background duties. */
  readonly wallTime: Pick<WallTime, 'isCounted' | 'hasJumped' | 'hasFailed' | 'unloggedMs' | 'updating' | 'update'> | null
}

/** How much faster the leader's clock may run than this member's. Too high a value costs only an occasional empty command. */
const MAX_CLOCK_RATIO = 1.25
/** If the last entry was applied this much later than others, a get of an expiring key logs the time. A session's renewal relies on it. */
const MAX_APPLY_DELAY_MS = 500
/** A younger bound is within a quarter of a second, so asking the leader would rarely save the write. */
const FRESH_BOUND_MS = 1000
const WRITE_TIMEOUT_MS = 5000
/** The maximum time that a stale read waits for the cluster to log the time. */
const STALE_WAIT_MS = 1000
const EMPTY_COMMAND = { type: 'txn', stamp: null, user: '', txn: { compares: [], success: [], failure: [] } } as const

/** Thrown to abandon a read before it has read any key. Callers never see it. */
const UNDECIDED = new Error('a key of the read may have expired since the last log entry')

function abandonRead(): never {
  throw UNDECIDED
}

export class TimeGate {
  readonly #options: TimeGateOptions
  readonly #clock: Clock
  /** At local time `sentMs`, cluster time was at most `timeMs`. Taken from the leader's response, or from an empty command. */
  #bound = { sentMs: Number.NEGATIVE_INFINITY, timeMs: 0 }
  /** When this member sent the last empty command that it has applied. */
  #loggedAfterMs = Number.NEGATIVE_INFINITY
  /** The highest estimate of cluster time minus local time since the bound was taken. */
  #offsetMs = Number.NEGATIVE_INFINITY
  #hasReplayedLog = false
  #asking: Promise<void> | null = null
  #writing: Promise<void> | null = null

  constructor(options: TimeGateOptions) {
    this.#options = options
    this.#clock = options.clock
  }

  /** Returns a promise to wait for if the request depends on a wall time that the log lacks, or else null. `command` is null for a read. */
  hold(command: Command | null): Promise<void> | null {
    const { wallTime } = this.#options
    // Nothing may delay the renewal of a lock.
    if (wallTime === null || renewsOnlyLocks(command)) return null
    // Later requests wait too, so that they stay in order.
    if (wallTime.updating !== null) return wallTime.updating
    // After a jump, this member's state does not decide: it may lack an expiring key that another member has just acknowledged.
    if (wallTime.hasJumped) return wallTime.update()
    return wallTime.isCounted || wallTime.hasFailed || !this.#dependsOnTime(command) ? null : wallTime.update()
  }

  /** Resolves when the log has the wall time, or cannot get it. The history ages by it, even if no key expires. */
  async whenCurrent(): Promise<void> {
    const { wallTime } = this.#options
    if (wallTime !== null && (wallTime.hasJumped || !(wallTime.isCounted || wallTime.hasFailed))) await wallTime.update()
  }

  /** Calls `read` with the time, and again if a key may have expired since the last entry. */
  read<Answer>(options: ReadOptions, read: Read<Answer>): Promise<Answer> {
    const held = this.#holdRead(options)
    const nowMs = this.#clock.now()
    if (held !== null && nowMs < options.untilMs) return held.then(() => this.read(options, read))
    // The deadline has passed, which the read itself reports.
    held?.catch(() => undefined)
    const { consistency, maxStaleMs = Number.POSITIVE_INFINITY } = options
    if (consistency === 'stale' && maxStaleMs === Number.POSITIVE_INFINITY) return read()
    // A stale read uses an estimate of cluster time, because a bound needs the leader.
    const time =
      consistency === 'stale'
        ? { startMs: this.#estimateAt(nowMs - maxStaleMs) + this.#unloggedMs, onUndecided: abandonRead }
        : this.#timeAt(nowMs)
    return read(time).catch((error: unknown) => {
      if (error !== UNDECIDED) throw error
      return this.#readLater(nowMs, options, read)
    })
  }

  /** The time for a linearizable read that cannot wait, and therefore skips the keys that may have expired. Null if it must not run. */
  get now(): ReadTime | null {
    const { wallTime } = this.#options
    return wallTime !== null && (!wallTime.isCounted || wallTime.hasJumped) ? null : this.#timeAt(this.#clock.now())
  }

  /** After startup the member first catches up, to see if any key has a TTL. */
  #holdRead(options: ReadOptions): Promise<unknown> | null {
    const { wallTime, catchUp } = this.#options
    if (wallTime === null) return null
    // A stale read's bound covers an election, but not a time during which this member's monotonic clock stood still.
    if (options.consistency === 'stale') return Number.isFinite(options.maxStaleMs) && wallTime.hasJumped ? this.hold(null) : null
    this.#hasReplayedLog ||= wallTime.isCounted
    return this.#hasReplayedLog ? this.hold(null) : catchUp(options).then(() => (this.#hasReplayedLog = true))
  }

  #dependsOnTime(command: Command | null): boolean {
    try {
      return setsTtl(command) || this.#options.machine.hasExpiringKeys
    } catch {
      // The tables cannot be read. Do not hold the request: the replica handles that error.
      return false
    }
  }

  #timeAt(localMs: number): ReadTime {
    return { startMs: this.#boundAt(localMs) + this.#unloggedMs, isBehind: this.#isBehind, onUndecided: abandonRead }
  }

  get #unloggedMs(): number {
    return this.#options.wallTime?.unloggedMs ?? 0
  }

  /** Returns an upper bound on cluster time at `localMs`. Cluster time follows the leader's clock, and stops between leaders. */
  #boundAt(localMs: number): number {
    return this.#bound.timeMs + 1 + Math.max(0, localMs - this.#bound.sentMs) * MAX_CLOCK_RATIO
  }

  /** Estimates cluster time at `localMs`. The estimate is too low by the last entry's delivery time. */
  #estimateAt(localMs: number): number {
    const { timeMs, timeSeenAtMs } = this.#options.machine
    return timeMs + localMs - timeSeenAtMs
  }

  /** Also true once after cluster time has stopped between leaders. */
  readonly #isBehind = (): boolean => {
    const offsetMs = this.#estimateAt(0)
    this.#offsetMs = Math.max(this.#offsetMs, offsetMs)
    return offsetMs < this.#offsetMs - MAX_APPLY_DELAY_MS
  }

  async #readLater<Answer>(localMs: number, options: ReadOptions, read: Read<Answer>): Promise<Answer> {
    if (options.consistency === 'stale' || localMs - this.#bound.sentMs <= FRESH_BOUND_MS)
      return this.#readAfterWrite(localMs, options, read)
    this.#asking ??= this.#askLeader().finally(() => (this.#asking = null))
    await this.#waitFor(this.#asking, options.untilMs)
    return read(this.#timeAt(localMs)).catch((error: unknown) => {
      if (error !== UNDECIDED) throw error
      return this.#readAfterWrite(localMs, options, read)
    })
  }

  /** After a failure the old bound stays, and the read logs the time instead. */
  async #askLeader(): Promise<void> {
    const sentMs = this.#clock.now()
    const timeMs = await this.#options.leaderTime.read().catch(() => null)
    if (timeMs === null) return
    this.#options.machine.timeHasReached(timeMs)
    this.#setBound(sentMs, timeMs)
  }

  #setBound(sentMs: number, timeMs: number): void {
    this.#bound = { sentMs, timeMs }
    this.#offsetMs = this.#estimateAt(0)
  }

  async #readAfterWrite<Answer>(localMs: number, options: ReadOptions, read: Read<Answer>): Promise<Answer> {
    const isStale = options.consistency === 'stale'
    try {
      await this.#logTimeAfter(localMs, isStale ? Math.min(options.untilMs, localMs + STALE_WAIT_MS) : options.untilMs)
    } catch (cause) {
      if (!(cause instanceof BalsaError) || cause.family === 'fatal') throw cause
      const message = `cannot tell whether a key of this read has expired: ${cause.message}`
      if (isStale) throw new BalsaError('TOO_STALE', message, { cause, hint: 'Raise maxStaleMs, or read from another member.' })
      // A full disk cannot log the time but must still serve reads, so fall back to this member's clock.
      if (cause.code === 'NO_SPACE') return read({ startMs: this.#estimateAt(localMs) + this.#unloggedMs, onUndecided: () => undefined })
      throw cause.family === 'refused' ? cause : new BalsaError('DEADLINE', message, { cause })
    }
    return read()
  }

  /** Resolves when this member has applied a command that it sent at `localMs` or later. Concurrent reads share one command. */
  async #logTimeAfter(localMs: number, untilMs: number): Promise<void> {
    while (this.#loggedAfterMs < localMs)
      await this.#waitFor((this.#writing ??= this.#write().finally(() => (this.#writing = null))), untilMs)
  }

  /** Waits for work that reads share, within the time limit of one. */
  #waitFor(work: Promise<void>, untilMs: number): Promise<void> {
    return new Promise<void>((resolve, reject) => {
      const expire = (): void => reject(new BalsaError('DEADLINE', 'the leader did not confirm the time within the time limit of the read'))
      const timer = untilMs === Number.POSITIVE_INFINITY ? null : this.#clock.setTimer(Math.max(0, untilMs - this.#clock.now()), expire)
      void work.then(resolve, reject).finally(() => timer?.cancel())
    })
  }

  async #write(): Promise<void> {
    const clock = this.#clock
    const sentMs = clock.now()
    const untilMs = sentMs + WRITE_TIMEOUT_MS
    await retryCall(
      clock,
      { untilMs },
      (options) => this.#options.execute(EMPTY_COMMAND, options),
      ({ family }) => family === 'unknown' && clock.now() < untilMs,
    )
    this.#loggedAfterMs = sentMs
    this.#setBound(sentMs, this.#options.machine.timeMs)
  }
}

function renewsOnlyLocks(command: Command | null): boolean {
  if (command?.type === 'leaseRenewals') return !command.leases.some(isKeyLease)
  return command?.type === 'leaseKeepAlive' && !isKeyLease(command.lease)
}

/** Whether the command sets a TTL. It waits even if no key has a TTL yet, so that the wall time is logged before the process exits. */
function setsTtl(command: Command | null): boolean {
  if (command?.type === 'batch') return command.writes.some(setsTtl)
  if (command?.type === 'putSeries') return true
  if (command?.type === 'increment') return command.ttlMs > 0
  if (command?.type === 'leaseGrant') return isKeyLease(command.lease)
  return command?.type === 'txn' ? hasTtl(command.txn) : command?.type === 'put' && command.ttlMs !== undefined
}
