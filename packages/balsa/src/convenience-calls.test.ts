import { rm } from 'node:fs/promises'
import type { Store } from '@balsa/kv'
import { dailyCallConformance } from '@balsa/kv/conformance'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { connect } from './connect.js'
import { LocalCluster, temporaryDirectory } from './local-cluster.test-support.js'
import { openStore } from './open-store.js'
import { relayWithoutLeases } from './etcd-relay.test-support.js'

const deadlineMs = 60_000
const cluster = await LocalCluster.start(1)
const dataDir = await temporaryDirectory()
const relay = await relayWithoutLeases(cluster.endpoints[0] ?? '')
afterAll(() => Promise.all([relay[Symbol.dispose](), cluster.close(), rm(dataDir, { recursive: true })]))

describe.each([
  ['openStore', () => openStore({ dataDir, deadlineMs })],
  ['connect', () => connect({ endpoints: cluster.endpoints, deadlineMs })],
  ['connect over the etcd API', () => connect({ endpoints: relay.endpoints, protocol: 'etcd', deadlineMs })],
])('%s', (_name, open: () => Promise<Store>) => {
  let store: Store
  beforeAll(async () => void (store = await open()), deadlineMs)
  afterAll(() => store.close())
  beforeEach(async () => {
    await store.delete({ prefix: '' })
    for (const id of await store.leases()) await store.revokeLease(id)
  })

  it.each(dailyCallConformance())('$name', ({ run }) => run(store))

  it('a key with ttlMs expires', async () => {
    const { revision } = await store.put('k', 'v', { ttlMs: 1 })
    const events = store.watch('k', { fromRevision: revision + 1 })[Symbol.asyncIterator]()
    expect((await events.next()).value).toMatchObject({ type: 'delete' })
  })

  it('update fails with DEADLINE or ABORTED when its updater hangs', async () => {
    const hang = (): Promise<never> => new Promise(() => undefined)
    await expect(store.update('k', hang, { deadlineMs: 50 })).rejects.toMatchObject({ code: 'DEADLINE' })
    await expect(store.update('k', hang, { signal: AbortSignal.timeout(50) })).rejects.toMatchObject({ code: 'ABORTED' })
  })
})
