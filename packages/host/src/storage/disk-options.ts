import type { Clock, FileSystem } from '@balsa/raft'
import type { IgnoredOptions } from '../legacy/ignored-options.js'
import type { FileContents } from '../legacy/lmdb/file-check.js'

/** The result of a successful verification of the data files. */
export interface Verification extends FileContents {
  readonly ms: number
}

export interface DiskBackendOptions extends IgnoredOptions {
  readonly fileSystem: FileSystem
  /** Created if it is missing. Only one backend may use it at a time. */
  readonly directory: string
  /** Background work shares the event loop fairly with other users of this clock. Default: a new `NodeClock`. */
  readonly clock?: Clock | undefined
  /** A batch is written to disk after this long at the latest. Default 5000. */
  readonly maxDelayMs?: number
  /** Called with the duration of each checkpoint. */
  readonly onCommit?: ((ms: number) => void) | undefined
  /** Called after each successful verification. A start verifies only a file that it converts. */
  readonly onVerified?: ((verification: Verification & { readonly occasion: 'start' | 'scrub' | 'request' }) => void) | undefined
  /** Called while `open` converts the data file of release 0.1.0 or 0.2.0: with 0 first, then every few milliseconds, and with 1 last. */
  readonly onConverting?: ((fraction: number) => void) | undefined
  /**
   * Makes a full disk survivable: writes are repeated through this function while reads continue. It must reject before `close` is
   * called. Without it, DISK_FULL fails the backend.
   */
  readonly retryWhenFull?: (<Result>(attempt: () => Promise<Result>) => Promise<Result>) | undefined
}
