import {
  type ByteString,
  type CountedKeys,
  type OrderedMapEntry,
  Page,
  type Table,
  type TableEntry,
  type TableRange,
  type TableReader,
} from '@balsa/kv'
import { invariant } from '@balsa/raft'
import { type BufferedView, MOST_COUNTING_BYTES } from '../change-buffer/buffered-view.js'
import { around, type RangeTombstone, type RangeTombstones } from './range-tombstones.js'
import type { Overlay } from './memtable.js'
import { REMOVED } from './slab.js'

interface Piece {
  readonly key: ByteString
  /** Null = the key is gone. Absent = it lives, and was not read: it may be large, and a newer source may have the key. */
  readonly value?: Uint8Array | null
}

/** Unless it `isFull` the range has no more. */
type Fetch = (range: TableRange, limit: number) => { readonly entries: readonly Piece[]; readonly isFull: boolean }

/** Whoever goes on behind a piece is likely to pass many that are gone: each further piece is twice as long, up to this. */
const LONGEST_PIECE = 256
/** So many deleted keys in a row are worth a note of where nothing lives. */
const NOTED_DELETIONS = 16

/** One source of a merge, read ahead in pieces. It leaves out where nothing lives. */
class Source {
  readonly #fetch: Fetch
  readonly #rest: Iterator<TableRange, void>
  readonly #reverse: boolean
  #limit: number
  /** Where it is being read; undefined = it has ended. */
  #stretch: TableRange | undefined
  #pieces: readonly Piece[] = []
  #at = 0

  /** `tombstones`: of the source itself and of all that speak before it. */
  constructor(fetch: Fetch, tombstones: readonly RangeTombstones[], range: TableRange, limit: number) {
    this.#fetch = fetch
    this.#rest = around(tombstones, range)
    this.#reverse = range.reverse === true
    this.#limit = limit
    this.#stretch = this.#next()
  }

  get first(): Piece | undefined {
    while (this.#at >= this.#pieces.length && this.#stretch !== undefined) this.#more(this.#stretch)
    return this.#pieces[this.#at]
  }

  next(): void {
    this.#at += 1
  }

  #next(): TableRange | undefined {
    const { done, value } = this.#rest.next()
    return done === true ? undefined : value
  }

  #more({ from, to }: TableRange): void {
    const [limit, reverse] = [this.#limit, this.#reverse]
    const { entries, isFull } = this.#fetch({ from, to, reverse }, limit)
    this.#pieces = entries
    this.#at = 0
    this.#limit = Math.max(limit, Math.min(2 * limit, LONGEST_PIECE))
    const last = entries.at(-1)
    if (last === undefined || !isFull) this.#stretch = this.#next()
    else this.#stretch = reverse ? { from, to: last.key } : { from: `${last.key}\0`, to }
  }
}

type FileView = Pick<BufferedView, 'get' | 'peek' | 'lengthOf' | 'fill' | 'countSome'>

/** More changes than a key in so many are counted by reading all keys: to look for each in the file would take longer. */
const KEYS_PER_CHANGE = 4
const NOTHING = new Uint8Array(0)

/** Tables as they look through overlays, the newest first, over what is in the file. */
export class LayeredReader implements TableReader {
  readonly #overlays: readonly Overlay[]
  readonly #view: FileView

  constructor(overlays: readonly Overlay[], view: FileView) {
    this.#overlays = overlays
    this.#view = view
  }

  get(table: Table, key: ByteString): Uint8Array | undefined {
    for (const { places, slab } of this.#overlays) {
      const place = places[table].get(key)
      if (place !== undefined) return slab.read(place)
    }
    return this.#view.get(table, key)
  }

  /** As `get`, without a copy: only good until the next read of any file, and in this turn. */
  peek(table: Table, key: ByteString): Uint8Array | undefined {
    for (const { places, slab } of this.#overlays) {
      const place = places[table].get(key)
      if (place !== undefined) return slab.view(place)
    }
    return this.#view.peek(table, key)
  }

  page(table: Table, range: TableRange, limit: number, mostBytes?: number): readonly TableEntry[] {
    return this.#fill(new Page(limit, mostBytes), table, range, true).entries
  }

  keys(table: Table, range: TableRange, limit: number): readonly ByteString[] {
    return this.#fill(new Page(limit), table, range, false).entries.map(({ key }) => key)
  }

  countSome(table: Table, { from, to }: TableRange, most: number): CountedKeys {
    const inFile = this.#view.countSome(table, from, to, most)
    const changes = this.#changesIn(table, from, inFile.rest ?? to, Math.floor(inFile.keys / KEYS_PER_CHANGE))
    const more = changes === null ? null : this.#keysAddedBy(table, changes)
    if (more === null) return this.#fill(Page.toCount(most), table, { from, to }, false).counted
    return { keys: inFile.keys + more, rest: inFile.rest }
  }

  /** To those of the file; null = their values there are too large to look. */
  #keysAddedBy(table: Table, changes: ReadonlyMap<ByteString, number>): number | null {
    let [more, readBytes] = [0, 0]
    for (const [key, place] of changes) {
      const bytes = this.#view.lengthOf(table, key)
      readBytes += bytes ?? 0
      if (readBytes > MOST_COUNTING_BYTES) return null
      more += Number(place !== REMOVED) - Number(bytes !== undefined)
    }
    return more
  }

  /** The newest of each key that stand before the file; null = there are more than `most`. */
  #changesIn(table: Table, from: ByteString, to: ByteString | null, most: number): ReadonlyMap<ByteString, number> | null {
    const changes = new Map<ByteString, number>()
    for (const { places } of this.#overlays) {
      if (places[table].size === 0) continue
      const page = places[table].page(from, to, false, most + 1)
      if (page.length > most) return null
      for (const { key, value } of page) if (!changes.has(key)) changes.set(key, value)
    }
    return changes
  }

  #fill(page: Page, table: Table, range: TableRange, withValues: boolean): Page {
    const { from, to, reverse = false } = range
    const { entriesLeft: limit, bytesLeft: mostBytes } = page
    const tombstones: RangeTombstones[] = []
    const sources: Source[] = []
    for (const { places, tombstones: own } of this.#overlays) {
      if (own[table].size > 0) tombstones.push(own[table])
      if (places[table].size === 0 || places[table].count(from, to, 1) === 0) continue
      const fetch: Fetch = (part, most) => {
        const entries = places[table].page(part.from, part.to, reverse, most).map(pieceOf)
        return { entries, isFull: entries.length === most }
      }
      sources.push(new Source(fetch, [...tombstones], range, limit))
    }
    if (sources.length === 0) return this.#view.fill(page, table, range, withValues)
    let fetches = 0
    // Most of the first piece is wanted, as a rule.
    const inFile: Fetch = (part, most) => {
      if (!withValues || fetches++ === 0) return this.#view.fill(new Page(most, mostBytes), table, part, withValues)
      const { entries, isFull } = this.#view.fill(new Page(most, mostBytes), table, part, false)
      return { entries: entries.map(({ key }) => ({ key })), isFull }
    }
    const known = this.#overlays[0]?.tombstones[table]
    const read = (key: ByteString): Uint8Array | undefined => (withValues ? this.get(table, key) : NOTHING)
    return merge(page, [...sources, new Source(inFile, tombstones, range, limit)], range, {
      read,
      onTombstone: (tombstone) => known?.add(tombstone),
    })
  }
}

const pieceOf = ({ key, value: place }: OrderedMapEntry<number>): Piece => (place === REMOVED ? { key, value: null } : { key })

interface Merging {
  /** For a piece without its value. */
  readonly read: (key: ByteString) => Uint8Array | undefined
  readonly onTombstone: (tombstone: RangeTombstone) => void
}

/**
 * Fills the page with the first living keys. Of sources that have the same key, the first one speaks. Long stretches in which nothing lives
 * are told to `onTombstone`, so that the next reader gets over them: at the beginning of a queue whose first entries are
 * taken again and again
 * everybody would pass all that were taken lately.
 */
function merge(page: Page, sources: readonly Source[], range: TableRange, { read, onTombstone }: Merging): Page {
  const { reverse = false } = range
  let deletions = 0
  let highest: ByteString = ''
  /** `next`: the living key at which the stretch ends; undefined = the range does. */
  const endStretch = (next?: ByteString): void => {
    if (deletions >= NOTED_DELETIONS) onTombstone(stretchBetween(range, page.entries.at(-1)?.key, next, highest))
    deletions = 0
  }
  while (!page.isFull) {
    let next: Piece | undefined
    for (const { first } of sources) {
      if (first === undefined || first.key === next?.key) continue
      if (next === undefined || first.key < next.key !== reverse) next = first
    }
    if (next === undefined) {
      endStretch()
      break
    }
    const { key, value = read(key) } = next
    invariant(value !== undefined, 'a key of a page has a value')
    for (const source of sources) if (source.first?.key === key) source.next()
    if (value === null) {
      if (deletions === 0 || !reverse) highest = key
      deletions += 1
      continue
    }
    endStretch(key)
    page.add({ key, value })
  }
  return page
}

/**
 * What lies between two living keys that were read one after the other; where there is none, to the end of the range, or behind the highest
 * key that was deleted.
 */
function stretchBetween(
  range: TableRange,
  before: ByteString | undefined,
  next: ByteString | undefined,
  highest: ByteString,
): RangeTombstone {
  const [low, high] = range.reverse === true ? [next, before] : [before, next]
  return { from: low === undefined ? range.from : `${low}\0`, to: high ?? range.to ?? `${highest}\0` }
}
