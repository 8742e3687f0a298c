import { behindPrefix, type ByteString, demandEntry, type OpenBatch, ReadThrough, type Table, type WriteBatch } from '@balsa/kv'
import type { RangeTombstone } from './memtable/range-tombstones.js'
import type { Memtable } from './memtable/memtable.js'
import type { LayeredReader } from './memtable/layered-reader.js'
import { acquire } from './flush/buffer-pool.js'
import { prefixesOf, WHOLE_KEY_BYTES } from './lmdb/long-keys.js'
import { NO_MARKER, scratch } from './memtable/slab.js'

/** Changes that go to a memtable, seen through everything that is there so far. */
export class LmdbBatch extends ReadThrough implements WriteBatch {
  protected readonly reader: () => LayeredReader
  readonly #memtable: Memtable

  constructor(reader: () => LayeredReader, memtable: Memtable) {
    super()
    this.reader = reader
    this.#memtable = memtable
  }

  peek(table: Table, key: ByteString): Uint8Array | undefined {
    return this.reader().peek(table, key)
  }

  put(table: Table, key: ByteString, value: Uint8Array): void {
    demandEntry(key, value)
    this.#memtable.set(table, key, value)
  }

  delete(table: Table, key: ByteString): void {
    this.#memtable.set(table, key, null)
    if (key.length > WHOLE_KEY_BYTES) this.#dropMarkers(table, key)
  }

  scratch(bytes: number): Uint8Array | undefined {
    return scratch(bytes)
  }

  memory(bytes: number, old: Uint8Array): Uint8Array {
    return acquire(bytes, old)
  }

  emptied(table: Table, range: RangeTombstone): void {
    this.#memtable.emptied(table, range)
  }

  /** Markers behind which nothing is left. */
  #dropMarkers(table: Table, key: ByteString): void {
    for (const prefix of prefixesOf(key)) {
      const range = { from: `${prefix}\0`, to: behindPrefix(prefix) }
      if (this.reader().keys(table, range, 1).length === 0) this.#memtable.note(table, prefix, NO_MARKER)
    }
  }
}

export class LmdbOpenBatch extends LmdbBatch implements OpenBatch {
  readonly commit: () => void

  constructor(reader: () => LayeredReader, memtable: Memtable, commit: () => void) {
    super(reader, memtable)
    this.commit = commit
  }
}
