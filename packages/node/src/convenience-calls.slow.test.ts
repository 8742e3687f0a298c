import { rm } from 'node:fs/promises'
import type { Store } from '@balsa/kv'
import { dailyCallConformance } from '@balsa/kv/internal'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { connect } from './connect.js'
import { readyCluster, temporaryDirectory } from './local-cluster.test-support.js'
import { openStore } from './open-store.js'
import { testStore } from '../../balsa/src/index.js'
import { relayWithoutLeases } from './etcd-relay.test-support.js'

const deadlineMs = 60_000
const cluster = await readyCluster(1)
const dataDir = await temporaryDirectory()
const relay = await relayWithoutLeases(cluster.endpoints[0] ?? '')
afterAll(() => Promise.all([cluster.close(), rm(dataDir, { recursive: true })]))
afterAll(() => relay[Symbol.dispose]())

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
    // The lease of a message lasts a second, so it may expire after it was listed.
    for (const id of await store.leases())
      await store.revokeLease(id).catch((error) => expect(error).toHaveProperty('code', 'LEASE_NOT_FOUND'))
  })

  it.each(dailyCallConformance())('$name', ({ run }) => run(store))

  it('updateMany takes stock, writes the order and adds its job atomically, among concurrent calls', async () => {
    const shop = store.namespace('shop/')
    const mail = store.queue('mail')
    await shop.put('stock', '10')
    let attempts = 0
    const buy = async (_: unknown, id: number) => {
      const [, order] = await shop.json().updateMany<[number, { at: Date }]>(['stock', `order/${id}`], ([stock = 0], transaction) => {
        attempts += 1
        if (stock === 0) return
        transaction.add(mail.adding({ id }), { type: 'put', key: `log/${id}`, value: '' })
        return [stock - 1, { at: new Date(0) }]
      })
      return order?.at.slice(0, 4) ?? []
    }
    expect((await Promise.all(Array.from({ length: 15 }, buy))).flat()).toEqual(Array(10).fill('1970'))
    const counts = await Promise.all(['order/', 'log/'].map(async (prefix) => (await shop.range({ prefix })).count))
    expect([await shop.json().get('stock'), ...counts, (await mail.counts()).waiting]).toEqual([0, 10, 10, 10])
    expect(attempts).toBeLessThanOrEqual(30)
  })

  it('updateMany deletes, skips, keeps leases, and retries if a key that it only read has changed', async () => {
    const view = store.namespace('n/').json<number | null>()
    for (const key of ['a', 'b', 'c']) await view.put(key, 1, { ttlMs: 3_600_000 })
    const lease = (await store.get('n/c'))?.lease
    const keys = ['a', 'b', 'c', 'd']
    const result = await view.updateMany(keys, async ([, b], transaction) => {
      if (b === 1) await view.put('b', 2)
      transaction.delete('a')
      return [undefined, undefined, b, null]
    })
    expect([result, await view.getMany(keys)]).toEqual(Array(2).fill([undefined, 2, 2, null]))
    expect((await store.get('n/c'))?.lease).toBe(lease)
    const [gone, expiring] = await store.updateMany(['n/b', 'n/d'], () => [null, '1'], { ttlMs: 60_000 })
    expect([gone, (await store.leaseInfo(expiring?.lease ?? 0n))?.ttlMs]).toEqual([null, 60_000])
    // @ts-expect-error The values must have the view's type.
    await view.updateMany(['a'], () => ['text'])
  })

  it('updateMany writes nothing after bad input or with a lost fence', async () => {
    const held = await store.lock('l')
    await store.updateMany(['a'], () => [null], { fence: held.fence })
    await held.release()
    await expect(store.updateMany(['a'], () => ['1'], { fence: held.fence })).rejects.toMatchObject({ code: 'FENCED' })
    const view = store.namespace('n/').json()
    for (const call of [
      () => view.updateMany(['a', 'a'], () => [1, 2]),
      () => view.updateMany(['a', 'b'], () => [1]),
      () => view.updateMany(['a', 'b'], () => [1, new Error('lost')]),
      () => view.updateMany(['a'], () => ({ a: 1 }) as never),
      () => view.updateMany(['a'], 7 as never),
      () => view.updateMany('a' as never, () => [1]),
      () => view.updateMany(['a'], (_, transaction) => transaction.delete('b')),
      () => view.updateMany(['a'], (_, transaction) => [String(transaction.delete('a'))]),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'INVALID' })
    expect((await store.range({ prefix: '' })).count).toBe(0)
  })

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

it('an update that runs out of time after conflicts reports its whole deadline and its retries', async () => {
  const store = await testStore()
  let attempts = 0
  const losing = async (): Promise<string[]> => {
    await store.increment('k')
    if (++attempts === 4) await store.advance(deadlineMs + 1)
    return ['0']
  }
  await expect(store.updateMany(['k'], losing, { deadlineMs })).rejects.toThrow('updateMany did not finish within 60000 ms (2 retries)')
  await store.close()
})
