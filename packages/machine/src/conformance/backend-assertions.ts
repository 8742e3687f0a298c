/** Assertions for the backend conformance cases. Each throws on failure. */
import { BalsaError, type ErrorCode } from '@balsa/raft'
import type { Table, TableReader } from '../backend/backend.js'
import type { ByteString } from '../backend/byte-string.js'

export function assert(condition: boolean, text: string): asserts condition {
  if (!condition) throw new Error(text)
}

export const show = (key: ByteString): string =>
  key.length > 40 ? `${JSON.stringify(key.slice(0, 20))}... (${key.length})` : JSON.stringify(key)
export const value = (text: string): Uint8Array => Uint8Array.from(text, (character) => character.charCodeAt(0))
export const textOf = (bytes: Uint8Array | undefined): string | undefined =>
  bytes === undefined ? undefined : String.fromCharCode(...bytes)

export function assertCode(work: () => unknown, code: ErrorCode, what: string): void {
  try {
    work()
  } catch (error) {
    assert(error instanceof BalsaError, `${what}: throws ${String(error)} instead of a BalsaError`)
    assert(error.code === code, `${what}: code ${error.code} instead of ${code}`)
    return
  }
  throw new Error(`${what}: does not fail`)
}

/** Reads a whole table in pages, which end at the entry limit for small values and at the byte limit for larger ones. */
export function entriesOf(reader: TableReader, table: Table, reverse = false, limit = 7): [string, string][] {
  const maxBytes = 30 * limit
  const found: [string, string][] = []
  let from = ''
  let to: string | null = null
  for (;;) {
    const page = reader.page(table, { from, to, reverse }, limit, maxBytes)
    let bytes = 0
    for (const entry of page) {
      assert(bytes < maxBytes, 'a page ends with the entry that reaches its byte limit')
      bytes += entry.key.length + entry.value.length
      found.push([entry.key, textOf(entry.value) ?? ''])
    }
    if (page.length < limit && bytes < maxBytes) return found
    const last = page.at(-1)
    assert(last !== undefined, 'a full page is not empty')
    if (reverse) to = last.key
    else from = `${last.key}\0`
  }
}

export function assertEntries(reader: TableReader, table: Table, expected: readonly (readonly [string, string])[], what: string): void {
  const found = entriesOf(reader, table)
  assert(found.length === expected.length, `${what}: ${found.length} entries instead of ${expected.length}`)
  found.forEach(([key, text], at) => {
    const [expectedKey, expectedText] = expected[at] ?? ['', '']
    assert(key === expectedKey, `${what}: key ${show(key)} at ${at} instead of ${show(expectedKey)}`)
    assert(text === expectedText, `${what}: wrong value for ${show(key)}`)
  })
}
