import type { TableRange } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import { walkHistory } from './history.js'
import type { VersionReader } from './reader.js'
import { pastFrom, u64At, versionOf } from './table-keys.js'

const PAGE_ENTRIES = 128
/** The number of history events searched per listed page of `past`. */
const SEARCHED_EVENTS = 256
/** More keys than this take too long to sort in one step. */
const MAX_SEARCHED_KEYS = 8192
const REVISION_BYTES = 8

/** A pass through the history that collects deleted keys. */
interface Search {
  revision: number
  place: number
  readonly keys: Set<ByteString>
}

/**
 * Finds, in the order of a range, the keys that were deleted after a revision. The table `past` has them among all earlier deletions in the
 * range, and the history among all later events in the store. Either may be huge, so both are read in turn until one is exhausted.
 */
export class DeletedKeys {
  readonly #reader: VersionReader
  readonly #revision: number
  /** In reverse order, so the next key is last. */
  #found: ByteString[] = []
  #isComplete = false
  /** Null once it has found too many keys. */
  #search: Search | null

  constructor(reader: VersionReader, revision: number) {
    this.#reader = reader
    this.#revision = revision
    this.#search = { revision: revision + 1, place: 0, keys: new Set() }
  }

  /**
   * Returns a key such that no earlier key of the range was deleted after the revision, or undefined if no key of the range was. To bound
   * its work, it may return a key that was not deleted itself. Each call must pass a remainder of the previous range.
   */
  first(range: TableRange): ByteString | undefined {
    const found = this.#found
    while (found.length > 0 && !isIn(range, found.at(-1) as ByteString)) found.pop()
    if (found.length === 0 && !this.#isComplete) this.#list(range)
    return this.#found.at(-1)
  }

  #list(range: TableRange): void {
    const { from, to, reverse = false } = range
    const entries = this.#reader.tables.keys(
      'past',
      { from: from === '' ? '' : pastFrom(from), to: to === null ? null : pastFrom(to), reverse },
      PAGE_ENTRIES,
    )
    this.#isComplete = entries.length < PAGE_ENTRIES
    const isWanted = (entry: ByteString, at: number): boolean =>
      at === PAGE_ENTRIES - 1 || u64At(entry, entry.length - REVISION_BYTES) > this.#revision
    this.#found = entries
      .filter(isWanted)
      .map((entry) => versionOf(entry).key)
      .reverse()
    if (this.#search !== null && !this.#isComplete && this.#found.length < PAGE_ENTRIES / 2) this.#searchOn(this.#search, range)
  }

  #searchOn(search: Search, range: TableRange): void {
    let left = SEARCHED_EVENTS
    let isPaused = false
    walkHistory(this.#reader.tables, search.revision, search.place, (event) => {
      if (event.isDeletion && isIn(range, event.name)) search.keys.add(event.name)
      search.revision = event.revision
      search.place = event.place + 1
      isPaused = --left === 0 || this.#reader.timer.isUp()
      return !isPaused
    })
    if (search.keys.size > MAX_SEARCHED_KEYS) this.#search = null
    if (isPaused || this.#search === null) return
    this.#found = [...search.keys].filter((key) => isIn(range, key)).sort()
    if (range.reverse !== true) this.#found.reverse()
    this.#isComplete = true
  }
}

const isIn = ({ from, to }: TableRange, key: ByteString): boolean => key >= from && (to === null || key < to)
