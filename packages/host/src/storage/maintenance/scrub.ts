import { type ByteString, TABLES } from '@balsa/kv'
import type { LmdbView } from '../lmdb/lmdb-view.js'

/** A process that has just begun has more pressing things to do, and one that soon ends need not read everything. */
const FIRST_AFTER_MS = 60_000
const AGAIN_AFTER_MS: number = 24 * 3_600_000
/** A hundredth of the event loop, also where each page has to come from the disk. */
const STEP_MS = 1
const PAUSE_MS = 100

/**
 * Reads a whole data file once a day, a little at a time. Damage that nobody reads would else wait until the other copies are gone, or go
 * to new members with the file; and a damaged key shows to no read of it, which finds nothing. Every step looks at what is there by then:
 * a moment that is held for so long would make the file grow.
 */
export class Scrub {
  readonly #view: Pick<LmdbView, 'check'>
  readonly #onFailure: (error: unknown) => void
  #timer: NodeJS.Timeout | undefined

  /** Keeps no process alive. Ends with the first failure. */
  constructor(view: Pick<LmdbView, 'check'>, onFailure: (error: unknown) => void) {
    this.#view = view
    this.#onFailure = onFailure
    this.#goOn(FIRST_AFTER_MS, 0, '')
  }

  stop(): void {
    clearTimeout(this.#timer)
  }

  #goOn(afterMs: number, tableAt: number, from: ByteString): void {
    this.#timer = setTimeout(() => this.#step(tableAt, from), afterMs).unref()
  }

  #step(tableAt: number, from: ByteString): void {
    const table = TABLES[tableAt]
    if (table === undefined) return this.#goOn(AGAIN_AFTER_MS, 0, '')
    const untilMs = performance.now() + STEP_MS
    try {
      const next = this.#view.check(table, from, () => performance.now() >= untilMs)
      this.#goOn(PAUSE_MS, next === null ? tableAt + 1 : tableAt, next ?? '')
    } catch (error) {
      this.#onFailure(error)
    }
  }
}
