/**
 * The way from an adapter to its store. Calls start in call order, at once unless the store is still opening or a call of several steps
 * runs alone. `store.close()` waits for the calls that have been accepted.
 */
import type { CallOptions, Namespace } from '@balsa/kv'
import { closeTasksOf } from '@balsa/kv/internal'
import { BalsaError } from '@balsa/raft'
import type { WhenOpen } from './promised-store.js'

/** How long `store.close()` waits for an adapter: as long as it waits for its own calls. */
const CLOSING_MS = 3000

/** Work on the adapter's keys. It has its place in the order of calls only for the store calls that it makes before its first `await`. */
export type Work<Result> = (keys: Namespace, options: CallOptions) => Promise<Result>

/** Returns the result of a preparation, or throws its error. Only for calls that were made after `prepare`, once they have started. */
export type Prepared<Result> = () => Result

export class AdapterCalls {
  readonly #whenOpen: WhenOpen
  readonly #deadlineMs: number | undefined
  readonly #accepted = new Set<Promise<unknown>>()
  readonly #waiting = new Set<() => void>()
  readonly #prepared = new Map<string, Prepared<unknown>>()
  #isHeld = false

  /** `deadlineMs` includes the time that a call waits for its start. Without it, the store's deadline applies from the start. */
  constructor(whenOpen: WhenOpen, deadlineMs?: number) {
    this.#whenOpen = whenOpen
    this.#deadlineMs = deadlineMs
  }

  run<Result>(work: Work<Result>): Promise<Result> {
    const deadlineMs = this.#deadlineMs
    if (deadlineMs === undefined) return this.#inOrder((keys) => work(keys, {}))
    return new Promise((resolve, reject) => {
      const endMs = performance.now() + deadlineMs
      let isLate = false
      const timer = setTimeout(() => {
        isLate = true
        reject(new BalsaError('DEADLINE', `the call did not reach the store within ${deadlineMs} ms`))
      }, deadlineMs)
      const start = async (keys: Namespace): Promise<void> => {
        clearTimeout(timer)
        if (!isLate) resolve(await work(keys, { deadlineMs: Math.max(1, Math.ceil(endMs - performance.now())) }))
      }
      this.#inOrder(start)
        .finally(() => clearTimeout(timer))
        .catch(reject)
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
    const preparing = this.alone(async (keys) => {
      outcome = (await Promise.allSettled([work(keys)]))[0]
      if (outcome.status === 'rejected') this.#prepared.delete(name)
    })
    // It rejects only if the store has failed to open, which the calls report themselves.
    preparing.catch(() => undefined)
    return prepared
  }

  #inOrder<Result>(work: (keys: Namespace) => Promise<Result>): Promise<Result> {
    return this.#whenOpen((keys) => {
      const start = async (): Promise<Result> => work(keys)
      const call = this.#isHeld ? new Promise<Result>((resolve) => void this.#waiting.add(() => resolve(start()))) : start()
      this.#finishBeforeClose(keys, call)
      return call
    })
  }

  #release(): void {
    this.#isHeld = false
    for (const start of this.#waiting) {
      this.#waiting.delete(start)
      start()
      if (this.#isHeld) return
    }
  }

  /** The store refers to an adapter only while that has work, so an application may create adapters and drop them. */
  #finishBeforeClose(keys: Namespace, call: Promise<unknown>): void {
    const tasks = closeTasksOf(keys)?.add(this.#drain)
    const end = (): void => {
      this.#accepted.delete(call)
      if (this.#accepted.size === 0) tasks?.delete(this.#drain)
    }
    this.#accepted.add(call)
    call.then(end, end)
  }

  readonly #drain = (): Promise<void> =>
    new Promise((resolve) => {
      const timer = setTimeout(resolve, CLOSING_MS)
      void Promise.allSettled(this.#accepted).then(() => {
        clearTimeout(timer)
        resolve()
      })
    })
}
