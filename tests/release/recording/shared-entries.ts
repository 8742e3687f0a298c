/** The fixture of an `openStore` whose writes, messages and lease renewals have shared log entries. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { Store } from 'balsa'
import { sleep } from '../../support/local-cluster.mjs'
import { BRIEF_MS, contents, LASTING_MS, messagesOf } from '../fixture-programs.mjs'
import { assertUnapplied, fill, hasText, putAll, UNAPPLIED } from './keys.mjs'
import type { OldBuild } from './old-build.ts'

const MESSAGES = 20
const RENEWALS = 5

async function writeTogether(store: Store, name: string): Promise<void> {
  await store.put(`${name}/deleted`, 'v')
  await Promise.all([
    store.put(`${name}/plain`, 'v'),
    store.put(`${name}/lasting`, 'v', { ttlMs: LASTING_MS }),
    store.increment(`${name}/counter`, 41),
    store.touch(`${name}/plain`, LASTING_MS),
    store.delete(`${name}/deleted`),
  ])
  await Promise.all(Array.from({ length: MESSAGES }, (_, at) => store.channel('news').publish(`${name} ${at}`)))
}

/** Gives the key a lease, and renews that so often that it is open. */
async function holdOpen(store: Store, key: string, ttlMs: number): Promise<void> {
  const { id } = await store.grantLease(ttlMs)
  await store.put(key, 'v', { lease: id })
  for (let count = 0; count < RENEWALS; count++) {
    await sleep(20)
    await store.keepLeaseAlive(id)
  }
}

const hasPack = (directory: string, name: string): boolean => hasText(directory, `"${name} 5"\n"${name} 6"`)

/** A killed store. The writes named `history` are in its tables, and those named `log` only in its log. Two leases are open. */
export async function sharedEntries({ balsa }: OldBuild) {
  {
    await using store = await balsa.openStore({ dataDir: 'killed' })
    await fill(store)
    await writeTogether(store, 'history')
  }
  const store = await balsa.openStore({ dataDir: 'killed' })
  // No pack is larger than a batch that this process has had accepted.
  await putAll(store, [...Array(100).keys()], 'second')
  await writeTogether(store, 'log')
  await Promise.all([holdOpen(store, 'open', LASTING_MS), holdOpen(store, 'brief/open', BRIEF_MS)])
  await store.put('last', UNAPPLIED)
  const expected = { contents: await contents(store), messages: await messagesOf(store, 2 * MESSAGES) }
  assertUnapplied('killed')
  assert.ok(hasPack(join('killed', 'tables'), 'history'), 'the tables have a pack')
  assert.ok(hasPack('killed', 'log'), 'the log has a pack')
  assert.ok(!hasPack(join('killed', 'tables'), 'log'), 'the tables lack the second pack')
  return expected
}
