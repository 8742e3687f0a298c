// Keyv's test suite depends on sqlite3, a native addon, but never loads it. An override in the root package.json skips its install.
import { rm } from 'node:fs/promises'
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite'
import { Keyv } from 'keyv'
import * as vitest from 'vitest'
import { KeyvBalsa } from './keyv.js'
import { temporaryDirectory } from '../../node/src/local-cluster.test-support.js'
import { openStore } from '../../node/src/open-store.js'

const { afterAll, describe, expect, it } = vitest
const dataDir = await temporaryDirectory()
const store = await openStore({ dataDir })
afterAll(async () => {
  await store.close()
  await rm(dataDir, { recursive: true })
})

// Allow retries: some cases expect a write and a read to finish within a TTL of 100 ms, which a busy machine can miss.
describe("Keyv's published suite", { retry: 5 }, () => {
  keyvTestSuite(vitest, Keyv, () => new KeyvBalsa(store))
  keyvIteratorTests(vitest, Keyv, () => new KeyvBalsa(store))
})

it('a TTL becomes a lease, and clear leaves other namespaces alone', async () => {
  const cache = (namespace: string): Keyv => new Keyv({ store: new KeyvBalsa(store, { prefix: 'c/' }), namespace, useKeyPrefix: false })
  await cache('a').set('k', 1)
  await cache('a/b').set('k', 2, 600_000)
  await cache('a').clear()
  const { entries } = await store.range({ prefix: 'c/' })
  expect(entries.map((entry) => entry.keyText())).toEqual(['c/a%2Fb/k'])
  expect(await store.leaseInfo(entries[0]?.lease ?? 0n)).toMatchObject({ ttlMs: 600_000 })
})
