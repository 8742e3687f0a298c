/** Reads the intact records of a log that may be corrupt or in use. The results may include entries that were later overwritten. */
import {
  alignToSector,
  BATCH_HEADER_BYTES,
  type BatchHeader,
  type DecodedRecord,
  decodeBatchHeader,
  decodeRecord,
  entryRecordBytes,
  getU64,
  type LogRecord,
  peekRecordBytes,
  RECORD_HEADER_BYTES,
  RecordType,
  SECTOR_BYTES,
  viewOf,
} from '../log/record.js'
import { configurationAt } from '../base/stored-configuration.js'
import { readFile } from '../log/replace-file.js'
import { decodeSegmentHeader, FIRST_BATCH_OFFSET, type SegmentHeader, segmentNameIn, segmentNumbers } from '../log/segment.js'
import { MAX_BATCH_BYTES } from '../log/segment-writer.js'
import type { Crc32 } from '../ports/checksum.js'
import type { Transport } from '../ports/transport.js'
import { type Configuration, type Entry, EntryType, type MemberId } from '../base/types.js'
import { type MemberFiles, nullIfDamaged } from './files.js'
import { type Fetch, sendRepairMessage } from './messages.js'

/** Offsets in a record; see record.ts. */
const TYPE_AT = 8
const ENTRY_TYPE_AT = RECORD_HEADER_BYTES + 24

export function intactRecord(bytes: Uint8Array, at: number, crc32: Crc32): DecodedRecord | null {
  try {
    return decodeRecord(bytes, at, crc32, () => 'the log')
  } catch (error) {
    return nullIfDamaged(error)
  }
}

export function intactHeader(bytes: Uint8Array, path: string, crc32: Crc32): SegmentHeader | null {
  try {
    return decodeSegmentHeader(bytes, path, crc32)
  } catch (error) {
    return nullIfDamaged(error)
  }
}

export interface SalvagedSegment {
  readonly number: number
  readonly bytes: Uint8Array
  /** Whether the segment header is intact and the file has its full length. */
  readonly isComplete: boolean
  /** The intact headers of batches and sync markers. */
  readonly batches: readonly BatchHeader[]
}

/** Yields the log segments, oldest first, with only one in memory at a time. */
export async function* salvageSegments({ fileSystem, logDirectory, crc32, identity }: MemberFiles): AsyncGenerator<SalvagedSegment> {
  const names = await fileSystem.list(logDirectory)
  for (const number of segmentNumbers(names)) {
    const path = `${logDirectory}/${segmentNameIn(names, number)}`
    const bytes = await readFile(fileSystem, path)
    const { salt = identity.incarnation >>> 0, capacity } = intactHeader(bytes, path, crc32) ?? {}
    const batches: BatchHeader[] = []
    for (let offset = FIRST_BATCH_OFFSET; offset < bytes.length; offset += SECTOR_BYTES) {
      const header = decodeBatchHeader(bytes, offset, crc32)
      if (header?.segment !== number || header.salt !== salt || header.offset !== offset) continue
      batches.push(header)
      offset = alignToSector(offset + BATCH_HEADER_BYTES + header.bodyBytes) - SECTOR_BYTES
    }
    yield { number, bytes, isComplete: capacity === bytes.length, batches }
  }
}

/** Visits head records and the entries that `wants` selects, in write order. `wants` runs before the checksum is verified, for speed. */
async function scan(
  files: MemberFiles,
  wants: (index: number, type: number) => boolean,
  visit: (record: LogRecord) => void,
): Promise<void> {
  const { crc32 } = files
  for await (const { bytes, batches } of salvageSegments(files)) {
    const view = viewOf(bytes)
    for (const { offset, bodyBytes } of batches) {
      const end = Math.min(bytes.length, offset + BATCH_HEADER_BYTES + bodyBytes)
      for (let at = offset + BATCH_HEADER_BYTES; at + ENTRY_TYPE_AT < end; at += peekRecordBytes(bytes, at) ?? end) {
        const isWanted =
          bytes[at + TYPE_AT] === RecordType.head || wants(getU64(view, at + RECORD_HEADER_BYTES), view.getUint8(at + ENTRY_TYPE_AT))
        const decoded = isWanted ? intactRecord(bytes, at, crc32) : null
        if (decoded !== null) visit(decoded.record)
      }
    }
  }
}

export interface SalvagedMembership {
  /** The configuration in the oldest readable segment head. It is either the initial or a committed configuration. */
  base: Configuration | null
  /** The newest readable configuration. It is used only to find the peers to ask. */
  newest: Configuration | null
}

export async function salvageMembership(files: MemberFiles): Promise<SalvagedMembership> {
  const found: SalvagedMembership = { base: null, newest: null }
  let inLog: Configuration | null = null
  const visit = (record: LogRecord): void => {
    if (record.type === 'entry') inLog = configurationAt(record.entry.payload, files.logDirectory)
    if (record.type !== 'head') return
    found.base ??= record.head.configuration
    found.newest = record.head.configuration
  }
  await scan(files, (_, type) => type === EntryType.configuration, visit)
  return { base: found.base, newest: inLog ?? found.newest }
}

export async function salvageEntries(
  files: MemberFiles,
  { from, count }: Fetch,
): Promise<{ base: Configuration | null; entries: Entry[] }> {
  const entries = new Map<number, Entry>()
  let base: Configuration | null = null
  let bytes = 0
  const visit = (record: LogRecord): void => {
    if (record.type === 'head') base ??= record.head.configuration
    if (record.type !== 'entry') return
    const { entry } = record
    bytes += entryRecordBytes(entry)
    entries.set(entry.index, { ...entry, payload: new Uint8Array(entry.payload) })
  }
  await scan(
    files,
    (index, type) => index >= from && index < from + count && type !== EntryType.stripped && bytes < 2 * MAX_BATCH_BYTES,
    visit,
  )
  return { base, entries: [...entries.values()] }
}

/** Answers `fetch` requests from the files, one at a time for each peer. */
export class FetchServer {
  readonly #files: MemberFiles
  readonly #transport: Transport
  readonly #isDamaged: boolean
  readonly #serving = new Map<MemberId, Promise<void>>()

  constructor(files: MemberFiles, transport: Transport, isDamaged: boolean) {
    this.#files = files
    this.#transport = transport
    this.#isDamaged = isDamaged
  }

  serve(peer: MemberId, request: Fetch): void {
    if (this.#serving.has(peer)) return
    const served = this.#answer(peer, request)
      // Ignore failures: compaction may remove a segment during the scan, and the peer retries.
      .catch(() => undefined)
      .finally(() => this.#serving.delete(peer))
    this.#serving.set(peer, served)
  }

  async #answer(peer: MemberId, request: Fetch): Promise<void> {
    const found = await salvageEntries(this.#files, request)
    const copies = request.values?.length ? await this.#files.statePatcher?.copiesFor(request.values) : undefined
    const values = copies ?? new Uint8Array(0)
    sendRepairMessage(this.#transport, peer, { kind: 'fetched', from: request.from, isDamaged: this.#isDamaged, ...found, values })
  }

  async idle(): Promise<void> {
    await Promise.all(this.#serving.values())
  }
}
