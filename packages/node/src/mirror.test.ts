import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Store } from '@balsa/kv'
import { pickPort } from 'test-ports'
import { afterAll, describe, expect, it } from 'vitest'
import { connect } from './connect.js'
import { readyCluster, temporaryDirectory } from './local-cluster.test-support.js'
import { openStore } from './open-store.js'
import { testStore } from './test-store/test-store.js'

const deadlineMs = 60_000
const cluster = await readyCluster(1)
const directory = await temporaryDirectory()
afterAll(() => Promise.all([cluster.close(), rm(directory, { recursive: true })]))

const clustered = async () => ({ id: 'a', members: { a: `127.0.0.1:${await pickPort()}` }, worker: false })

describe.each([
  ['testStore', () => testStore({ deadlineMs })],
  ['openStore', () => openStore({ dataDir: join(directory, 'single'), deadlineMs })],
  ['openStore in a cluster', async () => openStore({ dataDir: join(directory, 'member'), deadlineMs, ...(await clustered()) })],
  ['connect', () => connect({ endpoints: cluster.endpoints, deadlineMs })],
  ['connect over the etcd API', () => connect({ endpoints: cluster.endpoints, protocol: 'etcd', deadlineMs })],
])('%s', (name, open: () => Promise<Store>) => {
  it("a mirror loads existing keys, reflects its store's writes, syncs and closes", async () => {
    const store = await open()
    try {
      const flags = store.namespace(`${name}/`).json<number>()
      await flags.put('old', 1, { ttlMs: 3_600_000 })
      const mirror = await flags.mirror()
      expect(mirror.entries()).toEqual([['old', 1]])
      await flags.put('new', 2)
      expect(mirror.get('new')).toBe(2)
      await flags.delete('old')
      await store.put('elsewhere', '')
      await flags.delete('missing')
      expect(mirror.entries()).toEqual([['new', 2]])
      const { revision } = await store.put('elsewhere', '')
      await mirror.sync()
      expect(mirror.revision).toBeGreaterThanOrEqual(revision)
      await store.close()
      expect(await mirror.closed).toBeNull()
    } finally {
      await store.close()
    }
  })
})

it('a mirror of testStore follows the test clock', async () => {
  const store = await testStore()
  const mirror = await store.mirror('code', { maxStaleMs: 1000 })
  await store.put('code', '1234', { ttlMs: 86_400_000 })
  await store.clock.advance(86_399_999)
  expect(mirror.get('code')?.text()).toBe('1234')
  await store.clock.advance(1)
  expect(mirror.get('code')).toBeNull()
  await store.close()
})
