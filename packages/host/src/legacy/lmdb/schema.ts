/**
 * The databases of a data file, and the record `applied` of the database `state`:
 *
 *     u64le applied index | u64le unit number | [u64le 1 = the staged changes are valid] | checksum
 */
import { TABLES } from '@balsa/machine/internal'

export const LONG_KEYS = 'longKeys'
export const CHANGE_BUFFER = 'changeBuffer'
export const STAGED = 'staged'
export const STATE = 'state'
export const STATE_KEY = 'applied'
/** Every database but `state`. The order is part of the digest record's format. */
export const DATABASES: readonly string[] = [...TABLES, LONG_KEYS, STAGED, CHANGE_BUFFER]
/** The only table whose changes the change buffer holds. */
export const BUFFERED_TABLE = 'current'

const NUMBER_BYTES = 8

export interface FileState {
  readonly appliedIndex: number
  readonly unit: number
  readonly isStaged: boolean
}

/** Decodes the state record, given without its checksum. `bytes` is undefined for a new file. */
export function decodeState(bytes: Uint8Array | undefined): FileState {
  if (bytes === undefined) return { appliedIndex: 0, unit: 0, isStaged: false }
  const view = Buffer.from(bytes)
  return {
    appliedIndex: Number(view.readBigUInt64LE(0)),
    unit: Number(view.readBigUInt64LE(NUMBER_BYTES)),
    isStaged: view.length > 2 * NUMBER_BYTES,
  }
}
