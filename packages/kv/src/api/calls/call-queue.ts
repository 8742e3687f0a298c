import { BalsaError, type Clock } from '@balsa/raft'
import { cannotFinish, Pace } from '@balsa/raft/internal'
import type { BytesLike, CallOptions, KeyValue } from '../store-types.js'
import { atCaller } from './at-caller.js'
import type { StoreAnswer, StoreRequest } from './backend.js'
import { Call, type CallEnvironment, type CallOwner } from './call.js'
import { CallMap } from './call-map.js'
import { type CallName, checkCall } from './call-options.js'
import type { ClientSession } from './client-session.js'
import type { Draft, Reservation } from './commands.js'
import { GetBatcher } from './get-batcher.js'
import { positive, toKey } from './selection.js'
import { SessionKeeper } from './session-keeper.js'
import type { SessionStoreOptions } from './store-options.js'
import { WriteQueue } from './write-queue.js'

const DEFAULT_SESSION_TTL_MS = 60_000
const DEFAULT_MAX_IN_FLIGHT = 1024
const DEFAULT_MAX_CALLS = 20_000
const DEFAULT_MAX_CALL_BYTES = 64 * 1024 * 1024

/** A queued read request or write, and the bytes that it counts against `maxCallBytes`. */
type Work = Read | { readonly draft: Draft; readonly bytes: number }
type Read = { readonly request: StoreRequest; readonly bytes: number }

export type Resolve = (answer: StoreAnswer) => void
export type Reject = (error: BalsaError) => void

/** Requests outside the session, which share one limit on requests in flight. */
class Lane {
  readonly waiting = new CallMap<Call, Read>()
  readonly #inFlight = new CallMap<Call, Read>()
  readonly #pace: Pace

  constructor(clock: Clock) {
    this.#pace = new Pace(clock)
  }

  get size(): number {
    return this.waiting.size + this.#inFlight.size
  }

  get calls(): Call[] {
    return [...this.waiting.keys(), ...this.#inFlight.keys()]
  }

  pump(maxInFlight: number): void {
    for (let next = this.waiting.first; next !== null && this.#inFlight.size < maxInFlight; next = this.waiting.first) {
      this.waiting.remove(next.key)
      this.#inFlight.add(next.key, next.value)
      next.key.begin(next.value.request)
    }
  }

  /** Removes the call and returns its size in bytes, or null if it is not in this lane. */
  remove(call: Call): number | null {
    return (this.#inFlight.remove(call) ?? this.waiting.remove(call))?.bytes ?? null
  }

  /** Measures a request that was sent and has been removed. Returns the waiting calls that cannot finish in time. */
  turnEnded({ deadlineMs }: Call, begunMs: number, isAnswered: boolean): readonly Call[] {
    return this.#pace.turnEnded({ begunMs, deadlineMs }, isAnswered, this.waiting)
  }
}

/** Admits a store's calls up to its limits, starts them as slots become free, and owns the session that the writes use. */
export class CallQueue {
  readonly #environment: CallEnvironment
  readonly #requireOpen: (call: CallName) => void
  readonly #owner: CallOwner
  readonly #keeper: SessionKeeper
  readonly #maxInFlight: number
  readonly #maxCalls: number
  readonly #maxCallBytes: number
  readonly #reads: Lane
  /** Lease renewals have limits of their own, so that a backlog of other calls costs no lock. */
  readonly #renewals: Lane
  readonly #gets: GetBatcher
  /** The requests of `#gets`. Its gets count against the limits, so these do not. */
  readonly #batches: Lane
  readonly #writes: WriteQueue
  readonly #lines: readonly (WriteQueue | Lane)[]
  #bytes = 0
  #onFinished = (): void => undefined

  /** `requireOpen` throws if the store no longer accepts the call. */
  constructor(environment: CallEnvironment, options: SessionStoreOptions, requireOpen: (call: CallName) => void) {
    this.#environment = environment
    this.#requireOpen = requireOpen
    this.#reads = new Lane(environment.clock)
    this.#renewals = new Lane(environment.clock)
    this.#batches = new Lane(environment.clock)
    this.#maxInFlight = positive(options.maxInFlight ?? DEFAULT_MAX_IN_FLIGHT, 'maxInFlight')
    this.#maxCalls = positive(options.maxCalls ?? DEFAULT_MAX_CALLS, 'maxCalls')
    this.#maxCallBytes = positive(options.maxCallBytes ?? DEFAULT_MAX_CALL_BYTES, 'maxCallBytes')
    this.#owner = {
      finished: (call, unanswered) => this.#finished(call, unanswered),
      blockedBy: (call) => this.#writes.blockedBy(call),
      sessionExpired: (call, session, again) => this.#sessionExpired(call, session, again),
      attemptFailed: (call) => this.#writes.attemptFailed(call),
      retryDue: (call) => this.#writes.retryDue(call),
    }
    const sessionTtlMs = positive(options.sessionTtlMs ?? DEFAULT_SESSION_TTL_MS, 'sessionTtlMs')
    this.#keeper = new SessionKeeper(this.#environment, options.random, sessionTtlMs, {
      onOpen: () => this.#pump(),
      onFailed: (error) => this.#refuseWaitingWrites(error),
    })
    this.#writes = new WriteQueue(this.#environment, this.#keeper, this.#maxInFlight)
    this.#lines = [this.#writes, this.#reads, this.#batches, this.#renewals]
    this.#gets = new GetBatcher(environment, (request, given, resolve, reject) => {
      this.#batches.waiting.add(new Call(environment, this.#owner, false, given, resolve, reject), { request, bytes: 0 })
      this.#batches.pump(this.#maxInFlight)
    })
  }

  /** Every call that is waiting or in flight. */
  get all(): Call[] {
    this.#gets.flush()
    return [...this.#renewals.calls, ...this.#reads.calls, ...this.#batches.calls, ...this.#writes.calls]
  }

  /** Validates the call and queues it. An error thrown by `prepare` rejects the call. */
  run<Result>(
    name: CallName,
    options: CallOptions,
    changes: boolean,
    prepare: (resolve: (result: Result | Promise<Result>) => void, reject: Reject) => { work: Work; answered: Resolve },
  ): Promise<Result> {
    return new Promise((resolve) => {
      this.#requireOpen(name)
      checkCall(name, options)
      const reject: Reject = (error) => resolve(atCaller(error))
      if (options.deadlineMs !== undefined) positive(options.deadlineMs, 'deadlineMs')
      if (options.signal?.aborted === true)
        throw new BalsaError('ABORTED', 'the signal was aborted before the call', { cause: options.signal.reason })
      const { work, answered } = prepare(resolve, reject)
      const lane = name === 'keepLeaseAlive' ? this.#renewals : this.#reads
      this.#admit(work.bytes, lane === this.#renewals ? lane.size : this.#size)
      this.#bytes += work.bytes
      if ('draft' in work) this.#gets.beforeWrite(work.draft)
      const call = new Call(this.#environment, this.#owner, changes, options, answered, reject)
      if ('draft' in work) this.#writes.add(call, work.draft, work.bytes)
      else lane.waiting.add(call, work)
      this.#pump()
    })
  }

  /** Queues a get without options. It needs no timer or request of its own. */
  batchedGet(key: BytesLike): Promise<KeyValue | null> {
    return new Promise((resolve) => {
      this.#requireOpen('get')
      const bytes = toKey(key)
      this.#admit(bytes.length, this.#size)
      this.#gets.add(bytes, resolve)
    })
  }

  reserveWrite(): Reservation {
    return this.#writes.reserve()
  }

  writesFinished(): Promise<void> {
    return this.#idle(() => this.#writes.size)
  }

  allFinished(): Promise<void> {
    return this.#idle(() => this.#size)
  }

  abandonSession(): void {
    this.#keeper.abandon()
  }

  closeSession(): Promise<void> {
    return this.#keeper.close()
  }

  /** Resolves when `calls()` returns 0. It first lets the callers' continuations run, because they may start new calls. */
  async #idle(calls: () => number): Promise<void> {
    for (;;) {
      await new Promise<void>((resolve) => this.#environment.clock.defer(resolve))
      if (calls() === 0) return
      await new Promise<void>((resolve) => {
        this.#onFinished = () => calls() === 0 && resolve()
      })
    }
  }

  get #size(): number {
    return this.#renewals.size + this.#reads.size + this.#gets.size + this.#writes.size
  }

  #admit(bytes: number, calls: number): void {
    const heldBytes = this.#bytes + this.#gets.bytes
    if (calls >= this.#maxCalls || heldBytes + bytes > this.#maxCallBytes) {
      throw new BalsaError('OVERLOADED', `${calls} calls with ${heldBytes} bytes are waiting already`, {
        hint: 'Await earlier calls before making more.',
      })
    }
  }

  /** Starts as many waiting calls as the limits allow. */
  #pump(hasWritten = false): void {
    this.#renewals.pump(this.#maxInFlight)
    this.#reads.pump(this.#maxInFlight)
    this.#batches.pump(this.#maxInFlight)
    this.#writes.pump(hasWritten)
  }

  #finished(call: Call, unanswered: boolean): void {
    const line = this.#remove(call)
    // An aborted call says nothing about the load. Nor does one that was retried until it timed out: it has met an outage.
    if (line !== null && call.begunMs !== null && (!unanswered || (call.hasTimedOut && call.lastError === null)))
      for (const late of line.turnEnded(call, call.begunMs, !unanswered)) late.refuse(cannotFinish(late))
    if (unanswered) this.#environment.clock.defer(() => this.#pump())
    else this.#pump(line === this.#writes)
    this.#onFinished()
  }

  /** Removes the call from its line, and returns that line. */
  #remove(call: Call): WriteQueue | Lane | null {
    for (const line of this.#lines) {
      const bytes = line.remove(call)
      if (bytes === null) continue
      this.#bytes -= bytes
      return line
    }
    return null
  }

  #sessionExpired(call: Call, session: ClientSession, again: boolean): void {
    this.#keeper.expired(session)
    if (!again) return
    this.#writes.requeue(call)
    this.#pump(true)
  }

  #refuseWaitingWrites(error: BalsaError): void {
    // The waiting writes were never sent, so report a refusal even if opening the session had an unknown outcome.
    const refusal =
      error.family === 'refused' ? error : new BalsaError('UNAVAILABLE', `no session can be opened: ${error.message}`, { cause: error })
    for (const call of this.#writes.waiting) call.refuse(refusal)
  }
}
