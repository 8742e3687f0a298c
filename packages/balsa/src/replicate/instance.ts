import {
  BalsaError,
  type CallOptions,
  checkOptions,
  type Clock,
  formatId,
  messageOf,
  offAbort,
  onAbort,
  type OptionKinds,
  type Random,
  type ReadOptions,
  type Replica,
  retryCall,
  SessionMachine,
  type SessionOutcome,
  SessionProposer,
} from '@balsa/raft'
import { REPLICATE_TAG as TAG } from '@balsa/raft/internal'
import { configError } from '../cluster-options.js'
import {
  CommandMachine,
  type CommandResult,
  type Commands,
  type Definition,
  type LogEntry,
  type Reader,
  settle,
} from './command-machine.js'
import { decodeValue, encodeValue, isObject, kindOf, valueCodec } from './values.js'

/** The commands as the application calls them: without the state argument, and asynchronous. */
export type CommandCalls<Defined> = {
  readonly [Name in keyof Defined]: Defined[Name] extends (state: never, ...args: infer Args) => infer Result
    ? (...args: Args) => Promise<Result>
    : never
}

export type InstanceReplica = Pick<
  Replica<SessionOutcome<CommandResult>, Reader, Uint8Array>,
  'propose' | 'read' | 'status' | 'on' | 'peerVersion'
>

/** A checked definition. */
export interface Program {
  readonly initial: Uint8Array
  readonly commands: Commands<never>
}

const MAX_PENDING = 100_000
const DEFAULT_MAX_COMMAND_BYTES = 1024 * 1024
/** For the member's name, the removed members and the session header. */
const ANNOUNCEMENT_OVERHEAD_BYTES = 4096
const CALL_OPTIONS: OptionKinds<CallOptions> = { signal: 'signal', timeoutMs: 'number', untilMs: 'number' }

/** Throws CONFIG (fatal). */
export function readProgram({ initial, commands }: Definition<unknown, Commands<never>>, maxBytes = DEFAULT_MAX_COMMAND_BYTES): Program {
  if (!isObject(commands) || Object.keys(commands).length === 0) {
    throw configError('commands is missing or empty', 'For example: commands: { add: (state, by) => (state.n += by) }.')
  }
  for (const [name, command] of Object.entries(commands)) {
    if (Object.prototype.toString.call(command) !== '[object Function]')
      throw configError(`commands.${name} must be a synchronous function`)
  }
  let encoded: Uint8Array
  try {
    encoded = encodeValue(initial)
  } catch (error) {
    throw configError(`initial: ${messageOf(error)}`, error instanceof BalsaError ? error.hint : undefined)
  }
  if (!isObject(initial) || ['date', 'bytes'].includes(kindOf(initial))) {
    throw configError('initial must be a plain object, array, Map or Set', 'Commands change it in place. Wrap a single value: { value }.')
  }
  const bytes = encoded.length + encodeValue(Object.keys(commands)).length + ANNOUNCEMENT_OVERHEAD_BYTES
  if (bytes > maxBytes) {
    throw configError(
      `initial needs a log entry of ${bytes} bytes, but limits.maxCommandBytes is ${maxBytes}`,
      'Load large data with commands.',
    )
  }
  return { initial: encoded, commands: { ...commands } }
}

export const machineOf = ({ commands, initial }: Program): SessionMachine<CommandResult, Reader, Uint8Array> =>
  new SessionMachine(new CommandMachine(commands, initial), TAG, valueCodec())

export function commandCalls<Defined>(
  { commands }: Program,
  call: (name: string, args: unknown[]) => Promise<unknown>,
): CommandCalls<Defined> {
  return Object.fromEntries(Object.keys(commands).map((name) => [name, (...args: unknown[]) => call(name, args)])) as CommandCalls<Defined>
}

/** One member's commands and reads. The same code runs on Node.js and in a test cluster. */
export class Instance {
  readonly #program: Program
  readonly #replica: InstanceReplica
  readonly #clock: Clock
  readonly #proposer: SessionProposer<CommandResult>
  /** Calls that wait for the first announcement, oldest first; null once it is applied. */
  #waiting: Set<() => void> | null = new Set()

  constructor(program: Program, replica: InstanceReplica, { clock, random }: { readonly clock: Clock; readonly random: Random }) {
    this.#program = program
    this.#replica = replica
    this.#clock = clock
    const propose = replica.propose.bind(replica)
    this.#proposer = new SessionProposer({ clock, random, tag: TAG, maxPending: MAX_PENDING, propose })
    let removed = replica.status().configuration.removed.length
    replica.on('membership', ({ configuration }) => {
      if (configuration.removed.length !== removed) void this.#announce()
      removed = configuration.removed.length
    })
    void this.#announce()
  }

  get isAnnounced(): boolean {
    return this.#waiting === null
  }

  async call(name: string, args: readonly unknown[], options: CallOptions): Promise<unknown> {
    checkOptions(`command ${name}`, options, CALL_OPTIONS)
    const entry = encodeValue(['call', name, args] satisfies LogEntry)
    const limited = this.#waiting === null ? options : await this.#untilAnnounced(this.#waiting, options)
    return settle((await this.#proposer.propose(entry, { ...limited, forward: true })).result)
  }

  async read(reader: Reader, options: ReadOptions): Promise<unknown> {
    if (typeof reader !== 'function') throw new BalsaError('INVALID', 'read takes a function, for example read((state) => state.n)')
    const limited = this.#waiting === null || options.consistency === 'stale' ? options : await this.#untilAnnounced(this.#waiting, options)
    return decodeValue(await retryCall(this.#clock, limited, (each) => this.#replica.read(reader, each)))
  }

  /** Announcing twice is harmless, so every failure is retried until the replica stops. */
  async #announce(): Promise<void> {
    const { initial, commands } = this.#program
    const attempt = () => {
      const { id, configuration } = this.#replica.status()
      const name = configuration.members.find((member) => member.id === id)?.name || formatId(id)
      const entry: LogEntry = ['announce', { id, name, commands: Object.keys(commands), removed: configuration.removed, initial }]
      return this.#replica.propose(encodeValue(entry), { forward: true })
    }
    // Once the replica has stopped, the waiting calls go on and get its error.
    await retryCall(this.#clock, {}, attempt, ({ code }) => code !== 'STOPPED').catch(() => undefined)
    const waiting = this.#waiting ?? []
    this.#waiting = null
    for (const resume of waiting) resume()
  }

  /** Returns the options for the rest of the call. */
  #untilAnnounced<Options extends CallOptions>(waiting: Set<() => void>, options: Options): Promise<Options> {
    const { signal } = options
    const nowMs = this.#clock.now()
    const untilMs = Math.min(options.untilMs ?? Infinity, nowMs + (options.timeoutMs ?? Infinity))
    return new Promise((resolve, reject) => {
      if (waiting.size >= MAX_PENDING) throw new BalsaError('OVERLOADED', `${MAX_PENDING} calls are waiting for a leader`)
      const end = (error?: BalsaError): void => {
        waiting.delete(end)
        timer?.cancel()
        if (signal !== undefined) offAbort(signal, abort)
        if (error === undefined) resolve({ ...options, untilMs })
        else reject(error)
      }
      const abort = () => end(new BalsaError('ABORTED', 'the call was aborted while waiting for a leader', { cause: signal?.reason }))
      const timer = untilMs === Infinity ? null : this.#clock.setTimer(Math.max(0, untilMs - nowMs), () => end(this.#noQuorum()))
      waiting.add(end)
      if (signal !== undefined) onAbort(signal, abort)
      if (signal?.aborted === true) abort()
    })
  }

  #noQuorum(): BalsaError {
    const missing = this.#replica.status().configuration.members.filter(({ id }) => this.#replica.peerVersion(id) === null)
    const names = missing.map(({ name, address }) => `${name} (${address})`).join(', ')
    return new BalsaError('DEADLINE', `the deadline passed before this member reached a leader${names && `; not connected: ${names}`}`, {
      hint: 'Start a majority of the members, all with the same members, secret and tls options.',
    })
  }
}
