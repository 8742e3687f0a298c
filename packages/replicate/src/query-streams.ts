/**
 * Streams the values of a query. A subscriber asks for the next value that differs from its last, and only when it is ready for one. So a
 * slow one gets the latest value, nothing is queued for it, and any member can serve its next request. Subscribers that wait for a change
 * of the same value share that request.
 */
import { BalsaError, type CallOptions } from '@balsa/raft'
import { type AbortSignalLike, offAbort, onAbort } from '@balsa/util/internal'
import { type Answer, digestOf, type Seen } from './queries.js'
import { settle } from './results.js'

export interface GroupAnswer extends Answer {
  /** The id of the group that has answered, on a host. A restore replaces the group, and its versions begin again. */
  readonly group?: number
}

export type LastAnswer = Seen & { readonly group: number | undefined }

export interface AnswerSource {
  answer(reading: Uint8Array, options: CallOptions): Promise<GroupAnswer>
  /** Resolves to an answer with another value than the last, or after some time to null. */
  nextAnswer(reading: Uint8Array, last: LastAnswer): Promise<GroupAnswer | null>
  /** Whether the application has closed the member or the host. */
  isClosing(): boolean
}

/** How long one request for a change lasts. A subscriber then makes another. */
export const CHANGE_WAIT_MS = 30_000

/** The subscribers that wait for one request. */
type Waiters = Set<Pick<PromiseWithResolvers<GroupAnswer | null>, 'resolve' | 'reject'>>

const aborted = (signal: AbortSignalLike): BalsaError => new BalsaError('ABORTED', 'the subscription was aborted', { cause: signal.reason })

export class QueryStreams {
  /** By group, query and last value. */
  readonly #requests = new Map<string, Waiters>()

  /** The time limit in `options` applies to the first value. Later ones wait through any outage. */
  async *subscribe(source: AnswerSource, reading: Uint8Array, options: CallOptions): AsyncGenerator<unknown, void> {
    try {
      for (let last = await source.answer(reading, options); ; last = await this.#after(last, source, reading, options.signal))
        yield settle(last.result)
    } catch (error) {
      if (!(error instanceof BalsaError && error.code === 'STOPPED' && source.isClosing())) throw error
    }
  }

  async #after(last: GroupAnswer, source: AnswerSource, reading: Uint8Array, signal: AbortSignalLike | undefined): Promise<GroupAnswer> {
    const digest = digestOf(last.result.value)
    const key = `${last.group} ${digestOf(reading)} ${digest}`
    for (;;) {
      const next = await this.#share(key, () => source.nextAnswer(reading, { digest, version: last.version, group: last.group }), signal)
      // A shared request may have begun before this subscriber got its last value, and may answer with an older one.
      if (next !== null && (next.group !== last.group || next.version >= last.version)) return next
    }
  }

  async #share(key: string, request: () => Promise<GroupAnswer | null>, signal: AbortSignalLike | undefined): Promise<GroupAnswer | null> {
    if (signal?.aborted === true) throw aborted(signal)
    const waiter = Promise.withResolvers<GroupAnswer | null>()
    const waiters = this.#requests.getOrInsertComputed(key, () => this.#begin(key, request()))
    const abort = (): void => waiter.reject(aborted(signal as AbortSignalLike))
    waiters.add(waiter)
    if (signal !== undefined) onAbort(signal, abort)
    try {
      return await waiter.promise
    } finally {
      waiters.delete(waiter)
      if (signal !== undefined) offAbort(signal, abort)
    }
  }

  #begin(key: string, request: Promise<GroupAnswer | null>): Waiters {
    const waiters: Waiters = new Set()
    const outlastingOutages = request.catch((error: unknown) => {
      if (error instanceof BalsaError && error.code === 'DEADLINE') return null
      throw error
    })
    void outlastingOutages
      .finally(() => this.#requests.delete(key))
      .then(
        (answer) => waiters.forEach(({ resolve }) => resolve(answer)),
        (error: unknown) => waiters.forEach(({ reject }) => reject(error)),
      )
    return waiters
  }
}
