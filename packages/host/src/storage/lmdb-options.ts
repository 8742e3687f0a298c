import type { FileSystem } from '@balsa/raft'
import { BUFFER_LIMITS, type BufferLimits } from './change-buffer/limits.js'
import type { Overgrown } from './maintenance/growth.js'
import type { Verification } from './integrity/verify.js'
import type { RetryWhenFull } from './lmdb/lmdb-errors.js'

/** From how much on something is done in another way. Tests lower them. */
export interface Thresholds {
  /** A unit of more changes is handed to LMDB in many steps: in one turn that would take some ms. */
  readonly largeUnitChanges: number
  /** So is one of more bytes; they are packed for the thread piece by piece. */
  readonly largeUnitBytes: number
  /**
   * The writer thread flushes a memtable of this many changes, or of 2 KiB for each. It needs one transaction. LMDB's own writer uses many,
   * and each of them loads the free list again.
   */
  readonly threadChanges: number
  /** A larger data file goes to another member without its free pages if they are more than the others. */
  readonly smallFileBytes: number
  /** A data file that has grown by so much while more than half of it was free is defragmented. */
  readonly needlessBytes: number
  readonly buffer: BufferLimits
}

export const THRESHOLDS: Thresholds = {
  largeUnitChanges: 16_384,
  largeUnitBytes: 4 * 1024 * 1024,
  threadChanges: 512,
  smallFileBytes: 256 * 1024 * 1024,
  needlessBytes: 1024 * 1024 * 1024,
  buffer: BUFFER_LIMITS,
}

export interface LmdbBackendOptions extends Partial<Thresholds> {
  readonly fileSystem: FileSystem
  /** Made when it is missing. Nobody else may use it at the same time. */
  readonly directory: string
  /** A batch goes to the disk after this long at the latest, in ms. The log has it meanwhile. */
  readonly maxDelayMs?: number
  /** Bytes of address space that a file begins with; it grows by itself. For tests. */
  readonly mapBytes?: number
  /** Told when the backend begins to defragment by itself. */
  readonly onOvergrown?: ((overgrown: Overgrown) => void) | undefined
  /** Called with the duration of each flush of a memtable to the data file. */
  readonly onCommit?: ((ms: number) => void) | undefined
  /** Called after each successful verification of the data file. */
  readonly onVerified?: ((verification: Verification & { readonly occasion: 'start' | 'scrub' | 'request' }) => void) | undefined
  /**
   * Makes a full disk survivable: commits are repeated through this function while reads continue. It must reject before `close` is
   * called. Without it, DISK_FULL fails the backend.
   */
  readonly retryWhenFull?: RetryWhenFull | undefined
}

/** Changes that go together change fewer pages. What is gathered at full speed is as much, and applied again as quickly after a crash. */
export const MAX_DELAY_MS = 5000
