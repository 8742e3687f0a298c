import { rm } from 'node:fs/promises'
import { Keyv } from 'keyv'
import { afterAll, expect, it } from 'vitest'
import { KeyvBalsa } from './keyv.js'
import { temporaryDirectory } from '../../node/src/local-cluster.test-support.js'
import { openStore } from '../../node/src/open-store.js'

const dataDir = await temporaryDirectory()
const store = await openStore({ dataDir })
afterAll(async () => {
  await store.close()
  await rm(dataDir, { recursive: true })
})

it('a TTL becomes a lease, and clear leaves other namespaces alone', async () => {
  const cache = (namespace: string): Keyv => new Keyv({ store: new KeyvBalsa(store, { prefix: 'c/' }), namespace })
  await cache('a').set('k', 1)
  const startMs = Date.now()
  await cache('a/b').set('k', 2, 600_000)
  const elapsedMs = Date.now() - startMs
  await cache('a').clear()
  const { entries } = await store.range({ prefix: 'c/' })
  expect(entries.map((entry) => entry.keyText())).toEqual(['c/a%2Fb/a/b:k'])
  // Keyv 6 passes the time of expiry, from which the adapter takes what is left.
  const lease = await store.leaseInfo(entries[0]?.lease ?? 0n)
  expect(lease?.ttlMs).toBeLessThanOrEqual(600_000)
  expect(lease?.ttlMs).toBeGreaterThanOrEqual(600_000 - elapsedMs)
})
