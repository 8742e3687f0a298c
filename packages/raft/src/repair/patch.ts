/**
 * Restores a damaged batch of the log from its intact records and from copies of the other entries.
 *
 * Safety: the batch is encoded again and accepted only if it reproduces a checksum that this member stored when it wrote the batch. The
 * log is then byte for byte what it was, so every promise still holds, whoever supplied the entries and whether or not they are
 * committed. No leader is needed. The segment is replaced by a rename, so a crash leaves the damaged or the repaired file.
 *
 * A patch cannot restore a term or vote record, or a batch whose header and records are both destroyed.
 */
import { invariant } from '@balsa/util/internal'
import {
  BATCH_HEADER_BYTES,
  BatchEncoder,
  type BatchPlace,
  decodeBatchHeader,
  type LogRecord,
  SECTOR_BYTES,
  viewOf,
} from '../log/record.js'
import { readFile, replaceFile } from '../log/replace-file.js'
import { segmentNameIn, segmentNumbers } from '../log/segment.js'
import { type ScannedBatch, SegmentScanner } from '../log/segment-scanner.js'
import { readStore } from '../log/survey.js'
import type { Crc32 } from '../ports/checksum.js'
import type { Entry } from '../base/types.js'
import { type MemberFiles, nullIfDamaged, QUARANTINE_SUFFIX, removeQuarantined } from './files.js'
import type { Fetch } from './messages.js'
import { intactHeader, intactRecord } from './salvage.js'

/** Offsets of the two checksums in a batch header; see record.ts. The first covers the second. */
const CHECKSUMS_AT = [0, 48]

interface BatchSite {
  readonly bytes: Uint8Array
  readonly place: BatchPlace
  readonly firstSequence: number
  /** The last log index before this batch. */
  readonly lastIndex: number
  /** The number of records in the batch. Null if the batch header is corrupt. */
  readonly records: number | null
}

export interface DamagedBatch extends BatchSite {
  /** The entries to ask peers for. */
  readonly request: Fetch
}

/** Returns the first unreadable batch that still has a checksum to verify a repair against. Null if the log is intact. */
export async function nextPatch(files: MemberFiles): Promise<DamagedBatch | null> {
  if ((await readStore(files).catch(nullIfDamaged)) !== null) return null
  const names = await files.fileSystem.list(files.logDirectory)
  for (const segment of segmentNumbers(names)) {
    const site = await findInvalidBatch(files, segment, segmentNameIn(names, segment)).catch(nullIfDamaged)
    if (site === null) continue
    let from = 0
    const rebuilt = rebuild(site, files.crc32, (index) => void (from = index))
    if (rebuilt !== null || from > 0) return { ...site, request: { kind: 'fetch', from, count: site.records ?? 0 } }
  }
  return null
}

async function findInvalidBatch(
  { fileSystem, logDirectory, crc32 }: MemberFiles,
  segment: number,
  name: string,
): Promise<BatchSite | null> {
  const handle = await fileSystem.open(`${logDirectory}/${name}`, 'read')
  try {
    const header = intactHeader(await handle.read(0, SECTOR_BYTES), handle.path, crc32)
    if (header?.segment !== segment || header.capacity !== (await handle.size())) return null
    const scanner = new SegmentScanner(handle, header, crc32)
    let lastIndex = 0
    for (let batch = await scanner.next(); batch !== null; batch = await scanner.next()) lastIndex = endOfBatch(batch, lastIndex, crc32)
    if (scanner.stoppedAt !== 'invalid') return null
    const bytes = await readFile(fileSystem, handle.path)
    const place = { segment, salt: header.salt, number: scanner.nextBatch, offset: scanner.offset }
    const stored = decodeBatchHeader(bytes, place.offset, crc32)
    // A valid header of another batch is stale or misdirected, so its checksums cannot verify a repair.
    if (stored !== null && (stored.segment !== segment || stored.number !== place.number)) return null
    return { bytes, place, firstSequence: scanner.nextSequence, lastIndex, records: stored?.records ?? null }
  } finally {
    await handle.close()
  }
}

function endAfter(record: LogRecord, lastIndex: number): number {
  if (record.type === 'hardState') return lastIndex
  return record.type === 'entry' ? record.entry.index : record.head.lastIndex
}

function endOfBatch({ bytes, bodyStart, header }: ScannedBatch, before: number, crc32: Crc32): number {
  let lastIndex = before
  for (let at = bodyStart; at < bodyStart + header.bodyBytes;) {
    const decoded = intactRecord(bytes, at, crc32)
    if (decoded === null) break
    lastIndex = endAfter(decoded.record, lastIndex)
    at += decoded.size
  }
  return lastIndex
}

/** Re-encodes the batch, assuming that each corrupt record is the next entry. Returns null unless a stored checksum matches. */
function rebuild(site: BatchSite, crc32: Crc32, copyOf: (index: number) => Entry | undefined): Uint8Array | null {
  const { bytes, place, records } = site
  const encoder = new BatchEncoder(crc32, SECTOR_BYTES)
  encoder.begin(site.firstSequence)
  for (let { lastIndex } = site, isLast = false; !isLast;) {
    const intact = intactRecord(bytes, place.offset + encoder.usedBytes, crc32)
    let record = intact?.record
    if (record === undefined) {
      const entry = records === null ? undefined : copyOf(lastIndex + 1)
      if (entry === undefined) return null
      record = { type: 'entry', entry }
    }
    addRecord(encoder, record)
    lastIndex = endAfter(record, lastIndex)
    isLast = records === null ? intact?.lastInBatch === true : encoder.records >= records
  }
  const batch = encoder.finish(place)
  const stored = viewOf(bytes.subarray(place.offset, place.offset + BATCH_HEADER_BYTES))
  return CHECKSUMS_AT.some((at) => stored.getUint32(at) === viewOf(batch).getUint32(at)) ? batch : null
}

function addRecord(encoder: BatchEncoder, record: LogRecord): void {
  if (record.type === 'entry') encoder.addEntry(record.entry)
  else if (record.type === 'head') encoder.addHead(record.head)
  else encoder.addHardState(record.hardState)
}

/** One list of entries for each peer. */
type Sources = readonly (readonly Entry[])[]

/** The original bytes of the batch, or null if `sources` do not suffice. */
export function restoreBatch(damaged: DamagedBatch, sources: Sources, crc32: Crc32): Uint8Array | null {
  // Peers may have different uncommitted entries, so try once per peer, preferring that peer's entries.
  for (const preferred of sources.length === 0 ? [[]] : sources) {
    const copies = new Map<number, Entry>([...sources.flat(), ...preferred].map((entry) => [entry.index, entry]))
    const batch = rebuild(damaged, crc32, (index) => copies.get(index))
    if (batch !== null) return batch
  }
  return null
}

/** Repairs the batch on disk if `sources` suffice. Returns whether they did. */
export async function patchBatch(
  { fileSystem, logDirectory, crc32 }: MemberFiles,
  damaged: DamagedBatch,
  sources: Sources,
): Promise<boolean> {
  const batch = restoreBatch(damaged, sources, crc32)
  if (batch === null) return false
  const { offset } = damaged.place
  const fits = offset >= SECTOR_BYTES && offset + batch.length <= damaged.bytes.length
  invariant(fits, 'a restored batch lies inside its segment, after the header', { ...damaged.place, bytes: batch.length })
  const name = segmentNameIn(await fileSystem.list(logDirectory), damaged.place.segment)
  await removeQuarantined(fileSystem, logDirectory)
  await replaceFile(fileSystem, logDirectory, name + QUARANTINE_SUFFIX, damaged.bytes)
  const repaired = new Uint8Array(damaged.bytes)
  repaired.set(batch, offset)
  await replaceFile(fileSystem, logDirectory, name, repaired)
  return true
}
