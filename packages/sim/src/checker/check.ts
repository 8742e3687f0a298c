import type { Model, Operation } from './model.js'
import { search, type Stuck } from './search.js'

/** The outcome of a check. `undecided` means that the search ran out of steps, and is not a pass. */
export type Verdict = 'linearizable' | 'not linearizable' | 'undecided'

/** Options of {@link checkHistory}. */
export interface CheckOptions {
  /** The most model steps to try for each key. Default 5,000,000. */
  readonly maxSteps?: number
}

/** The outcome for one key. */
export interface KeyVerdict {
  /** The key. */
  readonly key: string
  /** Whether the key's operations are linearizable. */
  readonly verdict: Verdict
  /** The number of operations on the key. */
  readonly operations: number
  /** A multi-line explanation of the failure. Empty if the key is linearizable. */
  readonly explanation: string
}

/** The outcome for a whole history. */
export interface CheckResult {
  /** The worst verdict of any key. */
  readonly verdict: Verdict
  /** The number of operations in the history. */
  readonly operations: number
  /** Every key that is not known to be linearizable. */
  readonly failures: readonly KeyVerdict[]
}

const DEFAULT_MAX_STEPS = 5_000_000

/**
 * Checks a history for linearizability: whether some order of its operations fits both the model and real time. Each key is checked alone,
 * which is exact because linearizability is local (Herlihy and Wing, theorem 1).
 */
export function checkHistory<State, Input, Output>(
  operations: readonly Operation<Input, Output>[],
  model: Model<State, Input, Output>,
  options: CheckOptions = {},
): CheckResult {
  const keys = new Map<string, Operation<Input, Output>[]>()
  for (const operation of operations) {
    keys.getOrInsert(operation.key, []).push(operation)
  }
  const failures: KeyVerdict[] = []
  for (const [key, list] of keys) {
    const failure = checkKey(key, list, model, options.maxSteps ?? DEFAULT_MAX_STEPS)
    if (failure !== null) failures.push(failure)
  }
  const verdict = failures.some((failure) => failure.verdict === 'not linearizable')
    ? 'not linearizable'
    : failures.length > 0
      ? 'undecided'
      : 'linearizable'
  return { verdict, operations: operations.length, failures }
}

function checkKey<State, Input, Output>(
  key: string,
  operations: readonly Operation<Input, Output>[],
  model: Model<State, Input, Output>,
  maxSteps: number,
): KeyVerdict | null {
  const result = search(operations, model, maxSteps)
  if (result.verdict === 'linearizable') return null
  const explanation =
    result.verdict === 'undecided'
      ? `key ${JSON.stringify(key)}: not decided within ${result.steps} steps over ${operations.length} operations`
      : explain(key, result.stuck, model)
  return { key, verdict: result.verdict, operations: operations.length, explanation }
}

/** How many operations from the end of the longest valid order an explanation shows. */
const SHOWN = 12

function explain<State, Input, Output>(key: string, stuck: Stuck<State, Input, Output>, model: Model<State, Input, Output>): string {
  const line = (operation: Operation<Input, Output>): string => {
    const until = operation.returnedAt === Infinity ? 'never' : String(operation.returnedMs)
    const span = `${operation.calledMs}..${until}`
    return `  process ${String(operation.process).padEnd(4)} ${span.padEnd(22)} ${model.describe(operation.input, operation.output)}`
  }
  const { order, state, impossible } = stuck
  const hidden = order.length - SHOWN
  return [
    `key ${JSON.stringify(key)} is not linearizable as a ${model.name}. The longest order that works has ${order.length} operations:`,
    ...(hidden > 0 ? [`  ... ${hidden} earlier operations`] : []),
    ...order.slice(-SHOWN).map(line),
    `then the state is ${model.describeState(state)}, and none of these pending operations can come next:`,
    ...impossible.map(line),
  ].join('\n')
}
