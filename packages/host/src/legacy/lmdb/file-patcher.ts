/** Repairs corrupt values of an LMDB file in place, so that it can be converted. The next verification detects a torn repair. */
import { type ByteString, type Table, TABLES } from '@balsa/machine/internal'
import type { FileSystem } from '@balsa/raft'
import { isDamage } from '@balsa/raft/internal'
import { Slice } from '../../storage/slice.js'
import { CHECKSUM_BYTES, checkedValue } from './checksum.js'
import type { LmdbReader } from './lmdb-reader.js'
import { NodeKind, PAGE_HEAD, type RawPage, u64 } from './page-format.js'
import type { RawFile } from './raw-file.js'
import { entriesWithPrefix, TreeWalk } from './tree-walk.js'

/** The most values that one repair round handles. The next verification finds the rest. */
const MAX_VALUES = 256

interface StoredValue {
  readonly table: Table
  readonly key: ByteString
  readonly position: number
  /** The value with its checksum. */
  readonly stored: Uint8Array
}

function rethrowUnlessDamage(error: unknown): undefined {
  if (!isDamage(error) && !(error instanceof RangeError)) throw error
}

/** Finds values with a bad checksum. Stops at structural corruption. */
export async function findDamagedValues({ file, check }: LmdbReader): Promise<StoredValue[]> {
  const damaged: StoredValue[] = []
  const slice = new Slice()
  try {
    for (const table of TABLES) {
      for (const leaf of new TreeWalk(file, check.tree(table)).leaves()) {
        if (damaged.push(...damagedValues(file, table, leaf)) >= MAX_VALUES) return damaged
        if (slice.isOver) await slice.next()
      }
    }
  } catch (error) {
    rethrowUnlessDamage(error)
  }
  return damaged
}

function* damagedValues(file: RawFile, table: Table, leaf: RawPage): Generator<StoredValue> {
  const { pageBytes } = file.meta
  for (let at = 0; at < leaf.count; at++) {
    const { key, keyEnd, nodeKind, view } = leaf.select(at)
    const stored = file.value(leaf)
    // Skip intact values, and the empty entries that stand for long keys (long-keys.ts).
    if (stored.length === 0 || checkedValue(key, stored) !== null) continue
    const position = nodeKind === NodeKind.overflow ? u64(view, keyEnd) * pageBytes + PAGE_HEAD : leaf.number * pageBytes + keyEnd
    yield { table, key, position, stored: new Uint8Array(stored) }
  }
}

/** Returns a key's unverified value with its checksum, valid until the next read. */
export function storedValue({ file, check }: LmdbReader, table: Table, key: ByteString): Uint8Array | undefined {
  try {
    const { root, depth } = check.tree(table)
    const [leaf] = entriesWithPrefix(file, root, depth, key)
    return leaf?.key === key ? file.value(leaf) : undefined
  } catch (error) {
    return rethrowUnlessDamage(error)
  }
}

/** Returns the corrupt values for which `copies` has the original, with `stored` set to that original. */
export function restoredValues(damaged: readonly StoredValue[], copies: readonly Uint8Array[]): StoredValue[] {
  return damaged.flatMap((value) => {
    const stored = copies.find((copy) => isOriginal(value, copy))
    return stored === undefined ? [] : [{ ...value, stored }]
  })
}

function isOriginal({ key, stored }: StoredValue, copy: Uint8Array): boolean {
  const agree = (from: number, to?: number): boolean => Buffer.compare(copy.subarray(from, to), stored.subarray(from, to)) === 0
  return copy.length === stored.length && (agree(-CHECKSUM_BYTES) || agree(0, -CHECKSUM_BYTES)) && checkedValue(key, copy) !== null
}

/** Writes the values in place and syncs them. Returns false if there are none. */
export async function writeValues(fileSystem: FileSystem, path: string, values: readonly StoredValue[]): Promise<boolean> {
  if (values.length === 0) return false
  const handle = await fileSystem.open(path, 'readwrite')
  try {
    for (const { position, stored } of values) handle.write(position, stored)
    await handle.datasync()
    return true
  } finally {
    await handle.close()
  }
}
