import { deliveredBytes, type StoreEvent, type WatchedEvents, type WatchRequest } from '@balsa/machine/internal'
import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import { offAbort, onAbort } from '@balsa/util/internal'
import { KeyValue, type WatchEvent } from '../store-types.js'
import { atCaller } from './at-caller.js'
import type { StoreBackend, WatchAttempt } from './backend.js'

export interface WatchEnvironment {
  readonly clock: Clock
  readonly backend: StoreBackend
  /** A watch reconnects after this long without a message. Infinity disables it. */
  readonly silenceMs: number
}

export interface WatchCallOptions {
  readonly progress: boolean
  readonly signal: AbortSignal | undefined
  /** Called when a member has first responded to a watch without a start revision. */
  readonly onStart?: () => void
  readonly onEnd: (call: WatchCall, error: BalsaError | null) => void
}

/** The flow-control window: bytes of events in transit or queued. */
const WINDOW_BYTES = 256 * 1024

interface Queued {
  readonly event: StoreEvent | null
  /** The event's revision, or the progress revision if `event` is null. */
  readonly revision: number
  readonly more: boolean
  readonly bytes: number
}

interface Waiter {
  readonly resolve: (result: IteratorResult<WatchEvent, undefined>) => void
  readonly reject: (error: BalsaError) => void
}

/**
 * A watch that survives reconnections. Each attempt resumes after the last complete revision, so no event is lost or repeated. If only some
 * events of a revision arrived, they are skipped when the member resends that revision: events within a revision have a fixed order.
 */
export class WatchCall implements AsyncIterator<WatchEvent, undefined> {
  readonly #environment: WatchEnvironment
  readonly #request: WatchRequest
  readonly #options: WatchCallOptions
  readonly #onAbort = (): void => this.end(new BalsaError('ABORTED', 'the watch was aborted', { cause: this.#options.signal?.reason }))
  readonly #waiters: Waiter[] = []
  #queue: Queued[] = []
  #attempt: WatchAttempt | null = null
  #attemptNumber = 0
  #timer: Timer | null = null
  #silence: Timer | null = null
  /** The next revision to deliver; 0 to start at the store's next revision. */
  #nextRevision: number
  /** The first revision to report, if `startAfter` fixed it before a member responded; otherwise 0. */
  #fixedStart = 0
  /** How many events of `#nextRevision` have been delivered. */
  #seen = 0
  /** How many events of `#nextRevision` the current attempt has received. */
  #skipped = 0
  #queuedBytes = 0
  /** Bytes that the member may still send. */
  #window = 0
  #error: BalsaError | null = null
  #ended = false
  #lastError: BalsaError | null = null

  constructor(environment: WatchEnvironment, request: WatchRequest, options: WatchCallOptions) {
    this.#environment = environment
    this.#request = request
    this.#options = options
    this.#nextRevision = request.startRevision
    if (options.signal !== undefined) onAbort(options.signal, this.#onAbort)
  }

  begin(): void {
    if (this.#options.signal?.aborted === true) this.#onAbort()
    else this.#try()
  }

  /** Fixes where a watch without a start revision begins. Has no effect once a member has responded. */
  startAfter(revision: number): void {
    this.#fixedStart = revision + 1
  }

  /** Why the last failed attempt failed. */
  get lastError(): BalsaError | null {
    return this.#lastError
  }

  /** Whether `next` would return an event without waiting. */
  get hasQueued(): boolean {
    return this.#queue.length > 0
  }

  /** Asks the member for a `progress` event. etcd ignores it, and a request can be lost. */
  requestProgress(): void {
    this.#attempt?.credit(0)
  }

  next(): Promise<IteratorResult<WatchEvent, undefined>> {
    const queued = this.#queue.shift()
    if (queued !== undefined) {
      this.#queuedBytes -= queued.bytes
      this.#giveCredit()
      return Promise.resolve({ done: false, value: shown(queued) })
    }
    if (this.#error !== null) {
      const error = this.#error
      this.#error = null
      return atCaller(error)
    }
    if (this.#ended) return Promise.resolve({ done: true, value: undefined })
    return new Promise((resolve) => this.#waiters.push({ resolve, reject: (error) => resolve(atCaller(error)) }))
  }

  return(): Promise<IteratorResult<WatchEvent, undefined>> {
    this.end(null)
    return Promise.resolve({ done: true, value: undefined })
  }

  /** Ends the watch and drops queued events. The pending or next call of `next` rejects with `error`, unless it is null. */
  end(error: BalsaError | null): void {
    if (this.#ended) return
    this.#ended = true
    this.#stopAttempt()
    this.#timer?.cancel()
    const { signal } = this.#options
    if (signal !== undefined) offAbort(signal, this.#onAbort)
    this.#queue = []
    const [first, ...others] = this.#waiters.splice(0)
    if (error !== null && first !== undefined) first.reject(error)
    else {
      this.#error = error
      first?.resolve({ done: true, value: undefined })
    }
    for (const waiter of others) waiter.resolve({ done: true, value: undefined })
    this.#options.onEnd(this, error)
  }

  #stopAttempt(): void {
    this.#attempt?.cancel()
    this.#attempt = null
    this.#attemptNumber += 1
    this.#silence?.cancel()
  }

  #try(): void {
    if (this.#ended) return
    this.#stopAttempt()
    const number = this.#attemptNumber
    this.#skipped = 0
    this.#window = Math.max(0, WINDOW_BYTES - this.#queuedBytes)
    const request = { ...this.#request, startRevision: this.#nextRevision }
    this.#attempt = this.#environment.backend.watch(request, this.#window, {
      onEvents: (watched) => {
        if (number !== this.#attemptNumber) return
        if (this.#nextRevision === 0) this.#started(watched)
        else this.#received(watched)
      },
      onError: (error, retryAfterMs) => {
        if (number === this.#attemptNumber) this.#failed(error, retryAfterMs)
      },
    })
    this.#listen()
  }

  #listen(): void {
    const { clock, silenceMs } = this.#environment
    this.#silence?.cancel()
    if (Number.isFinite(silenceMs)) this.#silence = clock.setTimer(silenceMs, () => this.#reconnectAfterSilence())
  }

  /** Reconnects after a silence. A client that only watches has no other way to notice that its member is gone. */
  #reconnectAfterSilence(): void {
    const delayMs = this.#attempt?.silent() ?? 0
    this.#stopAttempt()
    this.#timer = this.#environment.clock.setTimer(delayMs, () => this.#try())
  }

  #failed(error: BalsaError, retryAfterMs: number | null): void {
    this.#lastError = error
    this.#attempt = null
    this.#stopAttempt()
    if (retryAfterMs === null) return this.end(error)
    this.#timer = this.#environment.clock.setTimer(retryAfterMs, () => this.#try())
  }

  /** Handles the first response. The member may have begun after a fixed start, so the watch then asks again from there. */
  #started(watched: WatchedEvents): void {
    this.#nextRevision = this.#fixedStart
    if (this.#fixedStart === 0) this.#received(watched)
    else this.#try()
    this.#options.onStart?.()
  }

  #received({ position, more, events }: WatchedEvents): void {
    this.#listen()
    events.forEach((event, at) => {
      const bytes = deliveredBytes(event)
      this.#window -= bytes
      const next = events[at + 1]
      const continues = next === undefined ? more : next.revision === event.revision
      if (this.#isNew(event)) this.#push({ event, revision: event.revision, more: continues, bytes })
      if (!continues) this.#passed(event.revision)
    })
    if (!more) this.#passed(position)
    const isBetweenRevisions = this.#seen === 0
    if (events.length === 0 && isBetweenRevisions && this.#options.progress)
      this.#push({ event: null, revision: position, more: false, bytes: 0 })
    this.#giveCredit()
  }

  #isNew({ revision }: StoreEvent): boolean {
    if (revision < this.#nextRevision) return false
    if (revision > this.#nextRevision) {
      this.#nextRevision = revision
      this.#seen = 0
      this.#skipped = 0
    }
    this.#skipped += 1
    if (this.#skipped <= this.#seen) return false
    this.#seen = this.#skipped
    return true
  }

  /** Records that all events up to this revision have arrived. */
  #passed(revision: number): void {
    if (revision < this.#nextRevision) return
    this.#nextRevision = revision + 1
    this.#seen = 0
    this.#skipped = 0
  }

  #push(queued: Queued): void {
    const waiter = this.#waiters.shift()
    if (waiter !== undefined) return waiter.resolve({ done: false, value: shown(queued) })
    // Of consecutive progress events, only the last is kept.
    if (queued.event === null && this.#queue.at(-1)?.event === null) this.#queue.pop()
    this.#queue.push(queued)
    this.#queuedBytes += queued.bytes
  }

  #giveCredit(): void {
    const lack = WINDOW_BYTES - this.#queuedBytes - this.#window
    if (this.#attempt === null || lack < WINDOW_BYTES / 2) return
    this.#window += lack
    this.#attempt.credit(lack)
  }
}

/** Converts a queued event to a WatchEvent. Copies the bytes, which may be views into a frame or belong to the store. */
function shown({ event, revision, more }: Queued): WatchEvent {
  if (event === null) return { type: 'progress', revision }
  const key = event.key.slice()
  const { record, previous } = event
  const before = previous === null ? null : new KeyValue(key, previous.value.slice(), previous, revision)
  if (record === null) return { type: 'delete', key, previous: before, revision, more }
  return { type: 'put', key, entry: new KeyValue(key, record.value.slice(), record, revision), previous: before, revision, more }
}
