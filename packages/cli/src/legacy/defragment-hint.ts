import { BalsaError } from '@balsa/raft'

/** How a member refuses to defragment a full disk: in releases 0.3 to 0.5, and in 0.1 and 0.2. */
const NO_SPACE_TEXTS = /to rewrite the data files|the data file was not copied/
const HINT = 'the member is unchanged; free disk space (enlarge the disk, or delete keys and compact), then run this again'

/** Adds the hint about disk space to a failed defragmentation. Members up to release 0.5 send no hint, so only their text can tell. */
export function withDefragmentHint(error: BalsaError): BalsaError {
  if (error.hint !== undefined || !NO_SPACE_TEXTS.test(error.message)) return error
  return new BalsaError(error.code, error.message, { cause: error, hint: HINT })
}
