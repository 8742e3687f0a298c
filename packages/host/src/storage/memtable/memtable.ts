import { type ByteString, OrderedMap, type OrderedMapEntry, type OrderedMapReader, perTable, type Table } from '@balsa/kv'
import { type RangeTombstone, RangeTombstones } from './range-tombstones.js'
import { PlaceMap } from './place-map.js'
import { REMOVED, Slab, type SlabMark } from './slab.js'
import type { Changes } from '../flush/staged-changes.js'
import { KeyArena, PackedChangeList, PackedMap } from './packed-keys.js'

/** Places of values, by table and key. */
type Places = Readonly<Record<Table, OrderedMapReader<number>>>

/** What the tables look like through changes: a key that is not there is what it is below. */
export interface Overlay {
  readonly slab: Slab
  readonly places: Places
  /** Where nothing lives in this overlay nor below it. */
  readonly tombstones: Readonly<Record<Table, RangeTombstones>>
}

/** What a change costs beside its bytes, roughly. */
const CHANGE_OVERHEAD_BYTES = 128
/** A unit with an arena keeps further changes off the heap. */
const MAX_HEAP_CHANGES = 16_384
const MAX_HEAP_KEY_BYTES = 8 * 1024 * 1024

/** Changes in the order in which they were made, of one or more batches: wholly in the file or not at all. */
export class Unit {
  /** Of the last batch in it. */
  appliedIndex: number
  readonly slab: Slab
  readonly tables: Table[] = []
  readonly keys: ByteString[] = []
  /** In the slab, or what stands for the lack of a value. */
  readonly places: number[] = []
  /** Of keys and values, and what a change costs beside them, roughly. */
  bytes = 0
  readonly #begin: SlabMark
  readonly #arena: KeyArena | null
  #keyBytes = 0
  /** The changes after those in the three arrays. */
  #overflow: PackedChangeList | null = null

  constructor(appliedIndex: number, slab: Slab = new Slab(), arena: KeyArena | null = null) {
    this.#arena = arena
    this.appliedIndex = appliedIndex
    this.slab = slab
    this.#begin = slab.mark
  }

  /** The number of changes. If it exceeds `keys.length`, only `parts` lists all of them. */
  get length(): number {
    return this.keys.length + (this.#overflow?.length ?? 0)
  }

  *parts(): Generator<Changes> {
    yield this
    for (const group of this.#overflow?.groups() ?? []) yield { slab: this.slab, ...group }
  }

  /** Answers the place of the value; null = the key is gone. It has no value yet in this unit. */
  add(table: Table, key: ByteString, value: Uint8Array | null): number {
    const place = value === null ? REMOVED : this.slab.add(value, this.length)
    this.note(table, key, place)
    this.bytes += key.length + (value?.length ?? 0) + CHANGE_OVERHEAD_BYTES
    return place
  }

  /** Whether the change that made this the place of a key is one of these, so that another one of the same key can take its place. */
  has(place: number): boolean {
    return this.slab.isSince(this.#begin, place)
  }

  /** Changes a key again whose last place here is `old`: what is handed over is the last change alone. Answers the new place. */
  again(old: number, value: Uint8Array | null): number {
    const { slab } = this
    const at = slab.noteAt(old)
    const oldBytes = slab.lengthAt(old)
    const place = value === null ? REMOVED : slab.replace(old, value, at)
    if (at < this.places.length) this.places[at] = place
    else this.#overflow?.setPlace(at - this.places.length, place)
    // What is not needed any more takes room nevertheless, unless the new one has its place.
    if (value !== null) this.bytes += value.length - (place === old ? oldBytes : 0)
    return place
  }

  note(table: Table, key: ByteString, place: number): void {
    if (this.#arena !== null) {
      this.#keyBytes += key.length
      if (this.keys.length >= MAX_HEAP_CHANGES || this.#keyBytes > MAX_HEAP_KEY_BYTES) this.#overflow ??= new PackedChangeList(this.#arena)
      if (this.#overflow !== null) return this.#overflow.push(table, key, place)
    }
    this.tables.push(table)
    this.keys.push(key)
    this.places.push(place)
  }
}

/** Once somebody has asked for the order, no more than so many keys wait for the next time: about a millisecond of work. */
const MOST_UNORDERED = 1024

/** Places by key. They are put into their order when somebody asks for it: most of the time only single keys are looked up. */
class OverlayMap implements OrderedMapReader<number> {
  readonly #places: PlaceMap
  readonly #ordered = new OrderedMap<number>()
  /** Of `#places`, the first so many keys are in `#ordered`. */
  #orderedKeys = 0
  /** Numbers of those among them that have another place since. */
  readonly #moved = new Set<number>()
  #mostUnordered: number
  #wasAsked = false

  /** `isOrdered`: somebody is likely to ask for the order. `keys`: so many are likely to come. */
  constructor(isOrdered: boolean, keys: number) {
    this.#places = new PlaceMap(keys)
    this.#mostUnordered = isOrdered ? MOST_UNORDERED : Number.POSITIVE_INFINITY
  }

  /** Whether somebody has asked for the order. */
  get wasAsked(): boolean {
    return this.#wasAsked
  }

  get size(): number {
    return this.#places.size
  }

  get(key: ByteString): number | undefined {
    return this.#places.get(key)
  }

  set(key: ByteString, place: number): void {
    const number = this.#places.set(key, place)
    if (number < this.#orderedKeys) this.#moved.add(number)
    if (this.#moved.size + this.size - this.#orderedKeys > this.#mostUnordered) this.#order()
  }

  page(from: ByteString, to: ByteString | null, reverse: boolean, limit: number): OrderedMapEntry<number>[] {
    return this.#inOrder().page(from, to, reverse, limit)
  }

  keys(from: ByteString, to: ByteString | null, reverse: boolean, limit: number): ByteString[] {
    return this.#inOrder().keys(from, to, reverse, limit)
  }

  count(from: ByteString, to: ByteString | null, limit: number): number {
    return this.#inOrder().count(from, to, limit)
  }

  /** As it is now; later changes do not show. */
  cut(): OrderedMapReader<number> {
    return this.#inOrder().cut()
  }

  #inOrder(): OrderedMap<number> {
    this.#wasAsked = true
    this.#mostUnordered = MOST_UNORDERED
    this.#order()
    return this.#ordered
  }

  #order(): void {
    const places = this.#places
    for (const number of this.#moved) this.#ordered.set(places.keyAt(number), places.placeAt(number))
    if (this.#moved.size > 0) this.#moved.clear()
    for (let number = this.#orderedKeys; number < places.size; number++) this.#ordered.set(places.keyAt(number), places.placeAt(number))
    this.#orderedKeys = places.size
  }
}

/** A unit takes the changes of further batches until it has so many: handing it over holds up the event loop for a millisecond or two. */
const FULL_UNIT_CHANGES = 1024
const FULL_UNIT_BYTES = 512 * 1024
/** Under any load a few in a row may be small: they end early when the log is to be compacted. */
const REMEMBERED_MEMTABLES = 3

/**
 * Batches that go to the disk together: one after the other as they were made, and beside that what the tables look like through them.
 * Lives until all of it is durable.
 */
export class Memtable implements Overlay {
  readonly slab: Slab = new Slab()
  readonly places: Readonly<Record<Table, OverlayMap | PackedMap>>
  readonly tombstones: Readonly<Record<Table, RangeTombstones>> = perTable(() => new RangeTombstones())
  readonly units: Unit[] = []
  changes = 0
  bytes = 0
  /** Of the last ones before it, the newest first. */
  readonly changesBefore: readonly number[]
  #unit: Unit | null = null
  readonly #arena: KeyArena | null

  /** `before`: what was asked of the last one is likely to be asked of this one. `isPacked`: keys are kept off the heap, in order. */
  constructor(before: Memtable | null = null, { isPacked = false }: { readonly isPacked?: boolean } = {}) {
    this.changesBefore = before === null ? [] : [before.changes, ...before.changesBefore].slice(0, REMEMBERED_MEMTABLES)
    const arena = isPacked ? new KeyArena() : null
    this.#arena = arena
    this.places = perTable((table) => {
      if (arena !== null) return new PackedMap(arena)
      const last = before?.places[table]
      return last instanceof OverlayMap ? new OverlayMap(last.wasAsked, last.size) : new OverlayMap(last !== undefined, 0)
    })
  }

  get isEmpty(): boolean {
    return this.units.length === 0
  }

  /** Comes before the changes of a batch. `limit`: a unit does not go beyond it, unless it begins behind it. */
  begin(appliedIndex: number, limit: number): void {
    const open = this.#unit
    const isFull = open === null || open.keys.length >= FULL_UNIT_CHANGES || open.bytes >= FULL_UNIT_BYTES
    if (!isFull && !(open.appliedIndex <= limit && appliedIndex > limit)) {
      open.appliedIndex = appliedIndex
      return
    }
    this.#unit = new Unit(appliedIndex, this.slab, this.#arena)
    this.units.push(this.#unit)
  }

  /** Comes behind the changes of a batch, which may not have gone as far as `begin` was told. */
  end(appliedIndex: number): void {
    const unit = this.#unit as Unit
    unit.appliedIndex = appliedIndex
  }

  set(table: Table, key: ByteString, value: Uint8Array | null): void {
    if (value !== null && this.tombstones[table].size > 0) this.tombstones[table].open(key)
    const unit = this.#unit as Unit
    const places = this.places[table]
    const { bytes } = unit
    const changes = unit.length
    const before = places.get(key)
    const isAgain = before !== undefined && unit.has(before)
    places.set(key, isAgain ? unit.again(before, value) : unit.add(table, key, value))
    this.changes += unit.length - changes
    this.bytes += unit.bytes - bytes
  }

  /** Nothing lives there any more, here nor below. */
  emptied(table: Table, tombstone: RangeTombstone): void {
    this.tombstones[table].add(tombstone)
  }

  /** Changes that no reader sees. */
  note(table: Table, key: ByteString, place: number): void {
    this.#unit?.note(table, key, place)
  }

  /** As it is now; later changes do not show. */
  cut(): Overlay {
    this.slab.keep()
    return {
      slab: this.slab,
      places: perTable((table) => this.places[table].cut()),
      tombstones: perTable((table) => this.tombstones[table].cut()),
    }
  }
}
