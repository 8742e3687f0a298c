import type { LogIndex, Term } from '../base/types.js'
import type { StateTransfer } from './shared-state.js'

/** A committed command on its way into the state machine. */
export interface AppliedCommand {
  readonly index: LogIndex
  readonly term: Term
  /** Cluster time in ms, stamped by the leader and never decreasing: the only clock `apply` may use. */
  readonly timeMs: number
  /** The bytes belong to the log: they may be kept, but not changed. Never a `Buffer`, whatever was proposed. */
  readonly command: Uint8Array
}

/**
 * The replicated state machine. `apply` must be deterministic (no clock, random numbers or unspecified iteration order): the
 * same commands in the same order give the same state and results on every member.
 */
export interface StateMachine<Result = unknown, Query = unknown, Answer = unknown> {
  /**
   * Applies commands in log order, each once per process, and returns one result per command. A throw stops the member, also after a
   * restart: report an invalid command as a result instead.
   * A returned promise is awaited before the next batch. Meanwhile replication continues, and linearizable reads and snapshots wait.
   * Stale reads may still call `query`, which must then answer from the state before the batch.
   * With expensive commands, call `isTimeUp` after each. Once it is true, `apply` may return the results so far; the other commands
   * come again in the next batch. Batch boundaries differ between members, so the state must not depend on them.
   */
  apply(batch: readonly AppliedCommand[], isTimeUp?: () => boolean): readonly Result[] | Promise<readonly Result[]>
  /** Reads applied state. Synchronous, so that nothing can be applied in between. */
  query(query: Query): Answer
  /** Captures the state synchronously. The chunks may be read later, while further commands are applied. */
  snapshot(): AsyncIterable<Uint8Array>
  /** Replaces the whole state. An empty stream means the empty state. */
  restore(chunks: AsyncIterable<Uint8Array>): Promise<void>
  /** Called after each batch. Return true to have a snapshot taken and the log compacted. */
  wantsSnapshot?(): boolean
  /** Whether this command would shrink the state. A leader whose disk has no room for a snapshot refuses all others with NO_SPACE. */
  freesSpace?(command: Uint8Array): boolean
  /** Called after each batch. Return true while clients watch this member: the leader then sends it entries without delay. */
  isWatched?(): boolean
  /** Absent or null: the state ends with the process, and is restored from snapshot and log at every start. */
  readonly durable?: DurableState | null
}

/**
 * A state that is on a disk of its own, with the index that belongs to it. It begins where it was, only what the log holds behind that is
 * applied, and to compact the log nothing has to be copied: a {@link reference} takes the place of the state in the snapshot.
 */
export interface DurableState {
  /** Everything up to this index of the log is in the state, and nothing behind it. After a loss of power: some such index that was. */
  readonly appliedIndex: number
  /** About as much as a peer would be sent that needs all of it: no more than a quarter of that is kept of the log for peers. */
  readonly sizeBytes: number
  /** Null when the next batch may come at once; otherwise resolves when the disk has caught up. Reads do not wait for it. */
  ready?(): Promise<void> | null
  /**
   * The log holds everything up to `index` on its disk. Nothing behind it may become durable in the state: else a state that is ahead of
   * its log could not be told from one whose log was exchanged.
   */
  logDurable(index: LogIndex): void
  /**
   * Called between two batches, when everything up to `index` is applied. Resolves when that is durable, and `appliedIndex` is at least
   * `index` also after the next start.
   */
  flush(index: LogIndex): Promise<void>
  /**
   * What stands in a snapshot of `index` in place of the state. `restore` takes it as well: then it has nothing to do, or throws CORRUPT
   * (fatal) when the own state is older than that.
   */
  reference(index: LogIndex): AsyncIterable<Uint8Array>
  /** How a peer that needs all of the state gets it as it is. Absent: it gets a snapshot. All members have it, or none. */
  readonly transfer?: StateTransfer
  /**
   * True while a peer, or this member after a rollback, may be unable to read the state's files. Snapshots then hold the whole state
   * instead of a reference, and peers get a snapshot. `transfer` still receives.
   */
  readonly needsWholeSnapshots?: boolean
}
