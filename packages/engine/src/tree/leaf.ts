/**
 * A leaf has the same bytes in memory and on disk: entries in key order, each key stored as its difference from the previous one.
 *
 *     u16 length of the prefix shared with the previous key | u16 suffix length | u16 cell length | suffix | cell (cell.ts)
 */
import { type ByteString, keyToString, MAX_TABLE_KEY_BYTES } from '@balsa/machine/internal'
import { invariant } from '@balsa/util/internal'
import { copy, setU16, u16At } from '../files/pointer.js'
import { childIndex } from './node.js'

const HEADER_BYTES = 6
const MAX_CELL_BYTES = 0xffff
const MAX_REMEMBERED_KEY_BYTES = 128
const ENTRIES_PER_SECTION = 8
/** A leaf gets an index once its seeks have passed this many entries without a change of its layout, so that building it pays. */
const PASSED_FOR_INDEX = 1024
/** Keeps the index small, because the cache does not count it. */
const MAX_SEPARATOR_BYTES = 256

/** Divides a leaf in memory into sections, as a branch divides its keys among its children. */
interface Sections {
  /** For each section but the first: its first key, up to and including the first byte that differs from the previous key. */
  readonly separators: ByteString[]
  readonly starts: number[]
}

/** The place of a key in a leaf: its entry, or the entry before which it belongs. */
export class Position {
  at = 0
  index = 0
  isFound = false
  /** For a key that was not found: the lengths of the prefixes that it shares with the previous key and the next key. */
  sharedBefore = 0
  sharedAfter = 0
}

/** The key of the entry that was decoded last. */
const keyBytes = new Uint8Array(MAX_TABLE_KEY_BYTES)
const keyViews: Uint8Array[] = Array.from({ length: 128 }, (_, length) => keyBytes.subarray(0, length))
const decodedKey = (length: number): ByteString => keyToString(keyViews[length] ?? keyBytes.subarray(0, length))

const start = new Position()

/**
 * `last` sorts after some entry, and shares `shared` bytes with it. Returns how many bytes `key` shares with that entry if the first
 * `shared` + 1 bytes prove that `key` sorts after it too, and otherwise -1.
 */
function sharedIfAfter(key: ByteString, last: ByteString, shared: number): number {
  let same = 0
  while (same < shared && same < key.length && key.charCodeAt(same) === last.charCodeAt(same)) same++
  return same < key.length && key.charCodeAt(same) >= last.charCodeAt(same) ? same : -1
}

export class Leaf {
  /** The leaf's buffer. Only the first `length` bytes are in use. */
  bytes: Uint8Array
  length = 0
  /** A view of `bytes`, which reads or writes several of them at once. */
  view: DataView
  /** The last seek's key and position. Keys often repeat or ascend, and such a seek resumes there. A change before it resets `at` to 0. */
  #lastKey: ByteString = ''
  readonly #last = new Position()
  #sections: Sections | null = null
  #passedEntries = 0

  constructor(capacity: number) {
    this.bytes = new Uint8Array(capacity)
    this.view = new DataView(this.bytes.buffer)
  }

  cellStart(at: number): number {
    return at + HEADER_BYTES + u16At(this.bytes, at + 2)
  }

  /** The end of the cell, which is also the start of the next entry. */
  cellEnd(at: number): number {
    return this.cellStart(at) + u16At(this.bytes, at + 4)
  }

  /** Whether the bytes are `count` whole entries. */
  isWellFormed(count: number): boolean {
    let [at, seen, keyLength] = [0, 0, 0]
    for (; at < this.length; at = this.cellEnd(at), seen++) {
      const shared = u16At(this.bytes, at)
      if (shared > keyLength) return false
      keyLength = shared + u16At(this.bytes, at + 2)
      if (keyLength > MAX_TABLE_KEY_BYTES) return false
    }
    return at === this.length && seen === count
  }

  /** Finds the position of `key`. Most entries are skipped by their shared prefix length alone, without a comparison of bytes. */
  seek(key: ByteString, position: Position): void {
    const { bytes, view, length } = this
    const last = this.#last
    this.#chooseStart(key)
    let { at, index, sharedBefore: matched } = last
    let same = 0
    position.isFound = false
    for (let suffix = 0; at < length; at += HEADER_BYTES + suffix + view.getUint16(at + 4, true), index++) {
      const lengths = view.getInt32(at, true)
      same = lengths & 0xffff
      suffix = lengths >>> 16
      if (same > matched) continue
      if (same < matched) break
      const base = at + HEADER_BYTES - same
      const entryLength = same + suffix
      const shortest = Math.min(entryLength, key.length)
      let order = 0
      while (same < shortest && (order = (bytes[base + same] as number) - key.charCodeAt(same)) === 0) same++
      if (order === 0) order = entryLength - key.length
      position.isFound = order === 0
      if (order >= 0) break
      matched = same
    }
    if (this.#sections === null) this.#countPassed(index - last.index)
    this.#lastKey = key.length <= MAX_REMEMBERED_KEY_BYTES ? key : ''
    last.at = this.#lastKey === '' ? 0 : at
    position.at = at
    position.index = last.index = index
    position.sharedBefore = last.sharedBefore = matched
    position.sharedAfter = same
  }

  /** Moves `#last` to a position that is not after that of `key`. */
  #chooseStart(key: ByteString): void {
    const last = this.#last
    if (last.at > 0 && key === this.#lastKey) return
    const sections = this.#sections
    const section = sections === null ? 0 : childIndex(sections, key)
    if (sections !== null && section > 0) {
      const separator = sections.separators[section - 1] as ByteString
      last.at = sections.starts[section] as number
      last.index = section * ENTRIES_PER_SECTION
      last.sharedBefore = sharedIfAfter(key, separator, separator.length - 1)
      return
    }
    last.sharedBefore = last.at === 0 ? -1 : sharedIfAfter(key, this.#lastKey, last.sharedBefore)
    if (last.sharedBefore < 0) last.at = last.index = last.sharedBefore = 0
  }

  #countPassed(entries: number): void {
    this.#passedEntries += entries
    if (this.#passedEntries >= PASSED_FOR_INDEX) this.#sections = this.#divide()
  }

  /** The last section begins where the separators would take too much memory. */
  #divide(): Sections {
    const sections: Sections = { separators: [], starts: [0] }
    let separatorBytes = 0
    for (let at = 0, index = 0; at < this.length; at = this.cellEnd(at), index++) {
      this.#decodeKey(at)
      if (index === 0 || index % ENTRIES_PER_SECTION !== 0) continue
      const shared = u16At(this.bytes, at)
      separatorBytes += shared + 1
      if (shared >= MAX_REMEMBERED_KEY_BYTES || separatorBytes > MAX_SEPARATOR_BYTES) break
      sections.separators.push(decodedKey(shared + 1))
      sections.starts.push(at)
    }
    return sections
  }

  /** The keys and positions of the entries numbered `from` up to, but not including, `to`. */
  entries(from: number, to: number): { readonly keys: ByteString[]; readonly starts: number[] } {
    const keys: ByteString[] = []
    const starts: number[] = []
    for (let at = 0, index = 0; index < to; at = this.cellEnd(at), index++) {
      const length = this.#decodeKey(at)
      if (index < from) continue
      keys.push(decodedKey(length))
      starts.push(at)
    }
    return { keys, starts }
  }

  /**
   * Like `entries`, but returns at most `limit` entries with `from` <= key < `to`, in one pass. Earlier entries need no decoding, because
   * the prefix that the first result shares with its predecessor is also a prefix of `from`.
   */
  entriesFrom(from: ByteString, to: ByteString | null, limit: number): ReturnType<Leaf['entries']> {
    const keys: ByteString[] = []
    const starts: number[] = []
    this.seek(from, start)
    for (let at = 0; at < start.sharedBefore; at++) keyBytes[at] = from.charCodeAt(at)
    for (let { at } = start; at < this.length && keys.length < limit; at = this.cellEnd(at)) {
      const key = decodedKey(this.#decodeKey(at))
      if (to !== null && key >= to) break
      keys.push(key)
      starts.push(at)
    }
    return { keys, starts }
  }

  #decodeKey(at: number): number {
    const shared = u16At(this.bytes, at)
    const suffix = u16At(this.bytes, at + 2)
    copy(this.bytes, at + HEADER_BYTES, keyBytes, shared, suffix)
    return shared + suffix
  }

  /** Adds an entry for a key that `seek` did not find. The caller fills the cell. */
  insert(key: ByteString, { at, sharedBefore, sharedAfter }: Position, cellBytes: number): void {
    if (at < this.length) this.#reshare(at, sharedAfter, key)
    this.#splice(at, 0, HEADER_BYTES + key.length - sharedBefore + cellBytes)
    const { bytes } = this
    setU16(bytes, at, sharedBefore)
    setU16(bytes, at + 2, key.length - sharedBefore)
    setU16(bytes, at + 4, cellBytes)
    for (let from = sharedBefore, to = at + HEADER_BYTES; from < key.length;) bytes[to++] = key.charCodeAt(from++)
  }

  /** Changes the length of a cell, preserving its leading bytes. */
  resizeCell(at: number, cellBytes: number): void {
    invariant(cellBytes <= MAX_CELL_BYTES, 'a cell fits its length field')
    if (cellBytes === u16At(this.bytes, at + 4)) return
    this.#splice(this.cellStart(at), u16At(this.bytes, at + 4), cellBytes)
    setU16(this.bytes, at + 4, cellBytes)
  }

  remove(key: ByteString, at: number): void {
    const shared = u16At(this.bytes, at)
    this.#splice(at, this.cellEnd(at) - at, 0)
    if (at < this.length && u16At(this.bytes, at) > shared) this.#reshare(at, shared, key)
  }

  /** Moves entry number `index` and all later entries to the empty leaf `right`. Returns a shortest key that separates the two leaves. */
  split(index: number, right: Leaf): ByteString {
    let [at, length] = [0, 0]
    for (let seen = 0; seen < index; seen++, at = this.cellEnd(at)) length = this.#decodeKey(at)
    const shared = u16At(this.bytes, at)
    keyBytes[shared] = shared === length ? 0 : (keyBytes[shared] as number) + 1
    const separator = decodedKey(shared + 1)
    right.assign(this.bytes.subarray(at, this.length))
    right.#reshare(0, 0, separator)
    this.truncate(at)
    return separator
  }

  truncate(length: number): void {
    this.#splice(length, this.length - length, 0)
  }

  assign(bytes: Uint8Array): void {
    this.#splice(0, this.length, bytes.length)
    this.bytes.set(bytes)
  }

  /** Sets the length of an entry's shared key prefix. If the prefix shrinks, the missing key bytes are copied from `neighbour`. */
  #reshare(at: number, shared: number, neighbour: ByteString): void {
    const added = u16At(this.bytes, at) - shared
    if (added === 0) return
    this.#splice(at + HEADER_BYTES, Math.max(0, -added), Math.max(0, added))
    for (let next = 0; next < added; next++) this.bytes[at + HEADER_BYTES + next] = neighbour.charCodeAt(shared + next)
    setU16(this.bytes, at, shared)
    setU16(this.bytes, at + 2, u16At(this.bytes, at + 2) + added)
  }

  #splice(at: number, removed: number, added: number): void {
    // A cell is never empty, so a change at `#last.at` leaves the entries before it alone.
    if (at < this.#last.at) this.#last.at = 0
    this.#sections = null
    this.#passedEntries = 0
    if (added === removed) return
    const length = this.length + added - removed
    if (length > this.bytes.length) {
      const larger = new Uint8Array(length + (length >>> 2))
      larger.set(this.bytes)
      this.bytes = larger
      this.view = new DataView(larger.buffer)
    }
    if (at + removed < this.length) this.bytes.copyWithin(at + added, at + removed, this.length)
    this.length = length
  }
}
