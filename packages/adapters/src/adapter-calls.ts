/**
 * Passes an adapter's calls to its store, in call order. A call starts at once, unless the store is still opening or a call of several
 * steps is running. `store.close()` waits for the calls that have been accepted.
 *
 * An administrator calls `clear()`, which deletes `sessions/` page by page, and Ann logs in meanwhile. Her `set` waits until the last page
 * is deleted. Otherwise a later page could delete her new session.
 */
import type { CallOptions, Namespace } from '@balsa/kv'
import { type BeforeClose, beforeCloseOf } from './before-close.js'
import { Deadline } from './deadline.js'
import type { WhenOpen } from './promised-store.js'
import { timingOf } from './store-timing.js'
import { WaitingCalls } from './waiting-calls.js'

/** How long `store.close()` waits for an adapter: as long as it waits for its own calls. */
const CLOSING_MS = 3000

/** Work on the adapter's keys. Only the store calls that it makes before its first `await` are ordered before later work. */
export type Work<Result> = (keys: Namespace, options: CallOptions) => Promise<Result>

/** Returns the result of a preparation, or throws its error. Only for calls that were made after `prepare`, once they have started. */
export type Prepared<Result> = () => Result

export class AdapterCalls {
  readonly #whenOpen: WhenOpen
  readonly #deadlineMs: number | undefined
  readonly #waiting = new WaitingCalls<(options: CallOptions) => Promise<unknown>, unknown>()
  readonly #prepared = new Map<string, Prepared<unknown>>()
  readonly #delayed = new Set<() => void>()
  #beforeClose: BeforeClose | undefined
  #isHeld = false
  #accepted = 0
  /** Wakes a drain that waits for a call to end. */
  #ended: PromiseWithResolvers<void> | undefined

  /** `deadlineMs` includes the time that a call waits for its start. Without it, the store's does, once the store is open. */
  constructor(whenOpen: WhenOpen, deadlineMs?: number) {
    this.#whenOpen = whenOpen
    this.#deadlineMs = deadlineMs
  }

  run<Result>(work: Work<Result>): Promise<Result> {
    if (this.#deadlineMs === undefined) return this.#inOrder(work)
    const deadline = new Deadline(this.#deadlineMs)
    return new Promise((resolve, reject) => {
      let isLate = false
      const stopTimer = deadline.watch(() => {
        isLate = true
        reject(deadline.notSent())
      })
      const whenOpen = async (keys: Namespace): Promise<void> => {
        stopTimer()
        if (!isLate) resolve(this.#accept(keys, work, deadline))
      }
      this.#whenOpen(whenOpen).finally(stopTimer).catch(reject)
    })
  }

  /** Runs work of several steps. Later calls start when it has ended, so it must not wait for one. The store's deadline applies. */
  alone<Result>(work: (keys: Namespace) => Promise<Result>): Promise<Result> {
    return this.#inOrder(async (keys) => {
      this.#isHeld = true
      try {
        return await work(keys)
      } finally {
        this.#release()
      }
    })
  }

  /** Runs `work` alone, once for each `name`. If it fails, so do the calls that waited for it, and the next call tries again. */
  prepare<Result>(name: string, work: (keys: Namespace) => Promise<Result>): Prepared<Result> {
    const known = this.#prepared.get(name)
    if (known !== undefined) return known as Prepared<Result>
    let outcome: PromiseSettledResult<Result>
    const prepared = (): Result => {
      if (outcome.status === 'rejected') throw outcome.reason
      return outcome.value
    }
    this.#prepared.set(name, prepared)
    const fail = (reason: unknown): void => {
      outcome = { status: 'rejected', reason }
      this.#prepared.delete(name)
    }
    const preparing = this.alone(async (keys) => {
      try {
        outcome = { status: 'fulfilled', value: await work(keys) }
      } catch (error) {
        fail(error)
      }
    })
    // It rejects only if the work has not started.
    preparing.catch(fail)
    return prepared
  }

  /** Runs `work` after `delayMs`, or as soon as the store begins to close. It has no order among the other calls. */
  later(keys: Namespace, delayMs: number, work: () => Promise<void>): Promise<void> {
    const { promise: due, resolve: start } = Promise.withResolvers<void>()
    const timer = setTimeout(start, delayMs)
    this.#delayed.add(start)
    const call = due.then(() => {
      clearTimeout(timer)
      this.#delayed.delete(start)
      return work()
    })
    this.finishBeforeClose(keys, call)
    return call
  }

  #inOrder<Result>(work: Work<Result>): Promise<Result> {
    return this.#whenOpen((keys) => this.#accept(keys, work))
  }

  #accept<Result>(keys: Namespace, work: Work<Result>, deadline?: Deadline): Promise<Result> {
    // An async function would cost every call a second promise.
    const start = (options: CallOptions): Promise<Result> => {
      try {
        return work(keys, options)
      } catch (error) {
        // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- it passes on what was thrown, as an async function does.
        return Promise.reject(error)
      }
    }
    const call = this.#isHeld
      ? (this.#waiting.add(start, deadline ?? new Deadline(timingOf(keys).deadlineMs)) as Promise<Result>)
      : start(deadline?.options ?? {})
    this.finishBeforeClose(keys, call)
    return call
  }

  #release(): void {
    this.#isHeld = false
    for (const { item: start, deadline, resolve } of this.#waiting.take()) {
      resolve(start(deadline.options))
      if (this.#isHeld) return
    }
  }

  /** The store refers to an adapter only while that has work, so an application may create adapters and drop them. */
  finishBeforeClose(keys: Namespace, call: Promise<unknown>): void {
    this.#beforeClose ??= beforeCloseOf(keys)
    if (this.#accepted++ === 0) this.#beforeClose.add(this.#drain)
    call.then(this.#end, this.#end)
  }

  readonly #end = (): void => {
    if (--this.#accepted === 0) this.#beforeClose?.delete(this.#drain)
    this.#ended?.resolve()
    this.#ended = undefined
  }

  /** Also waits for the work that the accepted calls go on to start. */
  readonly #drain = async (): Promise<void> => {
    const { promise: timedOut, resolve: timeOut } = Promise.withResolvers<'late'>()
    const timer = setTimeout(() => timeOut('late'), CLOSING_MS)
    while (this.#accepted > 0) {
      for (const start of this.#delayed) start()
      this.#ended ??= Promise.withResolvers()
      if ((await Promise.race([this.#ended.promise, timedOut])) === 'late') break
    }
    clearTimeout(timer)
  }
}
