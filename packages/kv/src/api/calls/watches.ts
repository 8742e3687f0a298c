import { BalsaError } from '@balsa/raft'
import type { Selection, StartWatchOptions, WatchOptions } from '../store-types.js'
import type { CallEnvironment } from './call.js'
import { checkCall } from './call-options.js'
import { positive, toWatchRequest } from './selection.js'
import { WatchCall } from './watch-call.js'
import { isForLibrary, tooManyWatches } from './watch-limit.js'
import { WatchStarts, type WatchStartsEnvironment } from './watch-starts.js'

/** A watch reconnects after this long without a message. A healthy member reports progress several times in this period. */
const WATCH_SILENCE_MS = 35_000

/** The open watches of one store. */
export class StoreWatches {
  readonly #environment: CallEnvironment
  readonly #starts: WatchStarts
  readonly #open = new Set<WatchCall>()
  readonly #ofApplication = new Set<WatchCall>()

  constructor(environment: CallEnvironment & WatchStartsEnvironment) {
    this.#environment = environment
    this.#starts = new WatchStarts(environment)
  }

  /** `onSettled` is called when a member has opened the watch, and when the watch ends. */
  begin(selection: Selection, options: WatchOptions, onSettled?: (error: BalsaError | null) => void): WatchCall {
    checkCall('watch', options)
    const { clock, backend, attemptTimeoutMs } = this.#environment
    const silenceMs = Number.isFinite(attemptTimeoutMs) ? WATCH_SILENCE_MS : Number.POSITIVE_INFINITY
    const request = toWatchRequest(selection, options)
    const isLimited = backend.maxWatches !== undefined && !isForLibrary(options)
    if (isLimited && this.#ofApplication.size >= backend.maxWatches) throw tooManyWatches(backend.maxWatches)
    const call = new WatchCall({ clock, backend, silenceMs }, request, {
      progress: options.progress ?? false,
      signal: options.signal,
      onStart: () => {
        this.#starts.release(call)
        onSettled?.(null)
      },
      onEnd: (_, error) => {
        this.#open.delete(call)
        this.#ofApplication.delete(call)
        this.#starts.release(call)
        onSettled?.(error ?? new BalsaError('STOPPED', 'the store is closed'))
      },
    })
    this.#open.add(call)
    if (isLimited) this.#ofApplication.add(call)
    if (request.startRevision === 0) this.#starts.hold(call)
    call.begin()
    return call
  }

  /** Resolves once the watch's start revision is fixed. */
  async start(selection: Selection, given: StartWatchOptions): Promise<WatchCall> {
    checkCall('startWatch', given)
    const { clock, backend, defaultDeadlineMs } = this.#environment
    const { deadlineMs = defaultDeadlineMs, ...options } = given
    positive(deadlineMs, 'deadlineMs')
    const { promise: settled, resolve: settle } = Promise.withResolvers<BalsaError | null>()
    const call = this.begin(selection, options, settle)
    if ((options.fromRevision ?? 0) !== 0) settle(null)
    const timer = Number.isFinite(deadlineMs)
      ? clock.setTimer(deadlineMs, () => call.end(lateStart(deadlineMs, backend.obstacle ?? call.lastError)))
      : null
    const error = await settled
    timer?.cancel()
    if (error !== null) throw error
    return call
  }

  endAll(error: BalsaError | null): void {
    for (const call of [...this.#open]) call.end(error)
  }
}

function lateStart(deadlineMs: number, cause: BalsaError | null): BalsaError {
  const message = `the watch did not start within ${deadlineMs} ms${cause === null ? '' : `; last error: ${cause.code}: ${cause.message}`}`
  const hint = cause?.hint ?? 'Check that a majority of the members is running and reachable.'
  return new BalsaError('DEADLINE', message, { hint, ...(cause === null ? {} : { cause }) })
}
