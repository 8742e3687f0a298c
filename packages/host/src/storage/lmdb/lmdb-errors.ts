import { dirname } from 'node:path'
import { BalsaError, messageOf } from '@balsa/raft'
import { codeOf } from '../../runtime/code-of.js'
import { freeDiskBytes } from '../../fs/disk-space.js'

/**
 * What LMDB calls its own findings about a file that is not as it was written (lmdb.h). MDB_PANIC (-30795) is none: the disk has failed
 * while one of the first pages was written, and the file is as it was before.
 */
const DAMAGE: ReadonlySet<number> = new Set([-30797, -30796, -30794, -30793])
const MAP_FULL = -30792
/** ENOSPC and EDQUOT. */
const NO_SPACE: ReadonlySet<number> = new Set([28, 122])
/**
 * EIO: also what LMDB makes of a write that the system has done only in part, because the disk is full or the file as long as it may be.
 */
const IO = 5
/** ENOMEM: the file is mapped as a whole, at the most that it may become. */
const NO_ADDRESS_SPACE = 12
/** Less than this is left of a disk that took only a part. */
const FULL_BYTES = 1024 * 1024

export const ADDRESS_SPACE_HINT =
  'The data file is memory-mapped. Raise the address space limit (ulimit -v, or LimitAS= in systemd), then restart the member.'

/** LMDB's own or the system's; 0 = none. */
export function numberOf(error: unknown): number {
  const code = codeOf(error)
  return typeof code === 'number' ? code : 0
}

/** The port's error for one of LMDB's: CORRUPT, DISK_FULL or IO_ERROR (all fatal), with the file and LMDB's words in the text. */
export function lmdbFailure(operation: string, path: string, cause: unknown): BalsaError {
  if (cause instanceof BalsaError) return cause
  const text = `${operation} ${path}: ${messageOf(cause)}`
  const number = numberOf(cause)
  if (DAMAGE.has(number)) {
    return new BalsaError('CORRUPT', text, { cause })
  }
  if (number === MAP_FULL || NO_SPACE.has(number) || (number === IO && (freeDiskBytes(dirname(path)) ?? FULL_BYTES) < FULL_BYTES))
    return new BalsaError('DISK_FULL', text, { cause, hint: 'Free space on this disk, then start the member again.' })
  const hint =
    number === NO_ADDRESS_SPACE
      ? ADDRESS_SPACE_HINT
      : 'Check the disk, its free space and the file size limit (ulimit -f), then restart the member.'
  return new BalsaError('IO_ERROR', text, { cause, hint })
}

/** For what LMDB has not noticed itself. */
export const damageIn = (path: string, what: string): BalsaError => new BalsaError('CORRUPT', `${path} is damaged: ${what}`)

export const newerFormat = (path: string, found: string): BalsaError =>
  new BalsaError('NEWER_VERSION', `cannot read ${path}: it was written by a newer version of Balsa (${found})`, {
    hint: 'Upgrade this member. The data is intact: do not delete it.',
  })

/** Repeats `attempt` while it rejects with DISK_FULL. */
export type RetryWhenFull = <Result>(attempt: () => Promise<Result>) => Promise<Result>
