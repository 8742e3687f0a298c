/** A command's result in the log: its return value, or its error's name, message and primitive properties. */
import { decodeValue, encodeValue } from '@balsa/node/internal'
import { BalsaError, isErrorCode } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { type Changes, NO_CHANGES } from './state/changes.js'

export interface CommandResult {
  readonly ok: boolean
  readonly value: Uint8Array
}

/** One run of a command on a draft. */
export interface Ran {
  readonly result: CommandResult
  readonly changes: Changes
  /** Set if Balsa has refused the command. That is not its result, so a retry with the same request id may succeed. */
  readonly isRefused?: true
}

interface ErrorFields {
  readonly name?: string
  readonly message: string
  readonly code?: string
}

/** Maps a failed result to the value that the command threw in this process, so that the caller gets the original class and stack. */
const thrown = new WeakMap<CommandResult, unknown>()
const BUILT_IN_ERRORS = [TypeError, RangeError, SyntaxError, ReferenceError, URIError, EvalError]

/** The key that stores an error's class name. `name` is not enough, because many error classes do not set it. */
const CLASS_KEY = '\0class'

/**
 * Encodes a thrown value as a result. `namesClass: false` omits the error's class name. Calls that release 0.2.0 logged need that:
 * their results are part of the replicated state, and must not change.
 */
export function failure(error: unknown, namesClass = true): CommandResult {
  const result = { ok: false, value: encodeError(error, namesClass) }
  thrown.set(result, error)
  return result
}

export const refused = (error: BalsaError): Ran => ({ result: failure(error), changes: NO_CHANGES, isRefused: true })

function encodeError(error: unknown, namesClass: boolean): Uint8Array {
  try {
    const fields = error instanceof Error ? Object.entries({ ...error, name: error.name }) : []
    if (namesClass && error instanceof Error) fields.push([CLASS_KEY, error.constructor.name])
    const simple = fields.filter(([, value]) => ['string', 'number', 'boolean'].includes(typeof value))
    return encodeValue({ ...Object.fromEntries(simple), message: messageOf(error) })
  } catch {
    return encodeValue({ message: 'the command threw a value that cannot be printed' })
  }
}

function decodeError({ value }: CommandResult): { className: unknown; fields: ErrorFields } {
  const { [CLASS_KEY]: className, ...fields } = decodeValue(value) as ErrorFields & { [CLASS_KEY]?: string }
  return { className, fields }
}

/** Makes `settle(logged)` throw the error object of `local`, a run of the same command on this member, if the error classes match. */
export function adoptError(logged: CommandResult, local: CommandResult): void {
  const error = thrown.get(local)
  if (local.ok) return
  if (Buffer.compare(logged.value, local.value) !== 0) {
    const { className, fields } = decodeError(logged)
    if (!(error instanceof Error) || className !== decodeError(local).className) return
    // Copy the logged fields, so that times and random values come from the run that was committed.
    for (const [key, value] of Object.entries(fields)) if (Reflect.get(error, key) !== value) Reflect.defineProperty(error, key, { value })
  }
  thrown.set(logged, error)
}

/** Returns what the command returned, or throws what it threw. */
export function settle(result: CommandResult): unknown {
  if (result.ok) return decodeValue(result.value)
  throw errorOf(result)
}

/** Returns what a command that failed has thrown. */
export function errorOf(result: CommandResult): unknown {
  if (thrown.has(result)) return thrown.get(result)
  const { fields } = decodeError(result)
  const { name, message, code = '' } = fields
  const ErrorClass = BUILT_IN_ERRORS.find((each) => each.name === name) ?? Error
  return Object.assign(name === 'BalsaError' && isErrorCode(code) ? new BalsaError(code, message) : new ErrorClass(message), fields)
}
