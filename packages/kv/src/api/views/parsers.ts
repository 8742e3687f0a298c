/** What a JSON view, a channel or a mirror checks its values with: a function that throws, or a schema that returns its issues. */
import { BalsaError } from '@balsa/raft'
import { isPromise } from '../calls/maybe-promise.js'
import { invalid } from '../calls/selection.js'
import type { KeyValue } from '../store-types.js'

/**
 * A schema of Zod, Valibot, ArkType or another library that implements [Standard Schema](https://standardschema.dev). It must be
 * synchronous. Writes take its `Input`, which is stored as JSON, and reads return its `Output`.
 */
export interface StandardSchema<Input = unknown, Output = Input> {
  /** The part of the standard's interface that Balsa uses. */
  readonly '~standard': {
    readonly version: 1
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>
    readonly types?: { readonly input: Input; readonly output: Output } | undefined
  }
}

type SchemaResult<Output> = { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] }

interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

export type Parser<T> = StandardSchema<unknown, T> | ((value: unknown) => T)

const MAX_ISSUES_SHOWN = 5
const JSON_HINT = 'The schema gets the value as JSON returns it: a Date as a string, for example.'

/** A schema may also be a function. ArkType's returns its issues, so calling it would accept every value. */
export const isSchema = <T>(parser: Parser<T> | undefined): parser is StandardSchema<unknown, T> =>
  (parser as Partial<StandardSchema> | undefined)?.['~standard'] !== undefined

/** Returns a function that decodes an entry, and checks its value. Throws INVALID if `parser` is of neither kind. */
export function readerOf<T>(call: 'json' | 'channel', parser: Parser<T> | undefined): (entry: KeyValue) => T {
  if (isSchema(parser)) return (entry) => validate(parser, entry.json(), () => `cannot read ${JSON.stringify(entry.keyText())}`)
  const parse = parser ?? ((value: unknown) => value as T)
  if (typeof parse !== 'function') throw invalid(`${call}: pass a Standard Schema, such as z.object({ ... }), or a function`)
  return (entry) => parse(entry.json())
}

/** Returns the schema's output, or throws INVALID with a message that begins with `failure()`. */
export function validate<T>(schema: StandardSchema<unknown, T>, value: unknown, failure: () => string): T {
  const result = schema['~standard'].validate(value)
  if (isPromise(result)) {
    result.catch(() => undefined)
    throw new BalsaError('INVALID', `${failure()}, because the schema is asynchronous`, {
      hint: 'Use a synchronous schema, and await the other checks before the write. Zod also turns asynchronous when a transform throws.',
    })
  }
  if (!result.issues) return result.value
  // ArkType's issues and paths are subclasses of Array, whose `map` would return the subclass.
  const issues = Array.from(result.issues, describe)
  const more = issues.length > MAX_ISSUES_SHOWN ? `; and ${issues.length - MAX_ISSUES_SHOWN} more` : ''
  const message = `${failure()}, because the value does not match the schema: ${issues.slice(0, MAX_ISSUES_SHOWN).join('; ')}${more}`
  throw new BalsaError('INVALID', message, { cause: result.issues, hint: JSON_HINT })
}

function describe({ message, path = [] }: SchemaIssue): string {
  const names = Array.from(path, (segment) => String(typeof segment === 'object' ? segment.key : segment))
  return names.length === 0 ? message : `${names.join('.')}: ${message}`
}
