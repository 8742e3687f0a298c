import type { TableRange } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'
import { walkHistory } from './history.js'
import type { VersionReader } from './reader.js'
import { pastFrom, u64At, versionOf } from './table-keys.js'

const PAGE_ENTRIES = 128
/** How many history events are searched in each round. A round also lists one page of the `past` table. */
const SEARCHED_EVENTS = 256
/** The history search is abandoned above this many keys, which would take too long to sort in one step. */
const MAX_SEARCHED_KEYS = 8192
const REVISION_BYTES = 8

/** A pass through the history that collects deleted keys. */
interface Search {
  revision: number
  place: number
  readonly keys: Set<ByteString>
}

/**
 * Finds, in range order, the keys that were deleted after a revision. There are two sources: `past` lists all deletions in the range, and
 * the history lists all later events in the store. Either may be huge, so both are read alternately until one is exhausted.
 */
export class DeletedKeys {
  readonly #reader: VersionReader
  readonly #revision: number
  /** The keys found so far, in reverse order, so that the next key is last. */
  #found: ByteString[] = []
  #isComplete = false
  /** The state of the history search, or null once it has been abandoned for finding too many keys. */
  #search: Search | null

  constructor(reader: VersionReader, revision: number) {
    this.#reader = reader
    this.#revision = revision
    this.#search = { revision: revision + 1, place: 0, keys: new Set() }
  }

  /**
   * Returns the first key of the range that may have been deleted after the revision, or undefined if there is none. To bound its work, it
   * may return a false positive, but it never skips a deleted key. Each call must pass a remainder of the previous range.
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
