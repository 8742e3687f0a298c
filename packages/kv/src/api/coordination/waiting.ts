import { BalsaError, type Clock, offAbort, onAbort, type Timer } from '@balsa/raft'

export interface WaitingLimits {
  readonly signal?: AbortSignal | undefined
  /** Most ms; Infinity = no limit. */
  readonly deadlineMs?: number | undefined
}

/** Joins whatever may end a wait into one signal, and knows which it was. To be closed. */
export class Waiting {
  readonly #clock: Clock
  /** Created on first use: a signal and its listeners are a large part of the cost of a free lock. */
  #created: AbortController | null = null
  readonly #sources: (readonly [AbortSignal, () => void])[] = []
  readonly #timer: Timer | null
  #patience: Timer | null = null
  /** What is going on, for whoever is told that it took too long. */
  what: string

  constructor(clock: Clock, what: string, { signal, deadlineMs = Number.POSITIVE_INFINITY }: WaitingLimits) {
    this.#clock = clock
    this.what = what
    if (signal !== undefined) this.endWith(signal)
    this.#timer = Number.isFinite(deadlineMs)
      ? clock.setTimer(deadlineMs, () => this.#controller.abort(new BalsaError('DEADLINE', `${this.what}: not within ${deadlineMs} ms`)))
      : null
  }

  get #controller(): AbortController {
    this.#created ??= new AbortController()
    return this.#created
  }

  get isOver(): boolean {
    return this.#created?.signal.aborted === true
  }

  /** The options for a call that should end with this wait. They have no signal while nothing can end it. */
  get callOptions(): { readonly signal?: AbortSignal } {
    return this.#created === null && this.#sources.length === 0 && this.#timer === null && this.#patience === null
      ? {}
      : { signal: this.signal }
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** ABORTED, DEADLINE or LEASE_LOST (refused): why it is over. */
  get error(): BalsaError {
    const { reason } = this.signal
    if (reason instanceof BalsaError && (reason.code === 'DEADLINE' || reason.code === 'LEASE_LOST')) return reason
    return new BalsaError('ABORTED', `${this.what}: aborted`, { cause: reason })
  }

  /** From now on also when this one fires. */
  endWith(signal: AbortSignal): void {
    const end = (): void => this.#controller.abort(signal.reason)
    if (signal.aborted) return end()
    onAbort(signal, end)
    this.#sources.push([signal, end])
  }

  /** Over with DEADLINE so many ms after this was first called: a place that is lost and taken anew gives no more time. */
  giveUpAfter(ms: number, why: string): void {
    const giveUp = (): void => this.#controller.abort(new BalsaError('DEADLINE', why))
    if (ms <= 0) giveUp()
    else if (Number.isFinite(ms)) this.#patience ??= this.#clock.setTimer(ms, giveUp)
  }

  /** Resolves after so many ms, or when it is over. */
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
    this.#patience?.cancel()
    for (const [signal, end] of this.#sources) offAbort(signal, end)
  }
}

/** Resolves when the work, which never rejects, has ended, or after so many ms: then it goes on by itself. */
export function settledWithin(clock: Clock, limitMs: number, work: Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(limitMs, resolve)
    void work.then(() => {
      timer.cancel()
      resolve()
    })
  })
}
