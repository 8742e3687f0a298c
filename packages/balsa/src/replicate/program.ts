/** What the application passes to `replicate`, and its validation. */
import { BalsaError, messageOf } from '@balsa/raft'
import { configError } from '../cluster-options.js'
import { encodeValue, isObject, kindOf } from './values.js'

/** Synchronous functions that change the state in place. */
export type Commands<State> = Readonly<Record<string, (state: State, ...args: never[]) => unknown>>

export interface Definition<State, Defined> {
  /** The state of a new cluster: a plain object, array, Map or Set. Ignored once the cluster has a state. */
  readonly initial: State
  /** Synchronous functions that change the state. One member runs a command, and the others get its changes. */
  readonly commands: Defined
  /**
   * Functions that bring an older state up to date, in place and in order. Each name runs once for the cluster, when the first member that
   * has it starts. A new cluster starts from `initial` and skips them.
   */
  readonly migrations?: Readonly<Record<string, (state: State) => unknown>> | undefined
}

type Unchecked = Omit<Definition<never, Commands<never>>, 'initial'> & { readonly initial: unknown }

/** A checked definition. */
export interface Program {
  readonly initial: Uint8Array
  readonly commands: Commands<never>
  readonly migrations: ReadonlyMap<string, (state: never) => unknown>
  readonly maxEntryBytes: number
}

const DEFAULT_MAX_COMMAND_BYTES = 1024 * 1024
/** For the member's name, the removed members and the session header. */
const ANNOUNCEMENT_OVERHEAD_BYTES = 4096

/** Throws CONFIG (fatal). */
export function readProgram(definition: Unchecked, maxBytes: number = DEFAULT_MAX_COMMAND_BYTES): Program {
  const { initial, commands, migrations = {} } = definition
  if (!isObject(commands) || Object.keys(commands).length === 0) {
    throw configError('commands is missing or empty', 'For example: commands: { add: (state, by) => (state.n += by) }.')
  }
  if (!isObject(migrations) || Array.isArray(migrations)) {
    throw configError('migrations must be an object of named functions', 'For example: { addVisits: (state) => { state.visits = 0 } }.')
  }
  requireFunctions('commands', commands)
  requireFunctions('migrations', migrations)
  let encoded: Uint8Array
  try {
    encoded = encodeValue(initial)
  } catch (error) {
    throw configError(`initial: ${messageOf(error)}`, error instanceof BalsaError ? error.hint : undefined)
  }
  if (!isObject(initial) || ['date', 'bytes'].includes(kindOf(initial))) {
    throw configError('initial must be a plain object, array, Map or Set', 'Commands change it in place. Wrap a single value: { value }.')
  }
  const bytes = encoded.length + encodeValue([...Object.keys(commands), ...Object.keys(migrations)]).length + ANNOUNCEMENT_OVERHEAD_BYTES
  if (bytes > maxBytes) {
    throw configError(
      `initial needs a log entry of ${bytes} bytes, but limits.maxCommandBytes is ${maxBytes}`,
      'Load large data with commands.',
    )
  }
  return { initial: encoded, commands: { ...commands }, migrations: new Map(Object.entries(migrations)), maxEntryBytes: maxBytes }
}

function requireFunctions(option: string, functions: object): void {
  for (const [name, value] of Object.entries(functions)) {
    if (Object.prototype.toString.call(value) !== '[object Function]') throw configError(`${option}.${name} must be a synchronous function`)
  }
}

const isRecord = (value: unknown): value is Record<string, unknown> => isObject(value) && ['object', 'bareObject'].includes(kindOf(value))

/** The paths of the properties that `initial` has and `state` lacks. It looks only into plain objects. */
export function missingFields(initial: unknown, state: unknown): string[] {
  const missing: string[] = []
  // The map grows during the loop, and holds each object once.
  const pending = new Map([[initial, { stored: state, path: 'state' }]])
  for (const [expected, { stored, path }] of pending) {
    if (!isRecord(expected) || !isRecord(stored)) continue
    for (const [key, value] of Object.entries(expected)) {
      if (Object.hasOwn(stored, key)) pending.set(value, { stored: stored[key], path: `${path}.${key}` })
      else if (value !== undefined) missing.push(`${path}.${key}`)
    }
  }
  return missing
}
