import { rm } from 'node:fs/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { connect } from './connect.js'
import { readyCluster, temporaryDirectory } from './local-cluster.test-support.js'
import { openStore } from './open-store.js'

const deadlineMs = 60_000

it('a key expires while its store is closed', async () => {
  const dataDir = await temporaryDirectory()
  onTestFinished(() => rm(dataDir, { recursive: true }))
  const first = await openStore({ dataDir, deadlineMs })
  await first.put('code', '1', { ttlMs: 1000 })
  await first.increment('rate', 1, { ttlMs: 1000 })
  await first.put('session', '1', { ttlMs: 3_600_000 })
  await first.close()
  const closedAtMs = Date.now()
  await expect.poll(() => Date.now() - closedAtMs, { timeout: deadlineMs }).toBeGreaterThan(2500)
  const second = await openStore({ dataDir, deadlineMs })
  try {
    expect(await Promise.all([second.get('code'), second.increment('rate')])).toEqual([null, 1])
    expect(await second.touch('session', 1000)).toBe(true)
  } finally {
    await second.close()
  }
})

it('a key expires during an outage that follows a correction of the clock', async () => {
  const dataDir = await temporaryDirectory()
  const realNow = Date.now
  const clock = vi.spyOn(Date, 'now')
  onTestFinished(() => clock.mockRestore())
  onTestFinished(() => rm(dataDir, { recursive: true }))
  const openAhead = (hours: number) => {
    clock.mockImplementation(() => realNow() + hours * 3_600_000)
    return openStore({ dataDir, deadlineMs })
  }
  for (const hours of [8, 0]) {
    await using store = await openAhead(hours)
    await store.put('code', '1234', { ttlMs: 600_000 })
    await store.put('session', '1', { ttlMs: 7 * 3_600_000 })
  }
  await using later = await openAhead(6)
  expect([await later.get('code'), (await later.get('session'))?.text()]).toEqual([null, '1'])
})

it('locks exclude each other across the native protocol and the etcd API', async () => {
  const cluster = await readyCluster(1)
  const { endpoints } = cluster
  const [native, etcd] = [await connect({ endpoints, deadlineMs }), await connect({ endpoints, deadlineMs, protocol: 'etcd' })]
  onTestFinished(() => Promise.all([native.close(), etcd.close()]).then(() => cluster.close()))
  for (const [holder, other] of [
    [native, etcd],
    [etcd, native],
  ] as const) {
    const held = await holder.lock('lock', { ttlMs: deadlineMs })
    await expect(other.lock('lock', { waitMs: 0 })).rejects.toMatchObject({ code: 'DEADLINE' })
    await held.release()
  }
})
