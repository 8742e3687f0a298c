import { behindPrefix, type ByteString, type CountedKeys, Page, type Table, type TableRange } from '@balsa/kv'
import type { BalsaError } from '@balsa/raft'
import { checkedValue } from './checksum.js'
import type { EngineTable, RangeOptions, ReadBuffer, ReadOptions, Transaction } from './engine.js'
import { copyOf } from '../copy-of.js'
import { damageIn } from './lmdb-errors.js'
import { type KeySpace, MARKER_END, placesOf, rootSpace, spaceBehind, TAG_BYTES, WHOLE_KEY_BYTES } from './long-keys.js'

type Visit = (key: ByteString, value: Uint8Array) => boolean

/** What a view needs of its file. */
interface ViewedFile {
  readonly path: string
  isUntouched(table: Table): boolean
  tableOf(table: Table): EngineTable
  databaseOf(space: KeySpace): EngineTable
  readonly longKeys: EngineTable
  readonly changeBuffer: EngineTable
  readonly staged: EngineTable
  readFailure(cause: unknown): BalsaError
}

/** How one reads the tables, without what the change buffer has for them: through the present state, or through one moment. */
export class LmdbView {
  readonly #file: ViewedFile
  readonly #transaction: Transaction | null
  readonly #options: ReadOptions | undefined

  constructor(file: ViewedFile, transaction: Transaction | null) {
    this.#file = file
    this.#transaction = transaction
    this.#options = transaction === null ? undefined : { transaction }
  }

  /** Only good until the next read of any file: the library has one buffer for all. */
  peek(table: Table, key: ByteString): Uint8Array | undefined {
    if (this.#file.isUntouched(table)) return undefined
    try {
      if (key.length <= WHOLE_KEY_BYTES) return this.#read(table, key, this.#file.tableOf(table), key)
      const { space, key: place } = placesOf(table, key).end
      return this.#read(table, key, this.#file.databaseOf(space), place)
    } catch (error) {
      throw this.#file.readFailure(error)
    }
  }

  /** About that of its value, which is copied for this, but not checked; undefined = there is no such key. */
  lengthOf(table: Table, key: ByteString): number | undefined {
    if (key.length > WHOLE_KEY_BYTES || this.#file.isUntouched(table)) return this.peek(table, key)?.length
    try {
      return this.#file.tableOf(table).getBinaryFast(key, this.#options)?.length
    } catch (error) {
      throw this.#file.readFailure(error)
    }
  }

  /** A record of the change buffer, only good until the next read. */
  bufferRecord(name: string): Uint8Array | undefined {
    return this.#file.changeBuffer.getBinaryFast(name, this.#options)
  }

  /** What a read throws. */
  failure(cause: unknown): BalsaError {
    return this.#file.readFailure(cause)
  }

  /** `place`: the key as that database knows it. */
  #read(table: Table, key: ByteString, database: EngineTable, place: ByteString): Uint8Array | undefined {
    const stored = database.getBinaryFast(place, this.#options)
    return stored === undefined ? undefined : this.#checked(table, key, stored)
  }

  #checked(table: Table, key: ByteString, stored: Uint8Array): Uint8Array {
    const value = checkedValue(key, stored)
    // Without the key: this goes into logs, and to clients that may not read it.
    if (value === null) throw damageIn(this.#file.path, `an entry of the table "${table}" does not match its checksum`)
    return value
  }

  /** Fills an empty page as TableReader.page does; without `withValues` all values are empty. */
  fill(page: Page, table: Table, { from, to, reverse = false }: TableRange, withValues: boolean): Page {
    if ((to !== null && from >= to) || this.#file.isUntouched(table)) return page
    const visit: Visit = (key, value) => {
      // A corrupt page can put the cursor before the start of the range, and a caller that reads page by page would never finish.
      if (reverse ? to !== null && key >= to : key < from) throw this.#outOfOrder(table)
      return page.add({ key, value })
    }
    try {
      this.#walk(rootSpace(table), '', from, to, reverse, withValues, visit)
    } catch (error) {
      throw this.#file.readFailure(error)
    }
    return page
  }

  #outOfOrder(table: Table): BalsaError {
    return damageIn(this.#file.path, `table "${table}" has a key out of order`)
  }

  /** As TableReader.countSome. */
  countSome(table: Table, from: ByteString, to: ByteString | null, most: number): CountedKeys {
    if ((to !== null && from >= to) || this.#file.isUntouched(table)) return { keys: 0, rest: null }
    try {
      return this.#mayHaveMarkers()
        ? this.fill(Page.toCount(most), table, { from, to }, false).counted
        : this.#skipSome(table, from, to, most)
    } catch (error) {
      throw this.#file.readFailure(error)
    }
  }

  /** Behind one there may be any number of keys; or none, while a large unit is carried out that takes away the last of them. */
  #mayHaveMarkers(): boolean {
    for (const database of [this.#file.longKeys, this.#file.staged])
      for (const _ of database.getKeys({ start: undefined, end: undefined, limit: 1, ...this.#options })) return true
    return false
  }

  /** LMDB goes from key to key ten times as fast as anybody who asks it for each. */
  #skipSome(table: Table, from: ByteString, to: ByteString | null, most: number): CountedKeys {
    const database = this.#file.tableOf(table)
    const options = { ...boundsIn(rootSpace(table), from, to, false), ...this.#options }
    for (const rest of database.getKeys({ ...options, offset: most, limit: 1 })) {
      if (most > 0 && rest <= from) throw this.#outOfOrder(table)
      return { keys: most, rest }
    }
    return { keys: database.getKeysCount(options), rest: null }
  }

  /** False = `visit` has enough. `from` and `to` are what is left of the bounds in this space. */
  #walk(
    space: KeySpace,
    prefix: ByteString,
    from: ByteString,
    to: ByteString | null,
    reverse: boolean,
    withValues: boolean,
    visit: Visit,
  ): boolean {
    const { tag, room, table } = space
    const database = this.#file.databaseOf(space)
    const options = { ...boundsIn(space, from, to, reverse), ...this.#options }
    const behind = (piece: ByteString): boolean => {
      const childFrom = from.length > room && from.startsWith(piece) ? from.slice(room) : ''
      const childTo = to !== null && to.length > room && to.startsWith(piece) ? to.slice(room) : null
      return this.#walk(spaceBehind(table, prefix + piece), prefix + piece, childFrom, childTo, reverse, withValues, visit)
    }
    const step = (engineKey: string, value: Uint8Array): boolean => {
      const piece = tag === '' ? engineKey : engineKey.slice(TAG_BYTES)
      if (piece.length > room) return behind(piece.slice(0, room))
      const key = prefix === '' ? piece : prefix + piece
      return visit(key, withValues ? this.#checked(table, key, value) : value)
    }
    if (withValues) {
      for (const { key, value } of database.getRange(options)) if (!step(key, value)) return false
    } else {
      for (const key of database.getKeys(options)) if (!step(key, NOTHING)) return false
    }
    return true
  }

  close(): void {
    this.#transaction?.done()
  }
}

const NOTHING = new Uint8Array(0)

/** The range in the engine's own keys. Markers at the ends are in it: what is behind them is looked at there. */
function boundsIn({ tag, room }: KeySpace, from: ByteString, to: ByteString | null, reverse: boolean): RangeOptions {
  const bound = (key: ByteString): string => tag + (key.length <= room ? key : key.slice(0, room) + MARKER_END)
  const low = from === '' && tag === '' ? undefined : bound(from)
  const high = to === null ? (behindPrefix(tag) ?? undefined) : bound(to)
  const highIsIn = to !== null && to.length > room
  return reverse
    ? { start: high, end: low, reverse, exclusiveStart: high !== undefined && !highIsIn, inclusiveEnd: true }
    : { start: low, end: high, inclusiveEnd: highIsIn }
}

/** For whole ranges: the library itself would make memory of its own for each value. */
export const valueEncoder = {
  encode: (value: Uint8Array): Uint8Array => value,
  decode: (bytes: ReadBuffer, length: number): Uint8Array => (bytes.isGlobal === true ? copyOf(bytes.subarray(0, length)) : bytes),
}
