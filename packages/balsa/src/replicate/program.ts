import { BalsaError, messageOf } from '@balsa/raft'
import { LATEST_VERSION, RULE_VERSIONS } from '@balsa/raft/internal'
import { configError } from '../cluster-options.js'
import { kindOf, requireStorable } from './kinds.js'
import { encodeValue, encodeWith, isObject } from './values.js'

/** Synchronous functions that change the state in place. */
export type Commands<State> = Readonly<Record<string, (state: State, ...args: never[]) => unknown>>

type Migrate<State> = (state: State) => unknown

export interface Definition<State, Defined> {
  /** The state of a new cluster: a plain object, array, Map or Set. A field added in a later deploy is copied into the state once. */
  readonly initial: State
  /** Synchronous functions that change the state. One member runs a command, and the others get its changes. */
  readonly commands: Defined
  /**
   * Named functions that migrate an existing state in place, in order. Each runs once for the cluster, when the first member that has it
   * starts. A new cluster starts from `initial` and skips them. Members that lack a migration stop running commands, unless it is given as
   * `{ run, compatible: true }`.
   */
  readonly migrations?:
    | Readonly<Record<string, Migrate<State> | { readonly run: Migrate<State>; readonly compatible?: boolean }>>
    | undefined
  /**
   * The highest cluster version to use. 3 allows a rollback to release 0.3.0, and 2 to release 0.2.0. At version 2, every member runs every
   * command, so commands must be deterministic.
   */
  readonly maxClusterVersion?: number | undefined
}

type Unchecked = Omit<Definition<never, Commands<never>>, 'initial'> & { readonly initial: unknown }

interface Migration {
  readonly run: Migrate<never>
  readonly compatible: boolean
}

/** A validated `Definition`. */
export interface Program {
  /** The encoded initial state, in the format that every release can read. */
  readonly initial: Uint8Array
  /** The encoded initial state with Buffers preserved. */
  readonly exactInitial: Uint8Array
  /** Describes the first part of `initial` that serializing drops, such as a getter. Earlier releases allowed it, so it is only logged. */
  readonly initialFlaw: string | undefined
  readonly commands: Commands<never>
  readonly migrations: ReadonlyMap<string, Migration>
  readonly maxClusterVersion: number
  readonly maxEntryBytes: number
}

/** The cluster version of release 0.2.0, the first with `replicate`. */
const FIRST_VERSION = RULE_VERSIONS.peerCalls
const DEFAULT_MAX_COMMAND_BYTES = 1024 * 1024
/** The space that an announcement needs for the member's name, the removed members and the session header. */
const ANNOUNCEMENT_OVERHEAD_BYTES = 4096

/** Validates a definition. Throws CONFIG (fatal). */
export function readProgram(definition: Unchecked, maxBytes: number = DEFAULT_MAX_COMMAND_BYTES): Program {
  const { initial, commands, migrations = {}, maxClusterVersion = LATEST_VERSION } = definition
  if (!Number.isInteger(maxClusterVersion) || maxClusterVersion < FIRST_VERSION) {
    throw configError(`maxClusterVersion must be an integer of at least ${FIRST_VERSION}, not ${maxClusterVersion}`)
  }
  if (!isObject(commands) || Object.keys(commands).length === 0) {
    throw configError('commands is missing or empty', 'For example: commands: { add: (state, by) => (state.n += by) }.')
  }
  if (!isObject(migrations) || Array.isArray(migrations)) {
    throw configError('migrations must be an object of named functions', 'For example: { addVisits: (state) => { state.visits = 0 } }.')
  }
  for (const [name, command] of Object.entries(commands)) requireFunction(`commands.${name}`, command)
  let encoded: Uint8Array
  try {
    encoded = encodeWith(initial, { keepsBuffers: true })
  } catch (error) {
    throw configError(`initial: ${messageOf(error)}`, error instanceof BalsaError ? error.hint : undefined)
  }
  if (!isObject(initial) || ['date', 'bytes', 'buffer'].includes(kindOf(initial))) {
    throw configError('initial must be a plain object, array, Map or Set', 'Commands change it in place. Wrap a single value: { value }.')
  }
  const bytes = encoded.length + encodeValue([...Object.keys(commands), ...Object.keys(migrations)]).length + ANNOUNCEMENT_OVERHEAD_BYTES
  if (bytes > maxBytes) {
    throw configError(
      `initial needs a log entry of ${bytes} bytes, but limits.maxCommandBytes is ${maxBytes}`,
      'Load large data with commands.',
    )
  }
  return {
    initial: encodeValue(initial),
    exactInitial: encoded,
    initialFlaw: flawOf(initial),
    commands: { ...commands },
    migrations: new Map(Object.entries(migrations).map(([name, given]) => [name, readMigration(`migrations.${name}`, given)])),
    maxClusterVersion: Math.min(maxClusterVersion, LATEST_VERSION),
    maxEntryBytes: maxBytes,
  }
}

function flawOf(initial: object): string | undefined {
  try {
    encodeWith(initial, { check: requireStorable })
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}

function readMigration(option: string, given: unknown): Migration {
  const { run, compatible = false, ...rest } = (isObject(given) ? given : { run: given }) as Partial<Migration>
  if (typeof compatible !== 'boolean' || Object.keys(rest).length > 0) {
    throw configError(`${option} must be a function, or { run, compatible: true }`)
  }
  requireFunction(isObject(given) ? `${option}.run` : option, run)
  return { run: run as Migration['run'], compatible }
}

function requireFunction(option: string, value: unknown): void {
  if (Object.prototype.toString.call(value) !== '[object Function]') throw configError(`${option} must be a synchronous function`)
}
