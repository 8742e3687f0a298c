/**
 * The two places where an LMDB file holds changes that have not reached their tables.
 *
 * The change buffer holds changes of the table `current`, in partitions whose key ranges do not overlap. Later blocks are newer. Each
 * record ends with the u32le CRC-32 of its name and bytes.
 *
 *     directory        JSON: { partitions: [{ id, blocks }] }, in key order
 *     <id>/block/<n>   per change: u8 table | u8 1 = deletion | u16le key length | u32le value length | key | value with its checksum
 *
 * The staged changes are the rest of an interrupted large batch. They count only if the state record says so (schema.ts).
 *
 *     key      u64be number of the chunk | u32be number of a part of its bytes
 *     chunk    per change: u8 table | u8 kind: 0 put, 1 deletion, 2 removal of a long key's marker | bytes key | for a put: bytes value
 */
import { type ByteString, keyToString, type Table, TABLES } from '@balsa/machine/internal'
import { ByteReader } from '@balsa/util/internal'
import { crc32 } from '../../runtime/crc32.js'
import { CHECKSUM_BYTES, checkedValue } from './checksum.js'
import type { Tree } from './page-format.js'
import type { RawFile } from './raw-file.js'
import { BUFFERED_TABLE } from './schema.js'
import { entriesWithPrefix } from './tree-walk.js'

export interface LmdbChange {
  readonly table: Table
  readonly key: ByteString
  /** Null for a deletion. */
  readonly value: Uint8Array | null
}

interface BufferDirectory {
  readonly partitions: readonly { readonly id: number; readonly blocks: number }[]
}

const Kind = { put: 0, deletion: 1 } as const
const HEAD_BYTES = 8
const CHUNK_NUMBER_BYTES = 8

/** Yields each key's newest buffered change, in key order. It holds one partition in memory at a time; the writer limited their size. */
export function* bufferedChanges(file: RawFile, tree: Tree): Generator<LmdbChange, undefined> {
  if (tree.entries === 0) return
  const { partitions } = JSON.parse(bufferRecord(file, tree, 'directory').toString()) as BufferDirectory
  for (const { id, blocks } of partitions) {
    const newest = new Map<ByteString, LmdbChange>()
    for (let block = 0; block < blocks; block++)
      for (const change of decodeBlock(bufferRecord(file, tree, `${id}/block/${block}`))) newest.set(change.key, change)
    yield* [...newest.values()].sort((a, b) => (a.key < b.key ? -1 : 1))
  }
}

function bufferRecord(file: RawFile, { root, depth }: Tree, name: string): Buffer {
  const [leaf] = entriesWithPrefix(file, root, depth, name)
  if (leaf?.key !== name) file.fail(`"${name}" of the change buffer is missing`)
  const stored = file.value(leaf)
  const bytes = Buffer.from(stored.subarray(0, -CHECKSUM_BYTES))
  if (stored.readUInt32LE(bytes.length) !== crc32(bytes, crc32(name)))
    file.fail(`"${name}" of the change buffer does not match its checksum`)
  return bytes
}

function* decodeBlock(block: Buffer): Generator<LmdbChange, void> {
  for (let at = 0; at < block.length;) {
    const keyEnd = at + HEAD_BYTES + block.readUInt16LE(at + 2)
    const end = keyEnd + block.readUInt32LE(at + 4)
    const value = block[at + 1] === Kind.deletion ? null : new Uint8Array(block.subarray(keyEnd, end - CHECKSUM_BYTES))
    yield { table: BUFFERED_TABLE, key: block.toString('latin1', at + HEAD_BYTES, keyEnd), value }
    at = end
  }
}

/** Yields the staged changes one chunk at a time, in the order in which they were made. */
export function* stagedChanges(file: RawFile, { root, depth }: Tree): Generator<readonly LmdbChange[], void> {
  const parts: Uint8Array[] = []
  let chunk = ''
  for (const leaf of entriesWithPrefix(file, root, depth, '')) {
    if (!leaf.key.startsWith(chunk)) yield decodeChunk(parts.splice(0))
    chunk = leaf.key.slice(0, CHUNK_NUMBER_BYTES)
    parts.push(checkedValue(leaf.key, file.value(leaf))?.slice() ?? file.fail('a staged change does not match its checksum'))
  }
  yield decodeChunk(parts)
}

function decodeChunk(parts: readonly Uint8Array[]): LmdbChange[] {
  const changes: LmdbChange[] = []
  for (const reader = new ByteReader(new Uint8Array(Buffer.concat(parts)), 'staged changes'); reader.remaining > 0;) {
    const table = TABLES[reader.u8('table')] ?? reader.fail('table', 'unknown')
    const [kind, key] = [reader.u8('kind'), keyToString(reader.bytes('key'))]
    if (kind === Kind.put) changes.push({ table, key, value: reader.bytes('value') })
    else if (kind === Kind.deletion) changes.push({ table, key, value: null })
  }
  return changes
}
