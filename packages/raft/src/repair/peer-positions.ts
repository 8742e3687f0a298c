/**
 * The file `peer-positions`: the highest durable log position that each peer has reported.
 *
 *   u32 crc over the rest | varints: format (1), clusterId, own incarnation, then for each peer: id, term, sequence
 *
 * It is evidence, not a promise. A stale or missing row only weakens rollback detection, so an unreadable file counts as empty.
 */
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import { LostLogError } from '../core/lost-log.js'
import { viewOf } from '../log/record.js'
import { readFile, replaceFile } from '../log/replace-file.js'
import { asMemberId, formatId, type MemberId } from '../base/types.js'
import type { MemberFiles } from './files.js'
import { type Position, readPosition, writePosition } from './messages.js'

const NAME = 'peer-positions'
const FORMAT = 1

export const NO_POSITION: Position = { term: 0, sequence: 0 }

export const isBeyond = (a: Position, b: Position): boolean => (a.term - b.term || a.sequence - b.sequence) > 0

/** Returns a rollback error if `peer` remembers a position past `own`, the end of this member's log. Otherwise null. */
export function detectRollback(directory: string, own: Position, peer: MemberId, remembered: Position): LostLogError | null {
  if (!isBeyond(remembered, own)) return null
  const text = ({ term, sequence }: Position): string => `term ${term}, record ${sequence}`
  const found = `its log ended at ${text(own)}, but member ${formatId(peer)} has seen it at ${text(remembered)}`
  return new LostLogError(`${directory} is an older copy or has lost writes: ${found}`, 'peer')
}

const headOf = ({ identity }: MemberFiles): number[] => [FORMAT, identity.clusterId, identity.incarnation]

export async function loadPositions(files: MemberFiles): Promise<Map<MemberId, Position>> {
  const { fileSystem, directory, crc32 } = files
  const positions = new Map<MemberId, Position>()
  if (!(await fileSystem.exists(`${directory}/${NAME}`))) return positions
  const bytes = await readFile(fileSystem, `${directory}/${NAME}`)
  if (bytes.length <= 4 || viewOf(bytes).getUint32(0, true) !== crc32(bytes.subarray(4))) return positions
  const reader = new ByteReader(bytes.subarray(4), NAME)
  if (headOf(files).some((value) => reader.varint('head') !== value)) return positions
  while (reader.remaining > 0) positions.set(asMemberId(reader.varint('id')), readPosition(reader))
  return positions
}

/**
 * Must finish before a directory takes another member id. A peer compares what a new id remembers with its log at its own startup, so it
 * would take a later position for proof of a rollback.
 */
export async function forgetPositions({ fileSystem, directory }: Pick<MemberFiles, 'fileSystem' | 'directory'>): Promise<void> {
  if (await fileSystem.exists(`${directory}/${NAME}`)) await replaceFile(fileSystem, directory, NAME, new Uint8Array(0))
}

export function savePositions(files: MemberFiles, positions: ReadonlyMap<MemberId, Position>): Promise<void> {
  const writer = new ByteWriter()
  writer.u32(0)
  for (const value of headOf(files)) writer.varint(value)
  for (const [id, position] of positions) {
    writer.varint(id)
    writePosition(writer, position)
  }
  const bytes = writer.take()
  viewOf(bytes).setUint32(0, files.crc32(bytes.subarray(4)), true)
  return replaceFile(files.fileSystem, files.directory, NAME, bytes)
}
