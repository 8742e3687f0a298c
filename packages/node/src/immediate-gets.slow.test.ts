/** The gets that a single node serves without a ReadIndex round. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Namespace } from '@balsa/kv'
import { freePorts } from 'test-ports'
import { expect, it, onTestFinished, vi } from 'vitest'
import { connect } from './connect.js'
import { openStore } from './open-store.js'
import { testStore } from './test-store/test-store.js'

async function opened(options: { clientAddress?: string } = {}) {
  const dataDir = await mkdtemp(join(tmpdir(), 'balsa-gets-'))
  const store = await openStore({ dataDir, deadlineMs: 60_000, ...options })
  onTestFinished(() => store.close().then(() => rm(dataDir, { recursive: true, force: true })))
  await store.put('n/k', '1', { ttlMs: 3_600_000 })
  return { store, dataDir }
}

const isAtOnce = (read: () => Promise<unknown>) =>
  Promise.race([new Promise((resolve) => setImmediate(resolve, false)), read().then(() => true)])

/** Uses up the time for gets in this event-loop iteration, as a busy request does. */
function beBusy(store: Namespace): void {
  void store.get('absent')
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2)
}

it('serves each kind of get at once, also through views, in bytes that the caller may change', async () => {
  const { store } = await opened()
  for (const view of [store.namespace('n/'), store.namespace('n/').json()])
    for (const read of [() => view.get('k'), () => view.get('absent'), () => view.getWithTtl('k'), () => view.getMany(['k', 'absent'])])
      await expect.poll(() => isAtOnce(read), { timeout: 30_000 }).toBe(true)
  const { revision } = await store.put('own', 'bytes')
  for (let reads = 0; reads < 3; reads++) {
    const entry = await store.get('own')
    expect([entry?.text(), entry?.revision]).toEqual(['bytes', revision])
    expect(entry).toEqual(await store.get('own', { deadlineMs: 60_000 }))
    entry?.value.fill(0)
  }
})

it('sees the earlier writes of its store, and no later one', async () => {
  const { store } = await opened()
  const [before, , after, , many, , deleted] = await Promise.all([
    store.get('k'),
    store.put('k', 'put'),
    store.get('k'),
    store.update('other', () => 'updated'),
    store.getMany(['other']),
    store.delete({ prefix: 'n/' }),
    store.getWithTtl('n/k'),
  ])
  expect([before, after?.text(), many[0]?.text(), deleted]).toEqual([null, 'put', 'updated', null])
})

it("a get in a busy iteration does not resolve after the watch event of another client's later write", async () => {
  const [port] = await freePorts(1)
  const { store } = await opened({ clientAddress: `127.0.0.1:${port}` })
  const client = await connect({ endpoints: [`127.0.0.1:${port}`] })
  onTestFinished(() => client.close())
  const watch = await store.startWatch('k')
  const seen = { revision: 0, isWriting: true, lateResults: 0 }
  const watching = (async () => {
    for await (const event of watch) seen.revision = event.revision
  })()
  const writing = (async () => {
    for (let write = 0; write < 60; write++) await client.put('k', 'v')
  })().finally(() => (seen.isWriting = false))
  while (seen.isWriting) {
    await new Promise((resolve) => setTimeout(resolve))
    beBusy(store)
    if (((await store.get('k'))?.modRevision ?? 0) < seen.revision) seen.lateResults += 1
  }
  await Promise.all([writing, watch.close(), watching])
  expect(seen.lateResults).toBe(0)
})

it('a get in a busy iteration sees no later write of its store, and ends although the store closes', async () => {
  for (const store of [(await opened()).store, await testStore()]) {
    await store.put('k', 'old', { ttlMs: 3_600_000 })
    // The first read of an expiring key waits until the downtime is counted.
    await store.get('k')
    const reads = () => [store.get('k'), store.getWithTtl('k'), store.getMany(['k']).then(([entry]) => entry)] as const
    beBusy(store)
    const [before] = await Promise.all([Promise.all(reads()), store.put('k', 'new')])
    beBusy(store)
    const [after] = await Promise.all([Promise.all(reads()), store.close()])
    expect([...before, ...after].map((entry) => entry?.text())).toEqual(['old', 'old', 'old', 'new', 'new', 'new'])
  }
})

it.each([
  ['openStore', async () => (await opened()).store],
  ['testStore', testStore],
])('a loop of gets on %s lets a timer write', async (_, open) => {
  const store = await open()
  onTestFinished(() => store.close())
  setTimeout(() => void store.put('flag', 'set'), 5)
  let polls = 0
  while (polls < 1e7 && (await store.get('flag')) === null) polls++
  expect(polls).toBeLessThan(1e7)
})

it('serves a page of gets in one event-loop iteration although another call is pending', async () => {
  const { store } = await opened()
  const listPage = async (): Promise<void> => {
    for (let gets = 0; gets < 60; gets++) await store.get('n/k')
  }
  const isPageAtOnce = async (): Promise<unknown> => {
    // Each reading of the clock takes a microsecond, however busy the machine is.
    let nowMs = performance.now()
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 0.001))
    const pending = store.increment('hits')
    const result = await isAtOnce(listPage).finally(() => clock.mockRestore())
    await pending
    return result
  }
  await expect.poll(isPageAtOnce, { timeout: 30_000 }).toBe(true)
})

it('yields after a few gets if the caller computes between them', async () => {
  const { store } = await opened()
  const loop = { hasRun: false, gets: 0 }
  setImmediate(() => (loop.hasRun = true))
  for (; !loop.hasRun && loop.gets < 100; loop.gets++) {
    await store.get('absent')
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
  }
  expect(loop.gets).toBeLessThanOrEqual(3)
})

it('hides a cached key when it expires, and reports the time left after a renewal', async () => {
  const store = await testStore()
  onTestFinished(() => store.close())
  await store.put('k', 'v', { ttlMs: 600_000 })
  await store.get('k')
  const lease = (await store.get('k'))?.lease ?? 0n
  await store.advance(400_000)
  await store.keepLeaseAlive(lease)
  expect((await store.getWithTtl('k'))?.remainingMs).toBeGreaterThan(500_000)
  await store.advance(600_001)
  expect([await store.get('k'), await store.getWithTtl('k'), await store.getMany(['k'])]).toEqual([null, null, [null]])
})

it('rejects an invalid key, and every get once the store closes', async () => {
  const { store } = await opened()
  await expect(store.get('')).rejects.toMatchObject({ code: 'INVALID' })
  await expect(store.getMany(null as never)).rejects.toMatchObject({ code: 'INVALID' })
  await store.get('n/k')
  void store.close()
  await expect(store.get('n/k')).rejects.toMatchObject({ code: 'STOPPED' })
})

it('rejects a cached get after the member has stopped', async () => {
  const { store, dataDir } = await opened()
  await store.get('absent')
  await rm(dataDir, { recursive: true, maxRetries: 5 })
  const error = await store.stopped
  await expect(store.get('absent')).rejects.toThrow(error?.message ?? 'a fatal error')
})

it('counts its gets in the metrics', async () => {
  const { store } = await opened()
  const reads = async () => Number(/^balsa_reads_total (\d+)/m.exec(await store.metrics())?.[1])
  const before = await reads()
  for (let gets = 0; gets < 100; gets++) await store.get('absent')
  expect((await reads()) - before).toBeGreaterThanOrEqual(100)
})
