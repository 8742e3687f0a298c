/**
 * Keys outside the JavaScript heap. One batch can delete a million keys, and as strings in maps and arrays they would take several hundred
 * megabytes of heap: on every member, and again at each restart that replays the command.
 */
import { type ByteString, type OrderedMapEntry, type OrderedMapReader, type Table, TABLES } from '@balsa/kv'
import { firstWhere } from '../first-where.js'

const CHUNK_BYTES = 256 * 1024
const LENGTH_BYTES = 2

/** Append-only storage of keys, each behind its length. A key's address is its chunk times CHUNK_BYTES plus its offset. */
export class KeyArena {
  readonly #chunks: Buffer[] = []
  #used = CHUNK_BYTES
  #lastKey: ByteString | null = null
  #lastAddress = 0

  /** Adding the same key twice in a row stores it once. */
  add(key: ByteString): number {
    if (key === this.#lastKey) return this.#lastAddress
    if (this.#used + LENGTH_BYTES + key.length > CHUNK_BYTES) {
      this.#chunks.push(Buffer.allocUnsafeSlow(CHUNK_BYTES))
      this.#used = 0
    }
    const address = (this.#chunks.length - 1) * CHUNK_BYTES + this.#used
    const chunk = this.#chunkOf(address)
    chunk.write(key, chunk.writeUInt16LE(key.length, this.#used), 'latin1')
    this.#used += LENGTH_BYTES + key.length
    this.#lastKey = key
    this.#lastAddress = address
    return address
  }

  read(address: number): ByteString {
    const chunk = this.#chunkOf(address)
    const at = address % CHUNK_BYTES
    return chunk.toString('latin1', at + LENGTH_BYTES, at + LENGTH_BYTES + chunk.readUInt16LE(at))
  }

  #chunkOf(address: number): Buffer {
    return this.#chunks[Math.floor(address / CHUNK_BYTES)] as Buffer
  }
}

const LEAF_KEYS = 512

interface Leaf {
  /** Only this map may change the leaf in place. */
  readonly owner: object
  /** Key address and place, alternating, in key order. */
  readonly pairs: Float64Array
  size: number
  lastKey: ByteString
}

/** An ordered map from keys to places, as a sorted list of copy-on-write leaves. The heap holds one key per leaf. */
export class PackedMap implements OrderedMapReader<number> {
  size = 0
  readonly #arena: KeyArena
  #leaves: Leaf[] = []
  #owner: object = {}

  constructor(arena: KeyArena) {
    this.#arena = arena
  }

  get(key: ByteString): number | undefined {
    const leaf = this.#leaves[this.#leafIndex(key)]
    if (leaf === undefined) return undefined
    const at = this.#lowerBound(leaf, key)
    return this.#keyAt(leaf, at) === key ? leaf.pairs[2 * at + 1] : undefined
  }

  set(key: ByteString, place: number): void {
    const leaves = this.#leaves
    let index = this.#leafIndex(key)
    // Most batches write in ascending order, which fills each leaf completely.
    if (index === leaves.length) {
      if ((leaves[index - 1]?.size ?? LEAF_KEYS) < LEAF_KEYS) index -= 1
      else leaves.push(this.#newLeaf(new Float64Array(0), ''))
    }
    let leaf = leaves[index] as Leaf
    if (leaf.owner !== this.#owner) leaf = leaves[index] = this.#newLeaf(leaf.pairs.subarray(0, 2 * leaf.size), leaf.lastKey)
    const at = this.#lowerBound(leaf, key)
    if (at === leaf.size || this.#keyAt(leaf, at) !== key) {
      if (leaf.size === LEAF_KEYS) {
        leaves.splice(index + 1, 0, this.#newLeaf(leaf.pairs.subarray(LEAF_KEYS), leaf.lastKey))
        leaf.size = LEAF_KEYS / 2
        leaf.lastKey = this.#keyAt(leaf, leaf.size - 1)
        return this.set(key, place)
      }
      if (at === leaf.size) leaf.lastKey = key
      else leaf.pairs.copyWithin(2 * at + 2, 2 * at, 2 * leaf.size)
      leaf.pairs[2 * at] = this.#arena.add(key)
      leaf.size += 1
      this.size += 1
    }
    leaf.pairs[2 * at + 1] = place
  }

  page(from: ByteString, to: ByteString | null, reverse: boolean, limit: number): OrderedMapEntry<number>[] {
    const entries: OrderedMapEntry<number>[] = []
    const first = this.#leafIndex(from)
    const last = Math.min(this.#leaves.length - 1, to === null ? Number.POSITIVE_INFINITY : this.#leafIndex(to))
    for (let passed = 0; passed <= last - first && entries.length < limit; passed++) {
      const leaf = this.#leaves[reverse ? last - passed : first + passed] as Leaf
      const [begin, end] = [this.#lowerBound(leaf, from), to === null ? leaf.size : this.#lowerBound(leaf, to)]
      for (let taken = 0; taken < end - begin && entries.length < limit; taken++) {
        const at = reverse ? end - 1 - taken : begin + taken
        entries.push({ key: this.#keyAt(leaf, at), value: leaf.pairs[2 * at + 1] as number })
      }
    }
    return entries
  }

  keys(from: ByteString, to: ByteString | null, reverse: boolean, limit: number): ByteString[] {
    return this.page(from, to, reverse, limit).map(({ key }) => key)
  }

  count(from: ByteString, to: ByteString | null, limit: number): number {
    return this.page(from, to, false, limit).length
  }

  /** A view that later changes do not affect. */
  cut(): OrderedMapReader<number> {
    const view = new PackedMap(this.#arena)
    view.size = this.size
    view.#leaves = [...this.#leaves]
    this.#owner = {}
    return view
  }

  #newLeaf(content: Float64Array, lastKey: ByteString): Leaf {
    const pairs = new Float64Array(2 * LEAF_KEYS)
    pairs.set(content)
    return { owner: this.#owner, pairs, size: content.length / 2, lastKey }
  }

  /** The first leaf that ends at or after the key; the number of leaves if there is none. */
  #leafIndex(key: ByteString): number {
    const leaves = this.#leaves
    if (key > (leaves.at(-1)?.lastKey ?? '')) return leaves.length
    return firstWhere(leaves.length, (at) => (leaves[at] as Leaf).lastKey >= key)
  }

  #lowerBound(leaf: Leaf, key: ByteString): number {
    return key > leaf.lastKey ? leaf.size : firstWhere(leaf.size, (at) => this.#keyAt(leaf, at) >= key)
  }

  #keyAt(leaf: Leaf, at: number): ByteString {
    return this.#arena.read(leaf.pairs[2 * at] as number)
  }
}

const GROUP_CHANGES = 1024

/** A list of changes, read back in groups. */
export class PackedChangeList {
  length = 0
  readonly #arena: KeyArena
  /** Table, key address and place of each change. */
  readonly #groups: Float64Array[] = []

  constructor(arena: KeyArena) {
    this.#arena = arena
  }

  push(table: Table, key: ByteString, place: number): void {
    const at = 3 * (this.length++ % GROUP_CHANGES)
    if (at === 0) this.#groups.push(new Float64Array(3 * GROUP_CHANGES))
    const group = this.#groups.at(-1) as Float64Array
    group[at] = TABLES.indexOf(table)
    group[at + 1] = this.#arena.add(key)
    group[at + 2] = place
  }

  setPlace(index: number, place: number): void {
    const group = this.#groups[Math.floor(index / GROUP_CHANGES)] as Float64Array
    group[3 * (index % GROUP_CHANGES) + 2] = place
  }

  *groups(): Generator<{ readonly tables: Table[]; readonly keys: ByteString[]; readonly places: number[] }> {
    for (const [index, group] of this.#groups.entries()) {
      const changes = { tables: [] as Table[], keys: [] as ByteString[], places: [] as number[] }
      const end = 3 * Math.min(GROUP_CHANGES, this.length - index * GROUP_CHANGES)
      for (let at = 0; at < end; at += 3) {
        changes.tables.push(TABLES[group[at] as number] as Table)
        changes.keys.push(this.#arena.read(group[at + 1] as number))
        changes.places.push(group[at + 2] as number)
      }
      yield changes
    }
  }
}
