import { invariant } from '@balsa/util/internal'
import type { PersistEffect } from '../../core/effects.js'
import type { LogIndex } from '../../base/types.js'
import { asIndex } from '../../base/types.js'

/**
 * Tracks the last index up to which the log on disk matches the log in memory. Writes complete in order. A write that replaces entries
 * lowers the index as soon as it starts.
 */
export class DurableEnd {
  #index: number
  readonly #report: (index: LogIndex) => void
  /** The first and last index of each write in flight. */
  readonly #pending: { readonly first: number; readonly last: number }[] = []

  constructor(index: LogIndex, report: (index: LogIndex) => void) {
    this.#index = index
    this.#report = report
    report(index)
  }

  get index(): number {
    return this.#index
  }

  begun({ entries, installSnapshot }: PersistEffect): void {
    const start = installSnapshot?.index ?? 0
    const first = installSnapshot === null ? (entries[0]?.index ?? null) : 0
    const last = entries.at(-1)?.index ?? start
    this.#pending.push(first === null ? { first: Number.POSITIVE_INFINITY, last: 0 } : { first, last })
    if (first !== null) this.#move(Math.min(this.#index, Math.max(0, first - 1)))
  }

  /** Called when the oldest write in flight is durable. */
  ended(): void {
    const done = this.#pending.shift()
    invariant(done !== undefined, 'only a write that has begun can end')
    if (done.last === 0) return
    let index = done.last
    for (const { first } of this.#pending) index = Math.min(index, Math.max(0, first - 1))
    this.#move(index)
  }

  #move(index: number): void {
    if (index === this.#index) return
    this.#index = index
    this.#report(asIndex(index))
  }
}
