import { BalsaError, type ErrorCode } from '@balsa/raft'
import { KeyValue } from '../api/store-types.js'

export const textOf = (key: Uint8Array): string => String.fromCharCode(...key)

/** Converts a value for comparison as JSON: bytes become strings, and entries become key=value. */
export function shown(value: unknown): unknown {
  if (value instanceof KeyValue) return `${textOf(value.key)}=${value.text()}`
  if (value instanceof Uint8Array) return textOf(value)
  if (typeof value === 'bigint') return `${value}n`
  if (Array.isArray(value)) return value.map(shown)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, shown(part)]))
}

export function equal(actual: unknown, expected: unknown, what: string): void {
  const [found, wanted] = [JSON.stringify(shown(actual)), JSON.stringify(shown(expected))]
  if (found !== wanted) throw new Error(`${what}: ${found} instead of ${wanted}`)
}

export async function refuses(work: Promise<unknown>, code: ErrorCode, what: string): Promise<void> {
  const outcome = await work.then(
    () => 'no error',
    (error: unknown) => (error instanceof BalsaError ? error.code : String(error)),
  )
  equal(outcome, code, what)
}

export async function all<Item>(entries: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const entry of entries) found.push(entry)
  return found
}
