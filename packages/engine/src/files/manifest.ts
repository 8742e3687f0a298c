/**
 * The manifest names one checkpoint. It is the root of all checksums, and is replaced by a rename. The file holds two copies of:
 *
 *     "BALSASEG" | u8 version 1 | varint generation, applied index, used bytes
 *     for each table: u8 has root | [link (tree/node.ts)]
 *     varint count | for each segment: varint id | u8 holds nodes | varint length | u32 CRC-32 | varint live bytes
 *     zeros, so that each copy fills whole sectors | u32 CRC-32 of all the above
 *
 * The generation is in the name of every segment. A state that replaces this one is built beside it, under a higher generation.
 */
import { bytesEqual, keyFromString, newerVersion, TABLES } from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import { type EngineContext, corrupt, hasCode } from '../context.js'
import { type Roots, readLink, writeLink } from '../tree/node.js'
import { setU32, u32At } from './pointer.js'
import { type SegmentInfo, segmentName } from './segment.js'

export interface Manifest {
  readonly generation: number
  readonly appliedIndex: number
  readonly usedBytes: number
  readonly roots: Roots
  readonly segments: readonly SegmentInfo[]
}

export const MANIFEST = 'MANIFEST'
export const MAGIC: Uint8Array = keyFromString('BALSASEG')
export const MAX_MANIFEST_BYTES: number = 4 * 1024 * 1024
const VERSION = 1

export const emptyManifest = (generation: number): Manifest => ({
  generation,
  appliedIndex: 0,
  usedBytes: 0,
  roots: TABLES.map(() => null),
  segments: [],
})

export const byAge = (a: Manifest, b: Manifest): number => a.generation - b.generation || a.appliedIndex - b.appliedIndex

export function encodeManifest({ crc32, limits }: EngineContext, manifest: Manifest, unitBytes: number = limits.sectorBytes): Uint8Array {
  const writer = new ByteWriter()
  writer.raw(MAGIC)
  writer.u8(VERSION)
  for (const number of [manifest.generation, manifest.appliedIndex, manifest.usedBytes]) writer.varint(number)
  for (const root of manifest.roots) {
    writer.boolean(root !== null)
    if (root !== null) writeLink(writer, root)
  }
  writer.varint(manifest.segments.length)
  for (const { id, holdsNodes, length, crc, liveBytes } of manifest.segments) {
    writer.varint(id)
    writer.boolean(holdsNodes)
    writer.varint(length)
    writer.u32(crc)
    writer.varint(liveBytes)
  }
  writer.u32(0)
  writer.raw(new Uint8Array(Math.ceil(writer.length / unitBytes) * unitBytes - writer.length))
  const bytes = writer.take()
  setU32(bytes, bytes.length - 4, crc32(bytes.subarray(0, -4)))
  return bytes
}

/** Returns the manifest, or null if the bytes are not an intact copy. @throws NEWER_VERSION */
export function decodeManifest({ crc32 }: EngineContext, bytes: Uint8Array): Manifest | null {
  const body = bytes.subarray(0, -4)
  if (!bytesEqual(body.subarray(0, MAGIC.length), MAGIC) || crc32(body) !== u32At(bytes, body.length)) return null
  try {
    return parse(new ByteReader(body.subarray(MAGIC.length), 'manifest'))
  } catch (error) {
    if (hasCode(error, 'MALFORMED')) return null
    throw error
  }
}

function parse(reader: ByteReader): Manifest {
  const version = reader.u8('version')
  if (version > VERSION) throw newerVersion('the key/value state', `its manifest has format ${version}`)
  const manifest = {
    generation: reader.varint('generation'),
    appliedIndex: reader.varint('applied index'),
    usedBytes: reader.varint('used bytes'),
    roots: TABLES.map(() => (reader.boolean('has root') ? readLink(reader) : null)),
    segments: Array.from({ length: reader.count('segments') }, () => ({
      id: reader.varint('id'),
      holdsNodes: reader.boolean('holds nodes'),
      length: reader.varint('length'),
      crc: reader.u32('checksum'),
      liveBytes: reader.varint('live bytes'),
    })),
  }
  if (new Set(manifest.segments.map(({ id }) => id)).size < manifest.segments.length) reader.fail('segments', 'an id is repeated')
  return manifest
}

/** Reads a manifest file. `isIntact` is false if one of its two copies is corrupt or stale. @throws CORRUPT if neither is usable. */
export async function readManifest(context: EngineContext, name: string): Promise<Manifest & { readonly isIntact: boolean }> {
  const handle = await context.retry(() => context.fileSystem.open(context.path(name), 'read'))
  try {
    const half = Math.min(Math.floor((await handle.size()) / 2), MAX_MANIFEST_BYTES)
    const copies: (Manifest | null)[] = []
    let failure: BalsaError | undefined
    for (const position of [0, half]) {
      try {
        copies.push(decodeManifest(context, await handle.read(position, half)))
      } catch (error) {
        if (!hasCode(error, 'IO_ERROR') || failure !== undefined) throw error
        failure = error
      }
    }
    const [manifest, spare] = copies.filter((copy) => copy !== null)
    if (manifest === undefined) throw corrupt(handle.path, failure?.message ?? 'wrong checksum')
    // The copies can differ: after a lost write, a sector may still hold an earlier manifest.
    if (spare !== undefined && !bytesEqual(encodeManifest(context, manifest), encodeManifest(context, spare))) {
      const chosen = await chooseCopy(context, [manifest, spare])
      if (chosen === undefined) throw corrupt(handle.path, 'its two copies differ')
      return { ...chosen, isIntact: false }
    }
    return { ...manifest, isIntact: spare !== undefined }
  } finally {
    await handle.close()
  }
}

/**
 * Chooses between two differing manifest copies: the newest with an intact tree root in these files (a copy may be from another store).
 * Further damage is left to repair, because choosing the older copy would delete the newer copy's segments.
 */
async function chooseCopy(context: EngineContext, copies: readonly Manifest[]): Promise<Manifest | undefined> {
  const candidates: { readonly manifest: Manifest; readonly missingFiles: number }[] = []
  for (const manifest of copies) {
    if (!(await hasIntactRoot(context, manifest))) continue
    const paths = manifest.segments.map(({ id }) => context.path(segmentName(manifest.generation, id)))
    const found = await Promise.all(paths.map((path) => context.fileSystem.exists(path)))
    candidates.push({ manifest, missingFiles: found.filter((exists) => !exists).length })
  }
  // Choose the newest manifest, and on a tie the one with the fewest missing files. Ties occur because reclaiming space writes a second
  // manifest at the same index, and then deletes files that the first manifest lists.
  return candidates.sort((a, b) => byAge(b.manifest, a.manifest) || a.missingFiles - b.missingFiles)[0]?.manifest
}

export async function hasIntactRoot(context: EngineContext, { generation, roots }: Manifest): Promise<boolean> {
  for (const root of roots.filter((link) => link !== null)) {
    const path = context.path(segmentName(generation, root.segment))
    if (!(await context.fileSystem.exists(path))) continue
    const handle = await context.retry(() => context.fileSystem.open(path, 'read'))
    try {
      for (const offset of [root.offset, root.offset + root.spacing])
        if (context.crc32(await handle.read(offset, root.length)) === root.crc) return true
    } finally {
      await handle.close()
    }
  }
  return false
}

/** Writes a manifest file atomically and durably. The segments that it lists must already be durable. */
export async function writeManifest(context: EngineContext, name: string, manifest: Manifest): Promise<void> {
  const { fileSystem, retry, directory } = context
  const bytes = encodeManifest(context, manifest)
  const temporary = context.path(`${manifest.generation}.tmp`)
  const handle = await retry(() => fileSystem.open(temporary, 'create'))
  try {
    for (const position of [0, bytes.length]) await retry(() => handle.write(position, bytes))
    await handle.datasync()
  } finally {
    await handle.close()
  }
  await retry(() => fileSystem.rename(temporary, context.path(name)))
  await fileSystem.syncDirectory(directory)
}
