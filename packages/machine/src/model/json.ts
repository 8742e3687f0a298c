/** The one rule for storing JSON, in values and in job payloads: what is accepted, and the type that a read returns. */
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'

type Unchanged = string | number | boolean | null | readonly Unchanged[] | { readonly [key: string]: Unchanged | undefined }
type Method = (...args: never[]) => unknown
/** `NonNullable<any>` extends everything, so `any` is excluded first. */
type IsMethod<T> = unknown extends T ? false : [NonNullable<T>] extends [never] ? false : NonNullable<T> extends Method ? true : false
type ElementOf<T> = unknown extends T ? T : T extends undefined ? null : JsonOf<T>

/** The type of a `T` that has been stored as JSON and read again. A `Date` becomes a string, and an instance loses its methods. */
export type JsonOf<T> = unknown extends T
  ? T
  : T extends Unchanged
    ? T
    : T extends { toJSON(...args: never[]): infer Json }
      ? JsonOf<Json>
      : T extends readonly (infer Element)[]
        ? Element[] extends T
          ? ElementOf<Element>[]
          : { [At in keyof T]: ElementOf<T[At]> }
        : T extends ArrayBufferView
          ? Record<string, unknown>
          : T extends object
            ? { [Key in keyof T as IsMethod<T[Key]> extends true ? never : Key]: JsonOf<T[Key]> }
            : T

/** A `T` in which any part may already have its {@link JsonOf} form, such as a value that was read and then given a new `Date`. */
export type JsonInput<T> = T extends Unchanged
  ? T
  : T extends { toJSON(...args: never[]): unknown } | ArrayBufferView
    ? T | JsonOf<T>
    : T extends readonly (infer Element)[]
      ? Element[] extends T
        ? JsonInput<Element>[] | T
        : T | JsonOf<T>
      : T extends object
        ? { [Key in keyof T as IsMethod<T[Key]> extends true ? never : Key]: JsonInput<T[Key]> } | T
        : T

/**
 * The `this` type of an overload that applies only if JSON is known to change a `T`. Other types, and the type parameters of generic code,
 * go on to the next overload and keep their plain `T`.
 */
export type IfJsonChanges<T> = [JsonOf<T>] extends [T] ? never : unknown

/** Throws INVALID if JSON would lose the value, or the contents of one of its parts. */
export function stringify(value: unknown): string {
  try {
    const text = JSON.stringify(value, refuseLoss) as string | undefined
    if (text === undefined) throw new Error('it is undefined')
    return text
  } catch (cause) {
    throw new BalsaError('INVALID', `cannot store the value as JSON: ${messageOf(cause)}`, {
      cause,
      hint: 'Use objects, arrays, strings, finite numbers, booleans, null, and values that have a toJSON method.',
    })
  }
}

const kindOf = (value: unknown): string => Object.prototype.toString.call(value).slice('[object '.length, -1)

/** A replacer for JSON.stringify, which passes it the result of `toJSON` if the value has that method. */
function refuseLoss(this: Record<string, unknown>, name: string, value: unknown): unknown {
  const loss = value === null && kindOf(this[name]) === 'Date' ? 'an invalid Date' : lossOf(value)
  if (loss !== null) throw new Error(`${name === '' ? 'it' : JSON.stringify(name)} is ${loss}`)
  return value
}

/** Describes a value that JSON would lose, or returns null. JSON keeps only an object's own enumerable properties. */
function lossOf(value: unknown): string | null {
  if (typeof value === 'number') return Number.isFinite(value) ? null : String(value)
  if (typeof value === 'function' || typeof value === 'symbol') return `a ${kindOf(value)}`
  if (typeof value !== 'object' || value === null || Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) return null
  const kind = kindOf(value)
  if (kind === 'Error' || value instanceof Error) return Object.keys(value).includes('message') ? null : 'an Error'
  if (/^(Map|Set|Promise|RegExp)$/.test(kind)) return `a ${kind}`
  if (/^(Number|String|Boolean|\w+Array)$/.test(kind) || Object.keys(value).length > 0) return null
  // The object would become {}. That is right for an empty instance, but not if its class shows that it holds something elsewhere.
  if (kind === 'Object' && !(Symbol.iterator in value) && !hasGetters(value)) return null
  return `an instance of ${kind === 'Object' ? value.constructor?.name : kind}, which would become {}`
}

function hasGetters(value: object): boolean {
  for (let owner: unknown = value; Object.getPrototypeOf(owner) !== null; owner = Object.getPrototypeOf(owner)) {
    if (Object.values(Object.getOwnPropertyDescriptors(owner)).some((property) => property.get !== undefined)) return true
  }
  return false
}
