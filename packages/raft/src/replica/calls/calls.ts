import { type AbortSignalLike, BalsaError, offAbort, onAbort, type OptionKinds, optionsRefusal } from '@balsa/util/internal'
import type { Clock, Timer } from '../../ports/clock.js'
import type { ReadOptions } from '../reads/read-options.js'

/** Limits on how long a call waits. The first one reached ends the call. By default it waits until it completes or the replica stops. */
export interface CallOptions {
  /** Cancels the call. */
  readonly signal?: AbortSignalLike
  /** The timeout in ms. Default: none. */
  readonly timeoutMs?: number
  /** A deadline on the replica's `Clock.now()`, for several calls that share one time limit. */
  readonly untilMs?: number
}

/** Options of `Replica.propose`. */
export interface ProposeOptions extends CallOptions {
  /** Whether a member that does not lead forwards this command to the leader. Default: the replica's `forwarding` option. */
  readonly forward?: boolean
}

const OPTIONS: OptionKinds<ReadOptions & ProposeOptions> = {
  signal: 'signal',
  timeoutMs: 'number',
  untilMs: 'number',
  consistency: 'string',
  maxStaleMs: 'number',
  forward: 'boolean',
}

export type CancelReason = 'ABORTED' | 'DEADLINE'

export interface Cancellable {
  /** Called when the caller stops waiting. The call decides whether its outcome is a refusal or unknown. */
  cancel(reason: CancelReason, cause: unknown): void
}

/** Enforces one call's deadline and signal until it is released. */
export interface Guard {
  release(): void
}

/** Deadlines are rounded up to a multiple of this, so that many calls share a bucket. */
const GRANULARITY_MS = 8

/** Ends calls whose signal was aborted or whose deadline passed. A call without either costs nothing here. */
export class CallGuards {
  readonly #clock: Clock
  /** The pending guards, grouped by rounded deadline. */
  readonly #buckets = new Map<number, Bucket>()
  /** One timer for all calls, not cancelled when they end. Deadlines rarely expire, and a spurious wake-up is cheaper than many timers. */
  #timer: Timer | null = null
  #timerAtMs = Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Why the call must be refused before it starts, or null. */
  refusal(options: CallOptions): BalsaError | null {
    const unknown = optionsRefusal('options of a replica', options, OPTIONS)
    if (unknown !== null) return unknown
    if (options.signal?.aborted === true) return cancelled('ABORTED', options.signal.reason)
    const untilMs = this.#untilMs(options)
    // NaN would never expire, and would break the minimum that sets the timer for all other calls.
    if (Number.isNaN(untilMs)) return new BalsaError('INVALID', 'timeoutMs and untilMs must be numbers, not NaN')
    return untilMs !== Infinity && untilMs <= this.#clock.now() ? cancelled('DEADLINE', undefined) : null
  }

  /** Enforces the call's deadline and signal. Returns null if it has neither. */
  guard(call: Cancellable, options: CallOptions): Guard | null {
    const untilMs = this.#untilMs(options)
    if (options.signal === undefined && untilMs === Infinity) return null
    const bucketMs = untilMs === Infinity ? Infinity : Math.ceil(untilMs / GRANULARITY_MS) * GRANULARITY_MS
    const guard = new CallGuard(this, call, options.signal, bucketMs)
    if (bucketMs !== Infinity) this.#bucket(bucketMs).add(guard)
    return guard
  }

  get pending(): number {
    let count = 0
    for (const { size } of this.#buckets.values()) count += size
    return count
  }

  #untilMs({ untilMs = Infinity, timeoutMs = Infinity }: CallOptions): number {
    return timeoutMs === Infinity ? untilMs : Math.min(untilMs, this.#clock.now() + timeoutMs)
  }

  #bucket(bucketMs: number): Bucket {
    const existing = this.#buckets.get(bucketMs)
    if (existing !== undefined) return existing
    const bucket = new Bucket()
    this.#buckets.set(bucketMs, bucket)
    if (bucketMs < this.#timerAtMs) this.#arm(bucketMs)
    return bucket
  }

  #arm(atMs: number): void {
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = this.#clock.setTimer(Math.max(0, atMs - this.#clock.now()), () => this.#fired(atMs))
  }

  #fired(atMs: number): void {
    this.#timer = null
    this.#timerAtMs = Infinity
    const due = [...this.#buckets].filter(([bucketMs]) => bucketMs <= atMs)
    for (const [bucketMs] of due) this.#buckets.delete(bucketMs)
    if (this.#buckets.size > 0) this.#arm(Math.min(...this.#buckets.keys()))
    // Skip released guards, because cancelling one call may release others.
    for (const [, bucket] of due) for (const guard of bucket.all()) if (guard.bucket !== null) guard.fire('DEADLINE', undefined)
  }

  /** Cancels the timer. The tables that own the calls reject them. */
  stop(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  /** Removes a guard from its bucket. Only CallGuard calls this. */
  forget(guard: CallGuard, bucketMs: number): void {
    const { bucket } = guard
    if (bucket === null) return
    bucket.delete(guard)
    if (bucket.size === 0 && this.#buckets.get(bucketMs) === bucket) this.#buckets.delete(bucketMs)
  }
}

/** Guards with the same rounded deadline. A linked list avoids the hashing that a Set would need. */
class Bucket {
  #first: CallGuard | null = null
  #size = 0

  get size(): number {
    return this.#size
  }

  add(guard: CallGuard): void {
    guard.bucket = this
    guard.next = this.#first
    if (this.#first !== null) this.#first.previous = guard
    this.#first = guard
    this.#size += 1
  }

  delete(guard: CallGuard): void {
    const { previous, next } = guard
    if (previous === null) this.#first = next
    else previous.next = next
    if (next !== null) next.previous = previous
    guard.bucket = null
    guard.previous = null
    guard.next = null
    this.#size -= 1
  }

  /** Returns the guards in insertion order. */
  all(): CallGuard[] {
    const guards: CallGuard[] = []
    for (let guard = this.#first; guard !== null; guard = guard.next) guards.push(guard)
    return guards.reverse()
  }
}

class CallGuard implements Guard {
  readonly #guards: CallGuards
  readonly #call: Cancellable
  readonly #signal: AbortSignalLike | undefined
  readonly #bucketMs: number
  readonly #onAbort: (() => void) | null
  /** Linked-list fields, which only Bucket changes. */
  bucket: Bucket | null = null
  previous: CallGuard | null = null
  next: CallGuard | null = null

  constructor(guards: CallGuards, call: Cancellable, signal: AbortSignalLike | undefined, bucketMs: number) {
    this.#guards = guards
    this.#call = call
    this.#signal = signal
    this.#bucketMs = bucketMs
    this.#onAbort = signal === undefined ? null : () => this.fire('ABORTED', signal.reason)
    if (signal !== undefined && this.#onAbort !== null) onAbort(signal, this.#onAbort)
  }

  fire(reason: CancelReason, cause: unknown): void {
    this.release()
    this.#call.cancel(reason, cause)
  }

  release(): void {
    if (this.#signal !== undefined && this.#onAbort !== null) offAbort(this.#signal, this.#onAbort)
    this.#guards.forget(this, this.#bucketMs)
  }
}

/**
 * Whether the value is a Uint8Array, even from another realm such as a test sandbox. Any other value that a JavaScript caller passes would
 * be silently converted to the wrong bytes.
 */
export const isBytes = (value: unknown): value is Uint8Array =>
  (value as { readonly [Symbol.toStringTag]?: unknown } | null | undefined)?.[Symbol.toStringTag] === 'Uint8Array'

/** The error for a call that was cancelled before it had any effect. */
export function cancelled(reason: CancelReason, cause: unknown): BalsaError {
  const details = cause === undefined ? {} : { cause }
  return reason === 'ABORTED'
    ? new BalsaError('ABORTED', 'the call was aborted and had no effect', details)
    : new BalsaError('DEADLINE', 'the deadline passed and the call had no effect', details)
}

/** The error for a command that was cancelled after it was proposed. */
export function cancelledUnknown(reason: CancelReason, cause: unknown): BalsaError {
  const why = reason === 'ABORTED' ? 'the caller aborted' : 'the deadline passed'
  return new BalsaError('OUTCOME_UNKNOWN', `${why} while the command was being replicated: it may still be applied`, {
    hint: 'It may be applied even after a read. Retry only with a session, or if applying it twice does no harm.',
    ...(cause === undefined ? {} : { cause }),
  })
}

export const stopped = (cause?: unknown): BalsaError =>
  new BalsaError(
    'STOPPED',
    `this replica has stopped${cause instanceof BalsaError && cause.code === 'STATE_MACHINE_FAILED' ? `: ${cause.message}` : ''}`,
    {
      hint: 'Ask another member.',
      ...(cause === undefined ? {} : { cause }),
    },
  )
