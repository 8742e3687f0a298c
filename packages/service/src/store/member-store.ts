import type { MemberStatus } from '@balsa/kv'
import type { AnswerOf, Command, CommandResult, KvQuery, ReadMode, Watches } from '@balsa/machine/internal'
import type { AgedAnswer, BalsaError } from '@balsa/raft'

export interface StoreCallOptions {
  /** The deadline, on the member's clock. */
  readonly untilMs: number
}

export interface RoutedCallOptions extends StoreCallOptions {
  /** Whether to forward to the leader (default true). If false, this member tries once, and a follower refuses with NOT_LEADER. */
  readonly forward?: boolean
}

export interface WriteOptions extends RoutedCallOptions {
  /** The command in log format, if the caller already has it. */
  readonly encoded?: Uint8Array | undefined
}

/** A command, including the authenticated user that it runs as. The user '' is the member itself. */
export type ClientCommand = Command

export interface ReadOptions extends StoreCallOptions, ReadMode {
  /** Whether to wait for the next leader during an election, instead of refusing at once. */
  readonly patient?: boolean
}

/** The store interface that every protocol adapter uses. All promises reject with BalsaError. */
export interface MemberStore {
  /** The cluster id, below 2^53. */
  readonly clusterId: number
  readonly memberId: number
  /** This member's current term. */
  term(): number
  /** The revision that this member has applied. */
  revision(): number
  /**
   * Runs a query, and resolves to its result and an upper bound on the state's age (Infinity if unknown). Do not modify values in the
   * result. A range at an unreadable revision resolves with a `refusal`.
   * May be refused with NO_LEADER, NOT_LEADER (leadership changed), OVERLOADED, DEADLINE or STOPPED, and a stale read with UNAVAILABLE
   * while a snapshot is being installed.
   */
  readWithAge<Q extends KvQuery>(query: Q, options: ReadOptions): Promise<AgedAnswer<AnswerOf<Q>>>
  /**
   * Replicates a command from any member, and resolves once this member has applied it. A refusal by the state machine is a result of type
   * 'refused'. A command without a request id runs at most once. May be refused with TOO_LARGE, OVERLOADED, NO_LEADER, UNAVAILABLE,
   * DEADLINE or STOPPED. After OUTCOME_UNKNOWN or LEADERSHIP_LOST the command may have been applied.
   */
  execute(command: ClientCommand, options: WriteOptions): Promise<CommandResult>
  /**
   * Returns null if this member may serve reads, or else a promise to wait for, which may reject with TOO_STALE or STOPPED. A restarted
   * member must first catch up with any state that it served before. All reads wait for that, except stale reads of `stats`.
   */
  whenRecovered?(options: StoreCallOptions): Promise<void> | null
  readonly watches: Watches
  /** Calls `listener` once a second while this member lags behind the cluster. Returns a function that unsubscribes. */
  onBehind?(listener: (error: BalsaError) => void): () => void
  status(): MemberStatus
}
