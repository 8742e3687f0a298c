import { dirname } from 'node:path'
import { BalsaError, invariant, messageOf } from '@balsa/raft'
import { freeDiskBytes } from '../../fs/disk-space.js'
import type { CurrentFile } from '../current-file.js'
import { Unit } from '../memtable/memtable.js'
import { type FileSettings, LmdbFile } from '../lmdb/lmdb-file.js'
import { bringIn } from '../lmdb/single-pages.js'

export interface CopyOptions {
  readonly current: CurrentFile
  /** Nothing is written to it meanwhile. */
  readonly from: LmdbFile
  /** Of the copy. */
  readonly name: string
  readonly settings: FileSettings
  /** Asked before what takes long. */
  readonly isWanted: () => boolean
}

const MOST_SPARE_BYTES = 1024 * 1024 * 1024
const MEGABYTE = 1e6

/**
 * Free bytes without which no copy begins. The log lies on the same disk and grows for as long as the copy takes, and a member whose disk
 * is full ends. A small store asks for little: to defragment it may be how its disk gets room again.
 */
export const roomForCopy = (usedBytes: number): number => usedBytes + Math.min(usedBytes / 4, MOST_SPARE_BYTES)

function demandRoom({ path, usedBytes }: LmdbFile): void {
  const [neededBytes, freeBytes] = [roomForCopy(usedBytes), freeDiskBytes(dirname(path))]
  if (freeBytes !== null && freeBytes < neededBytes)
    throw new Error(
      `the copy needs ${Math.ceil(neededBytes / MEGABYTE)} MB on the disk, which has ${Math.floor(freeBytes / MEGABYTE)} MB free`,
    )
}

/**
 * What a data file holds, in a new one without free pages: durable, in the page cache, and open. LMDB never makes a file shorter: it keeps
 * every page that was needed once, for example for all that was written while somebody looked at one moment. Null = not wanted any more.
 * Throws UNAVAILABLE (refused); nothing is left of the copy then.
 */
export async function compactCopy({ current, from, name, settings, isWanted }: CopyOptions): Promise<LmdbFile | null> {
  const path = current.path(name)
  let copy: LmdbFile | null = null
  try {
    if (isWanted()) demandRoom(from)
    if (isWanted()) await from.copyTo(path)
    if (isWanted()) await current.sync(name)
    // It went past the page cache, and takes the place of a file that is in it.
    if (isWanted()) await bringIn(path, isWanted)
    if (!isWanted()) {
      await current.remove(name)
      return null
    }
    copy = LmdbFile.open({ path, ...settings })
    invariant(copy.appliedIndex === from.committedIndex, 'a copy is found as the original is', { appliedIndex: copy.appliedIndex })
    // LMDB ends the process when a large transaction looks for free pages in a file that has had transactions, and has none. A small one
    // leaves some.
    await copy.append(new Unit(copy.appliedIndex), copy.appliedIndex)
    return copy
  } catch (cause) {
    await copy?.close()
    // What cannot be removed now is removed at the next start.
    await current.remove(name).catch(() => undefined)
    throw new BalsaError('UNAVAILABLE', `defragmentation failed, the data file was not copied: ${messageOf(cause)}`, {
      cause,
      hint: 'The member keeps its current data file. Free disk space, then run `balsactl endpoint defrag`.',
    })
  }
}
