/** The keys that most fixtures have. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { keyOf, LASTING_MS } from '../fixture-programs.mjs'

export async function putAll(store, numbers, value) {
  for (let at = 0; at < numbers.length; at += 200)
    await Promise.all(numbers.slice(at, at + 200).map((number) => store.put(keyOf(number), value)))
}

export async function fill(store, count = 100) {
  await putAll(store, [...Array(count).keys()], 'first')
  await store.append(keyOf(1), ', appended')
  await store.delete(keyOf(2))
  await store.put(Uint8Array.of(0, 255), Buffer.alloc(100_000, 7))
  await store.put(`long/${'k'.repeat(3000)}`, '')
  await store.put('leased', 'x', { lease: (await store.grantLease(LASTING_MS)).id })
}

export const UNAPPLIED = 'only the log has this value'

/** Whether a file at the top of the directory has this text. */
export const hasText = (directory, text) =>
  readdirSync(directory, { withFileTypes: true }).some((file) => file.isFile() && readFileSync(join(directory, file.name)).includes(text))

/** Asserts that opening the directory has to apply the entry that wrote `UNAPPLIED`. */
export function assertUnapplied(dataDir, walDir = dataDir) {
  assert.ok(hasText(walDir, UNAPPLIED), 'the log has the last write')
  assert.ok(!hasText(join(dataDir, 'tables'), UNAPPLIED), 'the tables lack the last write')
}
