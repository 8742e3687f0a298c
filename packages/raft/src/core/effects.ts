import type { ErrorCode } from '@balsa/util/internal'
import type { Configuration, Entry, EntryType, HardState, LogIndex, MemberId, SnapshotMeta, Term } from '../base/types.js'
import type { MembershipChange } from './membership-change.js'
import type { Message } from './messages.js'

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

/** A command to append to the log. The driver chooses `ref`, and the outcome returns it. */
export interface Proposal {
  readonly ref: number
  readonly type: EntryType
  readonly payload: Uint8Array
  /** The member that forwarded the command. It answers its client from its own apply. */
  readonly origin?: MemberId | null
  /** Other members whose callers wait for this entry. Like the origin, they get it and its commit without delay. */
  readonly awaitedBy?: readonly MemberId[] | undefined
}

/** Every event that the core handles. */
export type Input =
  /** Time has passed; the only input that fires timers. */
  | { readonly type: 'tick' }
  | { readonly type: 'message'; readonly message: Message }
  | { readonly type: 'propose'; readonly proposals: readonly Proposal[] }
  /** All connections to this peer have closed. That suggests, but does not prove, that it has crashed. */
  | { readonly type: 'peerLost'; readonly peer: MemberId }
  /** A connection to this peer has opened. */
  | { readonly type: 'peerFound'; readonly peer: MemberId }
  /** A peer in `senderTerm` knows that this entry is committed, and needs this member to apply it (repair/fetch.ts). */
  | { readonly type: 'commitHint'; readonly index: LogIndex; readonly term: Term; readonly senderTerm: Term }
  /** Requests a read index: once it is applied, a local read is linearizable. */
  | { readonly type: 'read'; readonly ref: number }
  /** Requests a membership change. The outcome follows when the final, non-joint configuration is committed. */
  | { readonly type: 'change'; readonly ref: number; readonly changes: readonly MembershipChange[]; readonly force: boolean }
  /** Requests a leadership transfer to `target`, or to the best voter if that is null. */
  | { readonly type: 'transfer'; readonly ref: number; readonly target: MemberId | null }
  /** The persist effect with this sequence number, and all before it, are durable. */
  | { readonly type: 'persisted'; readonly sequence: number }
  /** The state machine has applied everything up to `index`. */
  | { readonly type: 'applied'; readonly index: LogIndex }
  /** The result of a load effect: entries starting at `from`, or none if they were compacted. */
  | { readonly type: 'loaded'; readonly peer: MemberId; readonly from: LogIndex; readonly entries: readonly Entry[] }
  /** A local snapshot is durable, so entries below `firstIndexToKeep` may be compacted. */
  | {
      readonly type: 'snapshotTaken'
      readonly meta: SnapshotMeta
      readonly firstIndexToKeep: LogIndex
      /** Compact them even if a peer needs them. */
      readonly isLogCostly?: boolean
      /** Even a costly log may grow further for a peer that is restoring a snapshot. */
      readonly mayLogGrow?: boolean
    }
  /** The result of a snapshotRead effect. */
  | {
      readonly type: 'snapshotRead'
      readonly peer: MemberId
      readonly meta: SnapshotMeta
      readonly offset: number
      readonly data: Uint8Array
      readonly done: boolean
    }
  /** The result of opening a handle: it holds the state that `meta` describes. */
  | { readonly type: 'snapshotOpened'; readonly peer: MemberId; readonly meta: SnapshotMeta }
  /** The snapshot for this peer could not be opened or read, so the transfer must restart. `needsSpace`: its copy does not fit. */
  | { readonly type: 'snapshotReadFailed'; readonly peer: MemberId; readonly reason?: string; readonly needsSpace?: boolean }
  /** The result of a snapshotChunk effect that did not complete the file. The next chunk must start at `nextOffset`. */
  | { readonly type: 'chunkStored'; readonly meta: SnapshotMeta; readonly nextOffset: number }
  /** The whole received file is durable and verified, but not yet installed. */
  | { readonly type: 'snapshotReceived'; readonly meta: SnapshotMeta }

export type InputType = Input['type']

/**
 * The driver makes these durable in the order of `sequence` and reports each with a `persisted` input. Until then the core holds back the
 * messages that depend on it. Within one effect the order is: snapshot, hard state, entries, compaction.
 */
export interface PersistEffect {
  readonly sequence: number
  readonly hardState: HardState | null
  /** Contiguous. An entry at index i replaces everything from i on. */
  readonly entries: readonly Entry[]
  /** A received snapshot that replaces the whole log. (When the log agrees with it, the core keeps the log and installs nothing.) */
  readonly installSnapshot: SnapshotMeta | null
  /** Entries below this index may be dropped. */
  readonly compactBelow: LogIndex | null
}

export type ProposalOutcome =
  | { readonly ref: number; readonly index: LogIndex; readonly term: Term }
  | { readonly ref: number; readonly refused: ErrorCode; readonly leaderId: MemberId | null }

/** A confirmed read may run once `index` is applied. */
export type ReadOutcome =
  | { readonly ref: number; readonly index: LogIndex }
  | { readonly ref: number; readonly refused: ErrorCode; readonly leaderId: MemberId | null }

export type TransferOutcome = { readonly ref: number; readonly target: MemberId } | { readonly ref: number; readonly refused: ErrorCode }

export type ChangeOutcome =
  | { readonly ref: number; readonly index: LogIndex; readonly configuration: Configuration }
  | { readonly ref: number; readonly refused: ErrorCode; readonly reason: string; readonly leaderId: MemberId | null }

/** The leader's view of a snapshot transfer to one peer. */
export interface SnapshotTransferStatus {
  /**
   * `waiting` for the peer or for the next attempt, `opening` the leader's state, `sending` it, or `paused` until the peer responds to a
   * chunk.
   */
  readonly phase: 'waiting' | 'opening' | 'sending' | 'paused'
  /** The size of the state, or 0 until it is open. */
  readonly sizeBytes: number
  /** How much of it the peer has stored. */
  readonly storedBytes: number
  /** How often the transfer has had to start again. */
  readonly restarts: number
  /** Why it last had to, or null. */
  readonly reason: string | null
}

export type SnapshotTransferStep = 'begun' | 'opened' | 'advanced' | 'restarted' | 'done' | 'abandoned'

/**
 * Opens or closes the handle that pins the bytes of a state for one peer. A peer has at most one. An opening asks for any state at or after
 * `minIndex`, and its result is a `snapshotOpened` or `snapshotReadFailed` input, unless the handle is closed first.
 */
export type SnapshotHandleEffect =
  { readonly type: 'open'; readonly peer: MemberId; readonly minIndex: LogIndex } | { readonly type: 'close'; readonly peer: MemberId }

/** Events for logs and metrics. The protocol does not depend on them. */
export type CoreEvent =
  | { readonly type: 'role'; readonly role: Role; readonly term: Term; readonly leaderId: MemberId | null; readonly reason: string }
  | { readonly type: 'configuration'; readonly index: LogIndex; readonly configuration: Configuration }
  | { readonly type: 'truncated'; readonly fromIndex: LogIndex; readonly lastIndex: LogIndex }
  | {
      readonly type: 'automaticTransfer'
      readonly target: MemberId
      readonly reason: string
      readonly outcome: 'begun' | 'done' | 'failed'
    }
  | { readonly type: 'peerState'; readonly peer: MemberId; readonly state: 'probe' | 'replicate' | 'snapshot' }
  | {
      readonly type: 'snapshotTransfer'
      readonly peer: MemberId
      readonly step: SnapshotTransferStep
      readonly status: SnapshotTransferStatus
    }

export interface Effects {
  /** Safe to send immediately. */
  readonly messages: readonly Message[]
  readonly persist: PersistEffect | null
  /** The commit index, if it has advanced. Entries up to it may be applied in order. */
  readonly commitIndex: LogIndex | null
  /** The state machine must be replaced by this installed snapshot before anything above it is applied. */
  readonly restore: SnapshotMeta | null
  /** Entries to read from storage for a peer. The result is a `loaded` input. */
  readonly loads: readonly { readonly peer: MemberId; readonly from: LogIndex; readonly to: LogIndex; readonly maxBytes: number }[]
  /** To be executed in order, and before `snapshotReads`. */
  readonly snapshotHandles: readonly SnapshotHandleEffect[] | undefined
  /** Snapshot chunks to read from a peer's handle. The result is a `snapshotRead` input. */
  readonly snapshotReads: readonly {
    readonly peer: MemberId
    readonly meta: SnapshotMeta
    readonly offset: number
    readonly maxBytes: number
    /** The peer has acknowledged all bytes below this offset. */
    readonly stored: number
  }[]
  /** Received chunks to store. The result is a `chunkStored` or `snapshotReceived` input. */
  readonly snapshotChunks: readonly {
    readonly meta: SnapshotMeta
    readonly offset: number
    readonly data: Uint8Array
    readonly done: boolean
  }[]
  readonly proposals: readonly ProposalOutcome[]
  readonly reads: readonly ReadOutcome[]
  readonly transfers: readonly TransferOutcome[]
  readonly changes: readonly ChangeOutcome[]
  readonly events: readonly CoreEvent[]
}

/** Never modified, but not frozen: V8 iterates over frozen arrays slowly. */
const NOTHING: readonly never[] = []

/** Shared by all iterations without effects, to avoid allocation. */
export const NO_EFFECTS: Effects = {
  messages: NOTHING,
  persist: null,
  commitIndex: null,
  restore: null,
  loads: NOTHING,
  snapshotHandles: undefined,
  snapshotReads: NOTHING,
  snapshotChunks: NOTHING,
  proposals: NOTHING,
  reads: NOTHING,
  transfers: NOTHING,
  changes: NOTHING,
  events: NOTHING,
}

/** What storage recovers at start: everything that the core needs, without the payloads of older entries. */
export interface RecoveredState {
  readonly hardState: HardState
  /** The newest durable snapshot, or null. */
  readonly snapshot: SnapshotMeta | null
  /** The applied index of a durable state machine, which is therefore committed. Ignored unless it is above the snapshot. */
  readonly appliedIndex?: LogIndex
  /** First index still in the log; lastIndex + 1 when the log is empty. */
  readonly firstIndex: LogIndex
  readonly lastIndex: LogIndex
  /** Term of the entry at firstIndex - 1 (0 at the very beginning): the paper's consistency check needs it. */
  readonly previousTerm: Term
  /** Runs of entries with the same term, from firstIndex on. */
  readonly termRuns: readonly { readonly term: Term; readonly firstIndex: LogIndex }[]
  /** Every configuration entry in the log, ascending. */
  readonly configurations: readonly { readonly index: LogIndex; readonly configuration: Configuration }[]
  /** The configuration before those entries: the snapshot's or the initial one. */
  readonly baseConfiguration: Configuration
  /** Cluster time of the last entry of the log, or of the snapshot if the log is empty. */
  readonly timeMs: number
  /** The first entry whose command was stripped for a witness, if any. */
  readonly strippedFrom?: LogIndex | null
  /** Set after a log reset: a log covers everything that this member ever acknowledged only if it has an entry of at least this term. */
  readonly voteFloor?: Term
  /** The term in which this log was copied, if the whole cluster restarts from copies (repair/accept-rollback.ts). */
  readonly restoredTerm?: Term
  /** The latest entries, contiguous up to lastIndex, to fill the cache. May be empty. */
  readonly tail: readonly Entry[]
}
