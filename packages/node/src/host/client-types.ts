import type { Proposed, ReadOptions, StateMachine } from '@balsa/raft'

/** The versions of the program that proposes, as its state machine states them. A machine above version 1 needs them. */
export type GroupClientOptions = Pick<StateMachine, 'machineVersion' | 'commandVersion'>

/** The limits of a call of a {@link GroupClient}. */
export interface GroupCallOptions {
  /** How long the call may take, in ms, including retries. Default 10,000. */
  readonly deadlineMs?: number | undefined
  /** Cancels the call. */
  readonly signal?: AbortSignal | undefined
}

/**
 * The calls of one group, on any host. They wait through elections, moves and restores, and need only a majority of the group. Queries,
 * answers and results must be plain data, because they may travel between hosts. Once the group is deleted, every call throws
 * GROUP_UNKNOWN, even if another group takes its name.
 */
export interface GroupClient<Result = unknown, Query = unknown, Answer = unknown> {
  /**
   * Replicates a command, and returns its result. With `exactlyOnce` it is retried until its outcome is known, and takes effect once.
   * @throws Refused: GROUP_UNKNOWN, DEADLINE, ABORTED, OVERLOADED, TOO_LARGE, INVALID, FEATURE_UNAVAILABLE, NO_SPACE, STOPPED.
   * Unknown: OUTCOME_UNKNOWN, LEADERSHIP_LOST.
   */
  propose(command: Uint8Array, options?: GroupCallOptions): Promise<Proposed<Result>>
  /**
   * Queries the state, linearizably by default. A `stale` read needs no majority, and never shows less than an earlier call on this host.
   * @throws What `query` throws, as an `Error`. GROUP_UNKNOWN, DEADLINE, ABORTED, OVERLOADED, TOO_LARGE, INVALID, LEASES_OFF, STOPPED.
   */
  read(query: Query, options?: GroupCallOptions & Pick<ReadOptions, 'consistency' | 'maxStaleMs'>): Promise<Answer>
  /**
   * Resolves when the group serves, or has applied an index, such as one that `propose` has returned on another host.
   * @throws GROUP_UNKNOWN, DEADLINE, ABORTED, OVERLOADED, INVALID, STOPPED.
   */
  waitFor(condition: 'caught-up' | { readonly index: number }, options?: GroupCallOptions): Promise<void>
}
