import type { FileSystem } from '@balsa/raft'

export interface LmdbBackendOptions {
  readonly fileSystem: FileSystem
  /** Made when it is missing. Nobody else may use it at the same time. */
  readonly directory: string
  /** A batch goes to the disk after this long at the latest, in ms. The log has it meanwhile. */
  readonly maxDelayMs?: number
  /** Bytes of address space that a file begins with; it grows by itself. For tests. */
  readonly mapBytes?: number
  /** A unit of more changes is handed to LMDB in many steps. For tests. */
  readonly largeUnitChanges?: number
  /** A generation of so many changes is written by a thread of its own. For tests. */
  readonly threadChanges?: number
  /** A data file up to this size goes to another member as it is. For tests. */
  readonly smallFileBytes?: number
}

/** Changes that go together change fewer pages. What is gathered at full speed is as much, and applied again as quickly after a crash. */
export const MAX_DELAY_MS = 5000
/** More of them are not handed over in one turn: some ms. */
export const LARGE_UNIT_CHANGES = 16_384
/** A larger data file goes to another member without its free pages if they are more than the others. */
export const SMALL_FILE_BYTES: number = 256 * 1024 * 1024
/** A generation of so many changes is worth a thread of its own. */
export const THREAD_CHANGES = 4096
