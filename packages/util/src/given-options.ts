import { BalsaError, type ErrorCode } from './errors.js'
import { nearest } from './nearest.js'

/** The expected type of an option: a `typeof` result, `signal` for an AbortSignal, or `any` if it is validated elsewhere. */
export type OptionKind = 'string' | 'number' | 'boolean' | 'bigint' | 'object' | 'signal' | 'any'

/** The expected type of every option of a call. The compiler rejects a table that omits one. */
export type OptionKinds<Options> = { readonly [Name in keyof Required<Options>]: OptionKind }

type Kinds = Readonly<Record<string, OptionKind>>

/**
 * Validates options at run time, because plain JavaScript would silently ignore a misspelt one. Throws `code` if `given` is not an object,
 * has an unknown name (the message suggests the nearest one), or has a value of the wrong type. NaN does not count as a number.
 */
export function checkOptions(call: string, given: unknown, kinds: Kinds, code: ErrorCode = 'INVALID'): void {
  const refusal = optionsRefusal(call, given, kinds, code)
  if (refusal !== null) throw refusal
}

export function optionsRefusal(call: string, given: unknown, kinds: Kinds, code: ErrorCode = 'INVALID'): BalsaError | null {
  const reason = faultIn(given, kinds)
  return reason === null ? null : new BalsaError(code, `${call}: ${reason}`, { hint: `Its options are ${Object.keys(kinds).join(', ')}.` })
}

function faultIn(given: unknown, kinds: Kinds): string | null {
  if (typeof given !== 'object' || given === null) return `options must be an object, not ${typeName(given)}`
  for (const name in given) {
    if (!Object.hasOwn(given, name)) continue
    if (!Object.hasOwn(kinds, name)) {
      const meant = nearest(name, Object.keys(kinds))
      return `unknown option ${name.slice(0, 100)}${meant === null ? '' : `: did you mean ${meant}?`}`
    }
    const value = (given as Readonly<Record<string, unknown>>)[name]
    const kind = kinds[name]
    if (value === undefined || kind === 'any') continue
    if (kind === 'signal' ? !isSignal(value) : value === null || typeof value !== kind || Number.isNaN(value))
      return `${name} must be ${kind === 'signal' ? 'an AbortSignal' : `of type ${kind}`}, not ${typeName(value)}`
  }
  return null
}

/** Validates options against the names and types of their defaults. Throws CONFIG. */
export function checkAgainst(defaults: object, what: string, given: object | undefined): void {
  if (given === undefined) return
  const kinds: Record<string, OptionKind> = {}
  for (const [name, value] of Object.entries(defaults)) kinds[name] = value === null ? 'any' : (typeof value as OptionKind)
  checkOptions(what, given, kinds, 'CONFIG')
}

const isSignal = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && 'aborted' in value && 'addEventListener' in value

/** Describes a value for an error message. It gives only the type, because the value may be a password. */
const typeName = (value: unknown): string => (value === null || Number.isNaN(value) ? String(value) : typeof value)
