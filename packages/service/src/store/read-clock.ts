/**
 * Makes sure that a read sees the time at which it started. The state machine hides the keys that have expired by the time of the last log
 * entry (kv/mvcc/expiry.ts). If a key of the read may have expired since, this member writes an empty command and reads again. Hiding the
 * key by a local clock instead would let it return, on another member or after a renewal that is still on its way.
 */
import type { GetQuery, KvStateMachine } from '@balsa/kv'
import { BalsaError, type Clock, retryCall } from '@balsa/raft'
import type { MemberStore, ReadOptions } from './member-store.js'

type ReadTime = NonNullable<GetQuery['time']>
type Machine = Partial<Pick<KvStateMachine, 'timeMs' | 'timeSeenAtMs'>>

/** How much faster the leader's clock may run than this member's. Too high a value costs only an occasional empty command. */
const MAX_CLOCK_RATIO = 1.25
const WRITE_TIMEOUT_MS = 5000
/** A stale read must not wait long for the cluster. */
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
  /** At the local time `sentMs`, cluster time was at most `timeMs`. From the last empty command that this member has applied. */
  #bound = { sentMs: Number.NEGATIVE_INFINITY, timeMs: 0 }
  #writing: Promise<void> | null = null

  constructor(store: Pick<MemberStore, 'execute'>, machine: Machine, clock: Clock) {
    this.#store = store
    this.#machine = machine
    this.#clock = clock
  }

  /** Calls `read` with the time for its query, and once more if the log has to catch up with that time first. */
  read<Answer>(options: ReadOptions, read: (time?: ReadTime) => Promise<Answer>): Promise<Answer> {
    const { consistency, maxStaleMs = Number.POSITIVE_INFINITY } = options
    if (consistency === 'stale' && maxStaleMs === Number.POSITIVE_INFINITY) return read()
    const nowMs = this.#clock.now()
    // The upper bound is unknown until this member has written, which a stale read should not need.
    const startMs = consistency === 'stale' ? this.#estimateAt(nowMs - maxStaleMs) : this.#boundAt(nowMs)
    return read({ startMs, onUndecided: abandonRead }).catch((error: unknown) => {
      if (error !== UNDECIDED) throw error
      return this.#readLater(nowMs, options, read)
    })
  }

  /** Cluster time runs no faster than the leader's clock, and stands still between leaders. */
  #boundAt(localMs: number): number {
    return this.#bound.timeMs + 1 + (localMs - this.#bound.sentMs) * MAX_CLOCK_RATIO
  }

  /** Estimates cluster time at `localMs`. The estimate is too low by the last entry's delivery time. */
  #estimateAt(localMs: number): number {
    const { timeMs = 0, timeSeenAtMs = localMs } = this.#machine
    return timeMs + localMs - timeSeenAtMs
  }

  async #readLater<Answer>(localMs: number, options: ReadOptions, read: (time?: ReadTime) => Promise<Answer>): Promise<Answer> {
    const isStale = options.consistency === 'stale'
    try {
      await this.#logTimeAfter(localMs, isStale ? Math.min(options.untilMs, localMs + STALE_WAIT_MS) : options.untilMs)
    } catch (cause) {
      if (!(cause instanceof BalsaError) || cause.family === 'fatal') throw cause
      const message = `cannot tell whether a key of this read has expired: ${cause.message}`
      if (isStale) throw new BalsaError('TOO_STALE', message, { cause, hint: 'Raise maxStaleMs, or read from another member.' })
      // A cluster with a full disk still serves reads, and has only this member's clock for them.
      if (cause.code === 'NO_SPACE') return read({ startMs: this.#estimateAt(localMs), onUndecided: () => undefined })
      throw cause.family === 'refused' ? cause : new BalsaError('DEADLINE', message, { cause })
    }
    return read()
  }

  /** Resolves when this member has applied a command that it sent at `localMs` or later. Waiting reads share the commands. */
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
  }
}
