import { storeConformance } from '@balsa/kv/internal'
import { expect, it, onTestFinished, vi } from 'vitest'
import { testStore } from './test-store.js'

const DAY_MS = 86_400_000

it.each(storeConformance())('conformance: $name', async ({ run }) => {
  await using store = await testStore()
  await run(store)
})

it.each([1000, 60_000, 30 * DAY_MS])('keys expire after exactly %i ms', async (ttlMs) => {
  await using store = await testStore()
  await Promise.all(Array.from({ length: 200 }, (_, at) => store.put(`key/${at}`, '', { ttlMs })))
  await store.increment('rate', 1, { ttlMs })
  await store.clock.advance(ttlMs - 1)
  expect((await store.range({ prefix: '' })).entries).toHaveLength(201)
  await store.clock.advance(1)
  expect((await store.range({ prefix: '' })).entries.length).toBe(0)
  expect(await store.increment('rate')).toBe(1)
})

it('a watch sees a key expire, and concurrent clock advances add up', async () => {
  await using store = await testStore()
  const { revision } = await store.put('key', '', { ttlMs: 2000 })
  const next = store
    .watch('key', { fromRevision: revision + 1 })
    [Symbol.asyncIterator]()
    .next()
  await Promise.all([store.clock.advance(1000), store.clock.advance(1000)])
  expect((await next).value).toMatchObject({ type: 'delete' })
})

it('touch renews a key', async () => {
  await using store = await testStore()
  await store.put('key', '', { ttlMs: 2000 })
  for (const ms of [1999, 1999, 2000]) {
    await store.clock.advance(ms)
    expect(await store.touch('key', 2000)).toBe(ms < 2000)
  }
})

it('advancing time renews held locks but not a granted lease, and lock waits time out in real or advanced time', async () => {
  await using store = await testStore()
  const locks = await Promise.all(['a', 'b', 'c'].map((name) => store.lock(name, { ttlMs: 300_000 })))
  const { id } = await store.grantLease(300_000)
  await expect(store.lock('a', { waitMs: 20 })).rejects.toMatchObject({ code: 'DEADLINE' })
  const waiting = store.lock('a', { waitMs: 1_800_000, ttlMs: 300_000 }).catch((error) => error)
  await store.clock.advance(3_600_000)
  expect(await waiting).toMatchObject({ code: 'DEADLINE' })
  expect(await store.leaseInfo(id)).toBeNull()
  for (const lock of locks) {
    await store.put('guarded', '', { fence: lock.fence })
    await lock.release()
  }
})

it('conflicting updates, renewals and large writes finish without advancing the clock, even under fake timers', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  await using store = await testStore({ deadlineMs: 60_000 })
  await Promise.all(Array.from({ length: 8 }, () => store.update('n', (entry) => `${entry?.text() ?? ''}x`)))
  expect((await store.get('n'))?.text()).toBe('xxxxxxxx')
  const { id } = await store.grantLease(5000)
  await Promise.all(Array.from({ length: 8 }, () => store.keepLeaseAlive(id).then(() => store.keepLeaseAlive(id))))
  // Write enough to exceed the log size that triggers a snapshot.
  for (let at = 0; at < 70; at++) await store.put('large', new Uint8Array(1_000_000))
  await expect(store.put('large', new Uint8Array(2_000_000))).rejects.toMatchObject({ code: 'TOO_LARGE' })
})

it.each([[[4999]], [[100, 4899]], [[4900, 99]]])(
  'a lease that was renewed often ends exactly after its TTL, in steps of %j ms',
  async (steps) => {
    await using store = await testStore()
    const { id } = await store.grantLease(5000)
    await store.put('key', '', { lease: id })
    for (let renewals = 0; renewals < 3; renewals++) {
      await store.advance(100)
      await store.keepLeaseAlive(id)
    }
    for (const ms of steps) await store.advance(ms)
    expect(await store.leaseInfo(id)).toMatchObject({ remainingMs: 1 })
    await store.advance(1)
    expect(await store.get('key')).toBeNull()
  },
)

it('a lease that was renewed often has ended after one long step', async () => {
  await using store = await testStore()
  const { id } = await store.grantLease(5000)
  await store.put('key', '', { lease: id })
  await store.keepLeaseAlive(id)
  await store.advance(5000)
  expect(await store.get('key')).toBeNull()
})

it('test stores are independent of each other, and support management calls', async () => {
  await using one = await testStore()
  await using other = await testStore()
  await one.put('key', '')
  await other.clock.advance(DAY_MS)
  expect(await other.get('key')).toBeNull()
  expect(await other.status()).toMatchObject({ ready: true, leader: 'default' })
  expect(await other.members()).toMatchObject([{ name: 'default' }])
  await expect(other.addMember('b', '127.0.0.1:1')).rejects.toMatchObject({ code: 'INVALID' })
  await expect(other.removeMember('default')).rejects.toMatchObject({ family: 'refused' })
})

it('testStore rejects invalid options, and advance rejects invalid durations and a closed store', async () => {
  for (const options of [{ dataDir: 'x' }, { deadlineMs: 0 }]) await expect(testStore(options)).rejects.toMatchObject({ code: 'INVALID' })
  const store = await testStore()
  for (const ms of [-1, Number.NaN, Infinity, '5'])
    await expect(store.clock.advance(ms as number)).rejects.toMatchObject({ code: 'INVALID' })
  await store.close()
  expect(await store.stopped).toBeNull()
  await expect(store.clock.advance(1)).rejects.toMatchObject({ code: 'STOPPED' })
})
