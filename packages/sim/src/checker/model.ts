/**
 * The sequential specification of one object. The checker looks for an order of the concurrent operations that fits real time, and in which
 * the model returns the outputs that were seen (Herlihy and Wing, 1990).
 */
export interface Model<State, Input, Output> {
  /** The model's name. */
  readonly name: string
  /** The state before the first operation. */
  readonly initial: State
  /** Returns the state after the operation, or `undefined` if the operation cannot produce `output`. A null `output` matches any output. */
  step(state: State, input: Input, output: Output | null): State | undefined
  /** Identifies a state. Different states must have different fingerprints. Equal states may differ too, at the cost of more search. */
  fingerprint(state: State): string | number
  /** Describes a state, for explanations. */
  describeState(state: State): string
  /** Describes an operation, for explanations. */
  describe(input: Input, output: Output | null): string
}

/** One call of one client. `calledAt` and `returnedAt` are positions in the order in which things happened, not times. */
export interface Operation<Input, Output> {
  /** Identifies the client. */
  readonly process: number
  /** The key that the call concerns. */
  readonly key: string
  /** What the client asked for. */
  readonly input: Input
  /** The response, or null if the outcome is unknown. */
  readonly output: Output | null
  /** The position of the call among all calls and returns. */
  readonly calledAt: number
  /** The position of the return, or Infinity if the call never returned. Such a call may take effect at any later moment, or never. */
  readonly returnedAt: number
  /** The time of the call. Used only in explanations. */
  readonly calledMs: number
  /** The time of the return. Used only in explanations. */
  readonly returnedMs: number
}
