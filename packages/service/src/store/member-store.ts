import type { AnswerOf, Command, CommandResult, KvQuery, MemberStatus, ReadMode, Watches } from '@balsa/kv'
import type { AgedAnswer, BalsaError } from '@balsa/raft'

export interface StoreCallOptions {
  /** The deadline, on the member's clock. */
  readonly untilMs: number
}

export interface RoutedCallOptions extends StoreCallOptions {
  /** False makes one attempt on this member, which a follower refuses with NOT_LEADER. Default true. */
  readonly forward?: boolean
}

export interface WriteOptions extends RoutedCallOptions {
  /** The command in log format, if the caller already has it. */
  readonly encoded?: Uint8Array | undefined
}

/** A command with the authenticated user that it runs as; '' is the member itself. */
export type ClientCommand = Command

export interface ReadOptions extends StoreCallOptions, ReadMode {
  /** Whether to wait for the next leader during an election, instead of refusing at once. */
  readonly patient?: boolean
}

/** The store as every protocol adapter sees it. All promises reject with BalsaError. */
export interface MemberStore {
  /** Below 2^53. */
  readonly clusterId: number
  readonly memberId: number
  /** This member's current term. */
  term(): number
  /** The revision that this member has applied. */
  revision(): number
  /**
   * Resolves to the answer and the greatest possible age of the state (Infinity if unknown). Values in the answer must not be
   * modified. A range at a revision that cannot be read resolves with a `refusal`.
   * Refused: NO_LEADER, NOT_LEADER (leadership changed), OVERLOADED, DEADLINE, STOPPED; UNAVAILABLE for a stale read while a
   * snapshot is being installed.
   */
  readWithAge<Q extends KvQuery>(query: Q, options: ReadOptions): Promise<AgedAnswer<AnswerOf<Q>>>
  /**
   * Replicates a command from any member, and resolves once this member has applied it. A refusal by the state machine is a
   * result of type 'refused'. A command without a request id runs at most once.
   * Refused: TOO_LARGE, OVERLOADED, NO_LEADER, UNAVAILABLE, DEADLINE, STOPPED. Unknown: OUTCOME_UNKNOWN, LEADERSHIP_LOST.
   */
  execute(command: ClientCommand, options: WriteOptions): Promise<CommandResult>
  /**
   * Returns null if this member may serve reads, or else a promise to wait for. After a restart, it must first catch up with any state that
   * it may have served before. Only a stale read of `stats` does not wait. Refused: TOO_STALE, STOPPED.
   */
  whenRecovered?(options: StoreCallOptions): Promise<void> | null
  readonly watches: Watches
  /** Calls `listener` once a second while the cluster advances without this member. Returns the function that unsubscribes. */
  onBehind?(listener: (error: BalsaError) => void): () => void
  status(): MemberStatus
}
