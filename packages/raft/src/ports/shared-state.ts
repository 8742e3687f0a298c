import type { LogIndex } from '../base/types.js'

/**
 * Transfers a durable state to another member in its on-disk form, without decoding it. Only the state machine interprets the bytes, so
 * sender and receiver must run the same kind of state machine.
 */
export interface StateTransfer {
  /**
   * Returns a point-in-time view, which stays readable while the state changes. Resolves once everything up to its index is durable here.
   * It must include all that an earlier `flush` has covered. The caller must close it, because an open view may hold disk space.
   */
  share(): Promise<SharedState>
  /**
   * Starts receiving another member's state alongside this member's own, and abandons any unfinished earlier transfer. `DISK_FULL` and
   * `IO_ERROR` (fatal) leave this member's state unchanged.
   */
  receive(index: LogIndex): Promise<IncomingState>
}

/** A point-in-time view of a state that is being sent to a peer. */
export interface SharedState {
  /** The state includes exactly the log entries up to this index. */
  readonly index: number
  /** The number of bytes to send. */
  readonly sizeBytes: number
  /** Reads exactly `length` bytes at `offset`. A range may be read again, and then gives equivalent but not always identical bytes. */
  read(offset: number, length: number): Promise<Uint8Array>
  /** Takes back a buffer from `read` after it has been sent, so that its memory can be reused. */
  giveBack?(data: Uint8Array): void
  /** Releases the view. May be called again. */
  close(): void
}

/** A state that is being received from a peer. */
export interface IncomingState {
  /** Appends the next bytes. The receiver may keep them, because the caller never changes them. */
  write(data: Uint8Array): Promise<void>
  /**
   * Ends the transfer. Returns true once the state is complete and durable: `restore` with a reference to its index then adopts it, even
   * after a restart. Returns false, and deletes what was received, if it is invalid.
   */
  finish(): Promise<boolean>
  /** Discards what was received. May be called again, and has no effect after `finish`. */
  abort(): Promise<void>
}
