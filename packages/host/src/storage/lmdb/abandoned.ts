/**
 * LMDB 3.5.9 abandons some valid transactions, and leaves the file unchanged. The same transaction can fail again on the same file, so a
 * writer first commits `shiftFreeList`, and then repeats its own.
 *
 * One cause: `mdb_freelist_save` replaces the only record of a leaf just when its loaded free pages run out, and `mdb_page_alloc` walks
 * into the empty leaf. That reads out of bounds, and gives MDB_BAD_VALSIZE or a SIGSEGV, which only a fix in LMDB can prevent.
 */
import { codeOf } from '../../runtime/code-of.js'

/** MDB_NOTFOUND, MDB_TXN_FULL, MDB_BAD_TXN, MDB_BAD_VALSIZE and MDB_PROBLEM: what its free list code returns. None is an I/O error. */
const ABANDONED: ReadonlySet<unknown> = new Set([-30798, -30788, -30782, -30781, -30779])
const SCRATCH_KEY = 'scratch'

/** Of one transaction. After that the error is fatal. */
export const MAX_ATTEMPTS = 4

export const isAbandoned = (error: unknown): boolean => ABANDONED.has(codeOf(error))

interface StateTable {
  put(key: string, value: Uint8Array, version: number): unknown
  remove(key: string): unknown
}

/** Takes and frees a few pages without changing any data. Must run inside one transaction. */
export function shiftFreeList(state: StateTable): void {
  state.put(SCRATCH_KEY, new Uint8Array(1), 0)
  state.remove(SCRATCH_KEY)
}
