/**
 * Tracks the session writes that this member has proposed and not yet applied. A client's retry waits for the first proposal instead of
 * adding a log entry. The session table would discard the duplicate too, but only after every member had written it to disk.
 */
import { bytesEqual, type WriteStamp } from '@balsa/machine/internal'
import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import { invariant, NumberMap } from '@balsa/util/internal'

/** The minimum interval between scans for expired callers. A deadline may fire this much late. */
const SCAN_INTERVAL_MS = 50

interface Caller<Result> {
  readonly untilMs: number
  readonly resolve: (result: Result) => void
  readonly reject: (error: unknown) => void
}

interface PendingWrite<Result> {
  readonly command: Uint8Array
  callers: Caller<Result>[]
}

export class PendingWrites<Result> {
  readonly #clock: Clock
  /** The pending writes, by session id and then by sequence number. */
  readonly #sessions = new NumberMap<NumberMap<PendingWrite<Result>>>()
  /** The last session's table that became empty. A caller with one write at a time would otherwise need a new table for each. */
  #spare: NumberMap<PendingWrite<Result>> | null = null
  #timer: Timer | null = null
  #timerAtMs = Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  has(stamp: WriteStamp | null, command: Uint8Array): boolean {
    const pending = stamp === null ? undefined : this.#sessions.get(stamp.session)?.get(stamp.sequence)
    return pending !== undefined && bytesEqual(pending.command, command)
  }

  /**
   * Calls `propose`, or joins the pending proposal of the same write. The proposal itself gets no deadline, so that it is still pending
   * when its caller times out and retries.
   */
  run(stamp: WriteStamp, command: Uint8Array, untilMs: number, propose: (untilMs: number) => Promise<Result>): Promise<Result> {
    const pending = this.#sessions.get(stamp.session)?.get(stamp.sequence)
    // Join a pending proposal only if its command is identical, byte for byte. The command includes the user's name, so one user never
    // receives the result of another user's write.
    if (untilMs <= this.#clock.now() || (pending !== undefined && !bytesEqual(pending.command, command))) return propose(untilMs)
    if (pending === undefined && untilMs === Infinity) return this.#track(stamp, { command, callers: [] }, propose(Infinity))
    return new Promise((resolve, reject) => {
      const caller = { untilMs, resolve, reject }
      if (pending === undefined) void this.#track(stamp, { command, callers: [caller] }, propose(Infinity))
      else pending.callers.push(caller)
      this.#wakeAt(untilMs)
    })
  }

  #track(stamp: WriteStamp, write: PendingWrite<Result>, outcome: Promise<Result>): Promise<Result> {
    const writes = this.#sessions.get(stamp.session) ?? this.#spare ?? new NumberMap()
    if (writes === this.#spare) this.#spare = null
    invariant(writes.get(stamp.sequence) === undefined, 'a pending write is joined, not replaced', { sequence: stamp.sequence })
    if (writes.size === 0) this.#sessions.set(stamp.session, writes)
    writes.set(stamp.sequence, write)
    outcome.then(
      (result) => {
        this.#remove(stamp)
        for (const { resolve } of write.callers) resolve(result)
      },
      (error: unknown) => {
        this.#remove(stamp)
        for (const { reject } of write.callers) reject(error)
      },
    )
    return outcome
  }

  #remove({ session, sequence }: WriteStamp): void {
    const writes = this.#sessions.get(session)
    writes?.delete(sequence)
    if (writes?.size !== 0) return
    this.#sessions.delete(session)
    this.#spare = writes
    if (this.#sessions.size > 0) return
    this.#timer?.cancel()
    this.#timerAtMs = Infinity
  }

  #wakeAt(atMs: number): void {
    if (atMs >= this.#timerAtMs) return
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = this.#clock.setTimer(atMs - this.#clock.now(), () => this.#expire())
  }

  #expire(): void {
    const nowMs = this.#clock.now()
    const error = new BalsaError('OUTCOME_UNKNOWN', 'the write timed out after it was proposed; it may still be applied')
    let nextMs = Infinity
    for (const write of this.#sessions.values().flatMap((writes) => writes.values())) {
      for (const { untilMs, reject } of write.callers) {
        if (untilMs <= nowMs) reject(error)
        else nextMs = Math.min(nextMs, untilMs)
      }
      write.callers = write.callers.filter(({ untilMs }) => untilMs > nowMs)
    }
    this.#timerAtMs = Infinity
    this.#wakeAt(Math.max(nextMs, nowMs + SCAN_INTERVAL_MS))
  }
}
