import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import { offAbort, onAbort } from '@balsa/util/internal'

export interface WaitingLimits {
  readonly signal?: AbortSignal | undefined
  /** The time limit of the wait. Default: none. */
  readonly deadlineMs?: number | undefined
}

/** Combines a deadline and any number of signals into one signal, and records what ended the wait. Call `close` afterwards. */
export class Waiting {
  readonly #clock: Clock
  /** Created on first use, because a signal and its listeners are a large part of the cost of an uncontended lock. */
  #created: AbortController | null = null
  #ended: { readonly reason: unknown } | null = null
  readonly #sources: (readonly [AbortSignal, () => void])[] = []
  readonly #timer: Timer | null
  #giveUpTimer: Timer | null = null
  /** Describes the wait in error messages. */
  what: string
  /** Called when the wait ends. Unlike a listener, it needs no signal. */
  onEnd: (() => void) | null = null

  constructor(clock: Clock, what: string, { signal, deadlineMs = Number.POSITIVE_INFINITY }: WaitingLimits) {
    this.#clock = clock
    this.what = what
    if (signal !== undefined) this.endWith(signal)
    this.#timer = Number.isFinite(deadlineMs)
      ? clock.setTimer(deadlineMs, () => this.#end(new BalsaError('DEADLINE', `${this.what}: not within ${deadlineMs} ms`)))
      : null
  }

  #end(reason: unknown): void {
    if (this.#ended !== null) return
    this.#ended = { reason }
    this.onEnd?.()
    this.#created?.abort(reason)
  }

  get isOver(): boolean {
    return this.#ended !== null
  }

  /** The options for a call that should be aborted when this wait ends. They omit the signal if nothing can end the wait. */
  get callOptions(): { readonly signal?: AbortSignal } {
    const isEndless = this.#sources.length === 0 && this.#timer === null && this.#giveUpTimer === null
    return isEndless && this.#created === null && !this.isOver ? {} : { signal: this.signal }
  }

  get signal(): AbortSignal {
    this.#created ??= new AbortController()
    if (this.#ended !== null) this.#created.abort(this.#ended.reason)
    return this.#created.signal
  }

  /** Why the wait ended: ABORTED, DEADLINE or LEASE_LOST. */
  get error(): BalsaError {
    const reason = this.#ended?.reason
    if (reason instanceof BalsaError && (reason.code === 'DEADLINE' || reason.code === 'LEASE_LOST')) return reason
    return new BalsaError('ABORTED', `${this.what}: aborted`, { cause: reason })
  }

  /** Also ends the wait when this signal aborts. */
  endWith(signal: AbortSignal): void {
    const end = (): void => this.#end(signal.reason)
    if (signal.aborted) return end()
    onAbort(signal, end)
    this.#sources.push([signal, end])
  }

  /** Ends the wait with DEADLINE after `ms`. Calling this again, for example after requeueing, does not extend the time. */
  giveUpAfter(ms: number, why: string): void {
    const giveUp = (): void => this.#end(new BalsaError('DEADLINE', why))
    if (ms <= 0) giveUp()
    else if (Number.isFinite(ms)) this.#giveUpTimer ??= this.#clock.setTimer(ms, giveUp)
  }

  /** Resolves after `delayMs`, or when the wait ends. */
  async pause(delayMs: number): Promise<void> {
    if (this.signal.aborted) return
    await new Promise<void>((resolve) => {
      const done = (): void => {
        timer.cancel()
        this.signal.removeEventListener('abort', done)
        resolve()
      }
      const timer = this.#clock.setTimer(delayMs, done)
      this.signal.addEventListener('abort', done)
    })
  }

  close(): void {
    this.#timer?.cancel()
    this.#giveUpTimer?.cancel()
    for (const [signal, end] of this.#sources) offAbort(signal, end)
  }
}

/** Resolves when `work` does, or after `limitMs` while it continues in the background. `work` must not reject. */
export function settledWithin(clock: Clock, limitMs: number, work: Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(limitMs, resolve)
    void work.then(() => {
      timer.cancel()
      resolve()
    })
  })
}
