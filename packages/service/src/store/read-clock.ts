/**
 * Ensures that a read sees no key that expired before the read started. The state machine hides keys that expired by the time of the last
 * log entry (machine/mvcc/expiry.ts). If a requested key may have expired since, this member writes an empty command and reads again.
 * Hiding the key by the local clock instead could make it reappear, on another member or after a renewal that is still in flight.
 */
import type { GetQuery, KvStateMachine } from '@balsa/machine/internal'
import { BalsaError, type Clock } from '@balsa/raft'
import { retryCall } from '@balsa/raft/internal'
import type { MemberStore, ReadOptions } from './member-store.js'

type ReadTime = NonNullable<GetQuery['time']>
type Machine = Partial<Pick<KvStateMachine, 'timeMs' | 'timeSeenAtMs'>>

/** How much faster the leader's clock may run than this member's. Too high a value costs only an occasional empty command. */
const MAX_CLOCK_RATIO = 1.25
/** If the last entry was applied this much later than others, a get of an expiring key logs the time. A session's renewal relies on it. */
const MAX_APPLY_DELAY_MS = 500
const WRITE_TIMEOUT_MS = 5000
/** The maximum time that a stale read waits for the cluster to log the time. */
const STALE_WAIT_MS = 1000
const EMPTY_COMMAND = { type: 'txn', stamp: null, user: '', txn: { compares: [], success: [], failure: [] } } as const

/** Thrown to abandon a read before it has read any key. Callers never see it. */
const UNDECIDED = new Error('a key of the read may have expired since the last log entry')

function abandonRead(): never {
  throw UNDECIDED
}

export class ReadClock {
  readonly #store: Pick<MemberStore, 'execute'>
  readonly #machine: Machine
  readonly #clock: Clock
  /** While a full disk keeps the wall time out of the log, keys may end this much sooner than the log says. */
  readonly #wallTime: { readonly unloggedMs: number } | null
  /** At local time `sentMs`, cluster time was at most `timeMs`. Taken from the last empty command that this member applied. */
  #bound = { sentMs: Number.NEGATIVE_INFINITY, timeMs: 0 }
  /** The highest estimate of cluster time minus local time since that command. */
  #offsetMs = Number.NEGATIVE_INFINITY
  #writing: Promise<void> | null = null

  constructor(store: Pick<MemberStore, 'execute'>, machine: Machine, clock: Clock, wallTime: { readonly unloggedMs: number } | null) {
    this.#store = store
    this.#machine = machine
    this.#clock = clock
    this.#wallTime = wallTime
  }

  /**
   * Calls `read`, passing the current cluster time. If a key may have expired since the last entry, logs the time and calls `read` again.
   */
  read<Answer>(options: ReadOptions, read: (time?: ReadTime) => Promise<Answer>): Promise<Answer> {
    const { consistency, maxStaleMs = Number.POSITIVE_INFINITY } = options
    if (consistency === 'stale' && maxStaleMs === Number.POSITIVE_INFINITY) return read()
    const nowMs = this.#clock.now()
    // A stale read uses an estimate of cluster time, because `#boundAt` has no finite bound until this member has written a command.
    const startMs = (consistency === 'stale' ? this.#estimateAt(nowMs - maxStaleMs) : this.#boundAt(nowMs)) + this.#unloggedMs
    const isBehind = consistency === 'stale' ? undefined : this.#isBehind
    return read({ startMs, isBehind, onUndecided: abandonRead }).catch((error: unknown) => {
      if (error !== UNDECIDED) throw error
      return this.#readLater(nowMs, options, read)
    })
  }

  /** The time for a linearizable read that cannot wait, and therefore skips the keys that may have expired. */
  get now(): ReadTime {
    return { startMs: this.#boundAt(this.#clock.now()) + this.#unloggedMs, isBehind: this.#isBehind, onUndecided: abandonRead }
  }

  get #unloggedMs(): number {
    return this.#wallTime?.unloggedMs ?? 0
  }

  /** Returns an upper bound on cluster time at `localMs`. Cluster time follows the leader's clock, and stops between leaders. */
  #boundAt(localMs: number): number {
    return this.#bound.timeMs + 1 + (localMs - this.#bound.sentMs) * MAX_CLOCK_RATIO
  }

  /** Estimates cluster time at `localMs`. The estimate is too low by the last entry's delivery time. */
  #estimateAt(localMs: number): number {
    const { timeMs = 0, timeSeenAtMs = localMs } = this.#machine
    return timeMs + localMs - timeSeenAtMs
  }

  /** Also true once after cluster time has stopped between leaders. */
  readonly #isBehind = (): boolean => {
    const offsetMs = this.#estimateAt(0)
    this.#offsetMs = Math.max(this.#offsetMs, offsetMs)
    return offsetMs < this.#offsetMs - MAX_APPLY_DELAY_MS
  }

  async #readLater<Answer>(localMs: number, options: ReadOptions, read: (time?: ReadTime) => Promise<Answer>): Promise<Answer> {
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
    while (this.#bound.sentMs < localMs) {
      const writing = (this.#writing ??= this.#write().finally(() => (this.#writing = null)))
      await new Promise<void>((resolve, reject) => {
        const expire = (): void => reject(new BalsaError('DEADLINE', 'the leader did not log the time within the time limit of the read'))
        const timer = untilMs === Number.POSITIVE_INFINITY ? null : this.#clock.setTimer(Math.max(0, untilMs - this.#clock.now()), expire)
        void writing.then(resolve, reject).finally(() => timer?.cancel())
      })
    }
  }

  async #write(): Promise<void> {
    const clock = this.#clock
    const sentMs = clock.now()
    const untilMs = sentMs + WRITE_TIMEOUT_MS
    await retryCall(
      clock,
      { untilMs },
      (options) => this.#store.execute(EMPTY_COMMAND, options),
      ({ family }) => family === 'unknown' && clock.now() < untilMs,
    )
    this.#bound = { sentMs, timeMs: this.#machine.timeMs ?? 0 }
    this.#offsetMs = this.#estimateAt(0)
  }
}
