import type { SharedState } from '../ports/shared-state.js'
import type { PersistEffect, RecoveredState } from '../core/effects.js'
import type { Configuration, Entry, LogIndex, SnapshotMeta, Term } from '../base/types.js'

/** A member's persistent state: log, hard state and snapshots. `DurableStorage` implements it on the FileSystem port. */
export interface Storage {
  readonly recovered: Omit<RecoveredState, 'tail'>
  /** The latest recovered entries, contiguous up to the last index. Storage drops its reference, so a second call returns none. */
  takeTail(): readonly Entry[]
  /**
   * Makes the effect durable, and resolves in call order. Effects that arrive during an fsync share the next write and fsync (group
   * commit). Returns null if this and all earlier effects are already durable. A rejection is fatal, and all later calls fail too.
   */
  persist(effect: PersistEffect): Promise<void> | null
  /**
   * Durable or pending entries from..to (inclusive), contiguous from `from`, at least one, about `maxBytes` of payload. Empty when
   * compacted.
   */
  readEntries(from: LogIndex, to: LogIndex, maxBytes: number): Promise<readonly Entry[]>
  /** Bytes of log that a compaction up to now would free. */
  readonly logBytes: number
  readonly snapshots: SnapshotStore
  close(): Promise<void>
}

export interface SnapshotDescription {
  readonly index: LogIndex
  readonly term: Term
  readonly timeMs: number
  readonly configuration: Configuration
}

export interface SnapshotStore {
  /** The newest installed snapshot. */
  readonly latest: SnapshotMeta | null
  /** Whether its file has been destroyed or found corrupt, so that a snapshot on request must be written even at the same index. */
  readonly isLatestLost?: boolean
  /**
   * Writes a local snapshot, and resolves when it is durable and installed. Older files are deleted once they have no readers. Without
   * chunks it writes a witness's snapshot, whose size and checksum are always reported as 0. `replace` allows replacing a snapshot at the
   * same index. With `mayGiveUp`, a file that does not fit is deleted, and the write fails with DISK_FULL instead of waiting for space.
   */
  write(
    description: SnapshotDescription,
    chunks: AsyncIterable<Uint8Array> | null,
    replace?: boolean,
    mayGiveUp?: boolean,
  ): Promise<SnapshotMeta>
  /** The state machine's bytes of an installed snapshot, verified chunk by chunk; throws CORRUPT (fatal). */
  readState(meta: SnapshotMeta): AsyncIterable<Uint8Array>
  /** Raw bytes of the file for a transfer. Fails with COMPACTED (refused) when the file is gone. */
  readFile(meta: SnapshotMeta, offset: number, length: number): Promise<Uint8Array>
  /**
   * Like `readFile`, but keeps the file until `close`, even if a newer snapshot is installed. A corrupt file counts as lost from then on,
   * and the read fails with UNAVAILABLE (refused).
   */
  share?(meta: SnapshotMeta): Pick<SharedState, 'read' | 'close'>
  /**
   * Stores a chunk of a snapshot file. Resolves to the next expected offset, so that a transfer can resume after a restart, a leader
   * change, a duplicate or a gap. Resolves to `complete` when the file is verified and durable; `persist` then installs it. A wrong
   * checksum restarts the transfer at 0. A witness's snapshot is complete at once. For a direct state transfer, see `adopt`.
   */
  receive(meta: SnapshotMeta, offset: number, data: Uint8Array, done: boolean): Promise<number | 'complete'>
  /**
   * Stores the reference `chunks` to a state that the state machine received directly (`meta.form` is `state`). As with `receive`, the
   * snapshot is then durable but not installed.
   */
  adopt(meta: SnapshotMeta, chunks: AsyncIterable<Uint8Array>): Promise<void>
}
