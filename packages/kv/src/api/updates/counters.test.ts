import { expect, it } from 'vitest'
import { currentLog, LinkedStore } from '../../libraries/mirror/linked-store.test-support.js'

it.each(['Balsa', 'etcd'] as const)('gives only a new counter a TTL on %s', async (server) => {
  const log = currentLog()
  const store = new LinkedStore(log, server)
  const count = () => log.run(store.increment('n', 1, { ttlMs: 10_000 }))
  expect(await count()).toBe(1)
  await log.pass(7000)
  expect(await count()).toBe(2)
  await log.pass(7000)
  expect(await count()).toBe(1)
})
