/**
 * The state machine behind `replicate`. Log entries, results and snapshots are values in the format of values.ts:
 *
 *   entry     ['call', name, args] or ['announce', Announcement]
 *   result    the command's return value, or an error's name, message and primitive properties
 *   snapshot  { format: 1, state, members }
 *
 * The initial state and each member's command names go through the log. Members that run different code therefore still agree on where
 * the state began, and on which commands may run.
 */
import { type AppliedCommand, BalsaError, ByteWriter, isErrorCode, messageOf, type StateMachine } from '@balsa/raft'
import { slowCommandReporter } from './slow-command.js'
import { transact } from './transaction.js'
import { decodeValue, encodeValue } from './values.js'

/** Synchronous, deterministic functions that change the state in place. */
export type Commands<State> = Readonly<Record<string, (state: State, ...args: never[]) => unknown>>

export interface Definition<State, Defined> {
  /** The state of a new cluster: a plain object, array, Map or Set. Ignored once the cluster has a state. */
  readonly initial: State
  /** The only way to change the state. Each runs on every member, so it must be synchronous and deterministic. */
  readonly commands: Defined
}

interface KnownMember {
  readonly name: string
  readonly commands: readonly string[]
}

interface Announcement extends KnownMember {
  readonly id: number
  /** Members whose announcements no longer count. */
  readonly removed: readonly number[]
  /** Encoded. */
  readonly initial: Uint8Array
}

export type LogEntry = readonly ['call', string, readonly unknown[]] | readonly ['announce', Announcement]

export interface CommandResult {
  readonly ok: boolean
  readonly value: Uint8Array
}

export type Reader = (state: never) => unknown

const SNAPSHOT_FORMAT = 1
const CHUNK_BYTES = 256 * 1024

/** What the command threw in this process, so that its caller gets the original class and stack. */
const thrown = new WeakMap<CommandResult, unknown>()

export class CommandMachine implements StateMachine<CommandResult, Reader, Uint8Array> {
  readonly #commands: Commands<never>
  readonly #initial: Uint8Array
  /** Null until the first announcement. */
  #state: object | null = null
  #members = new Map<number, KnownMember>()

  constructor(commands: Commands<never>, initial: Uint8Array) {
    this.#commands = commands
    this.#initial = initial
  }

  apply(batch: readonly AppliedCommand[]): CommandResult[] {
    return batch.map(({ command, index }) => {
      const entry = decodeValue(command) as LogEntry | undefined
      if (entry?.[0] === 'call') return this.#call(entry[1], entry[2], index)
      if (entry?.[0] === 'announce') return this.#announce(entry[1])
      throw new Error('the log holds an entry that this version of replicate() did not write')
    })
  }

  query(read: Reader): Uint8Array {
    return transact((this.#state ?? decodeValue(this.#initial)) as never, 'read', read)
  }

  snapshot(): AsyncIterable<Uint8Array> {
    const bytes = encodeValue({ format: SNAPSHOT_FORMAT, state: this.#state, members: this.#members })
    return (async function* () {
      for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.subarray(at, at + CHUNK_BYTES)
    })()
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const bytes = new ByteWriter()
    for await (const chunk of chunks) bytes.raw(chunk)
    const empty = { format: SNAPSHOT_FORMAT, state: null as object | null, members: new Map<number, KnownMember>() }
    const { format, state, members } = bytes.length === 0 ? empty : (decodeValue(bytes.view()) as typeof empty)
    if (format !== SNAPSHOT_FORMAT) throw new BalsaError('NEWER_VERSION', `the snapshot was written by a newer version (format ${format})`)
    this.#state = state
    this.#members = members
  }

  #announce({ id, name, commands, removed, initial }: Announcement): CommandResult {
    this.#state ??= decodeValue(initial) as object
    this.#members.set(id, { name, commands })
    for (const gone of removed) this.#members.delete(gone)
    return { ok: true, value: encodeValue(undefined) }
  }

  #call(name: string, args: readonly unknown[], index: number): CommandResult {
    for (const member of this.#members.values()) {
      if (member.commands.includes(name)) continue
      const hint = 'Deploy the command to every member before calling it.'
      return failure(
        new BalsaError('FEATURE_UNAVAILABLE', `cannot run command "${name}": member ${member.name} does not have it`, { hint }),
      )
    }
    const command = Object.hasOwn(this.#commands, name) ? this.#commands[name] : undefined
    // The other members have run it. Stopping is the only alternative to diverging.
    if (command === undefined)
      throw new Error(`the cluster has run command "${name}", which this instance lacks: deploy a version that has it`)
    try {
      return {
        ok: true,
        value: transact(
          this.#state as never,
          'write',
          (state) => command.call(this.#commands, state, ...(args as never[])),
          slowCommandReporter(name, index),
        ),
      }
    } catch (error) {
      return failure(error)
    }
  }
}

/** A snapshot from which a new cluster starts with `state`. */
export async function* initialSnapshot(state: unknown): AsyncGenerator<Uint8Array> {
  yield encodeValue({ format: SNAPSHOT_FORMAT, state, members: new Map() })
}

function failure(error: unknown): CommandResult {
  const result = { ok: false, value: encodeError(error) }
  thrown.set(result, error)
  return result
}

function encodeError(error: unknown): Uint8Array {
  try {
    const fields = error instanceof Error ? Object.entries({ ...error, name: error.name }) : []
    const simple = fields.filter(([, value]) => ['string', 'number', 'boolean'].includes(typeof value))
    return encodeValue({ ...Object.fromEntries(simple), message: messageOf(error) })
  } catch {
    return encodeValue({ message: 'the command threw a value that cannot be printed' })
  }
}

/** Returns what the command returned, or throws what it threw. */
export function settle(result: CommandResult): unknown {
  if (result.ok) return decodeValue(result.value)
  if (thrown.has(result)) throw thrown.get(result)
  const fields = decodeValue(result.value) as { name?: string; message: string; code?: string }
  const { name, message, code = '' } = fields
  throw Object.assign(name === 'BalsaError' && isErrorCode(code) ? new BalsaError(code, message) : new Error(message), fields)
}
