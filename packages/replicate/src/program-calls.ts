/** The typed calls of a program. A member of `replicate` and a host's tenant have the same ones, and differ only in how calls travel. */
import { outsideContext, REPLICA_CALLS, trace } from '@balsa/host/internal'
import { type Deadline, withTimeout } from '@balsa/node/internal'
import { BalsaError, type CallOptions } from '@balsa/raft'
import { checkOptions, type OptionKinds } from '@balsa/util/internal'
import type { Program } from './program.js'
import { encodeReading, type Reading, type TimerInfo } from './queries.js'
import type { AnswerSource, QueryStreams } from './query-streams.js'
import { settle } from './results.js'
import { requireNotNested } from './running-code.js'

/** The commands or queries as the application calls them: without the state argument, and asynchronous. */
export type CommandCalls<Defined> = {
  readonly [Name in keyof Defined]: Defined[Name] extends (state: never, ...args: infer Args) => infer Result
    ? (...args: Args) => Promise<Result>
    : never
}

/** The limits of a query or a subscription. */
export interface QueryOptions extends CallOptions, Deadline {}

/** Options of `commandsWith`. */
export interface CommandOptions extends QueryOptions {
  /**
   * Identifies the request, in up to 256 characters. A later call with this id, from any process, gets the first call's result or error
   * and runs nothing. It throws INVALID if its command or arguments differ.
   */
  readonly requestId?: string | undefined
}

/** Options of `timers`. */
export interface TimerListOptions extends QueryOptions {
  /** Lists only the timers whose commands have failed. */
  readonly failing?: boolean
  /** The most timers to return. Default 1,000. */
  readonly limit?: number
}

/** The calls that a program has, on a member of `replicate` and for a host's tenant. */
export interface ProgramCalls<Defined, Named> {
  /**
   * Runs a command and returns its result. Its changes take effect exactly once, on every member.
   * @throws What the command threw; the state is then unchanged. Refused: INVALID (not serializable), TOO_LARGE, FEATURE_UNAVAILABLE (a
   * member lacks the command), OVERLOADED, DEADLINE, ABORTED, STOPPED. OUTCOME_UNKNOWN when the call ends after the command was sent.
   */
  readonly commands: CommandCalls<Defined>
  /** Like `commands`, with a request id, an abort signal or a time limit. A new request id throws NO_SPACE while too many are kept. */
  commandsWith(options: CommandOptions): CommandCalls<Defined>
  /**
   * Runs a query and returns a copy of its result. Linearizable.
   * @throws What the query threw. INVALID (it changes the state, or a value is not serializable), FEATURE_UNAVAILABLE, DEADLINE, STOPPED.
   */
  readonly queries: CommandCalls<Named>
  /** Like `queries`, with an abort signal or a time limit. */
  queriesWith(options: QueryOptions): CommandCalls<Named>
  /**
   * Yields a query's current value, and then its latest value whenever that differs from the last. It waits through failovers and moves,
   * and ends when the loop exits or after `close()`. The time limit applies to the first value.
   * @throws As `queries`, and ABORTED.
   */
  subscribe<Name extends keyof Named & string>(
    name: Name,
    args: Readonly<Parameters<CommandCalls<Named>[Name]>>,
    options?: QueryOptions,
  ): AsyncGenerator<Awaited<ReturnType<CommandCalls<Named>[Name]>>, void>
  /** Lists the timers that have not taken effect yet, the next one first. Linearizable. */
  timers(options?: TimerListOptions): Promise<TimerInfo[]>
}

export interface CallTarget extends AnswerSource {
  call(name: string, args: readonly unknown[], options: CallOptions & Pick<CommandOptions, 'requestId'>): Promise<unknown>
}

export interface CallSetting {
  readonly program: Program
  readonly streams: QueryStreams
  /** The time limit of a call that states none. */
  readonly timeoutMs: number
}

type Call = (name: string, args: unknown[]) => Promise<unknown>

const LIMITS: OptionKinds<CallOptions> = { signal: 'signal', timeoutMs: 'number', untilMs: 'number' }
export const COMMAND_OPTIONS: OptionKinds<Omit<CommandOptions, 'deadlineMs'>> = { ...LIMITS, requestId: 'string' }
const DEFAULT_LISTED_TIMERS = 1000

/** Returns an object with one method for each of these functions. */
export function callsOf<Defined>(functions: object, call: Call): CommandCalls<Defined> {
  const callOf =
    (name: string) =>
    (...args: unknown[]) =>
      call(name, args)
  return Object.fromEntries(Object.keys(functions).map((name) => [name, callOf(name)])) as CommandCalls<Defined>
}

export const commandCalls = <Defined>({ commands }: Program, call: Call): CommandCalls<Defined> =>
  callsOf(commands, (name, args) => {
    requireNotNested(name, args)
    return call(name, args)
  })

/** Throws INVALID. */
export function timersReading(failing = false, limit: number = DEFAULT_LISTED_TIMERS): Reading {
  checkOptions('timers', { failing }, { failing: 'boolean' })
  if (!Number.isSafeInteger(limit) || limit < 1) throw new BalsaError('INVALID', 'timers: limit must be a whole number from 1')
  return ['timers', failing, limit]
}

const traced =
  (operation: string, call: Call): Call =>
  (name, args) =>
    REPLICA_CALLS.hasSubscribers ? trace(REPLICA_CALLS, { operation, name }, call.bind(undefined, name), args) : call(name, args)

export function programCalls<Defined, Named>(
  target: CallTarget,
  { program, streams, timeoutMs }: CallSetting,
): ProgramCalls<Defined, Named> {
  const limitsOf = (call: string, options: QueryOptions): CallOptions => {
    const limits = { timeoutMs, ...withTimeout(options) }
    checkOptions(call, limits, LIMITS)
    return limits
  }
  const source: AnswerSource = {
    answer: (reading, options) => outsideContext(() => target.answer(reading, options)),
    nextAnswer: (reading, last) => outsideContext(() => target.nextAnswer(reading, last)),
    isClosing: () => target.isClosing(),
  }
  const read = async (reading: Reading, limits: CallOptions): Promise<unknown> =>
    settle((await source.answer(encodeReading(reading), limits)).result)
  const commandsBy = (call: Call): CommandCalls<Defined> => commandCalls(program, traced('propose', call))
  const queriesWith = (options: QueryOptions): CommandCalls<Named> =>
    callsOf(
      program.queries,
      traced('read', async (name, args) => read(['query', name, args], limitsOf(`query ${name}`, options))),
    )
  return {
    commands: commandsBy((name, args) => target.call(name, args, { timeoutMs })),
    commandsWith: (options) => commandsBy(async (name, args) => target.call(name, args, { timeoutMs, ...withTimeout(options) })),
    queries: queriesWith({}),
    queriesWith,
    subscribe: (name, args, options = {}) => {
      if (!Object.hasOwn(program.queries, name) || !Array.isArray(args))
        throw new BalsaError(
          'INVALID',
          "subscribe takes the name of a query and an array of its arguments, as in subscribe('free', [show])",
        )
      return streams.subscribe(source, encodeReading(['query', name, args]), limitsOf('subscribe', options)) as AsyncGenerator<never, void>
    },
    timers: async ({ failing, limit, ...options } = {}) =>
      read(timersReading(failing, limit), limitsOf('timers', options)) as Promise<TimerInfo[]>,
  }
}
