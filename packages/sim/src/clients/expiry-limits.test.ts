import { describe, expect, it } from 'vitest'
import { Process } from '../../../kv/src/libraries/coordination/contenders.test-support.js'
import { currentLog } from '../../../kv/src/libraries/mirror/linked-store.test-support.js'
import { DirectChannel } from '../../../kv/src/store/embedded-store.js'
import { LocalBackend } from '../../../kv/src/store/local-backend.js'
import { SessionStore } from '../../../kv/src/store/session-store.js'
import { ExpiryLimits } from './expiry-limits.js'

const TTL_MS = 1000

/** Mirrors `count` expiring keys. A mirror looks up one lease with a `lease` query, and several with a `leaseTimes` query. */
async function mirrored(count: number) {
  const log = currentLog()
  const ports = { clock: log.clock, random: log.random.fork() }
  const channel = new DirectChannel(new Process(log), log.clock)
  const backend = new LocalBackend({ connect: () => channel, close: async () => undefined }, ports)
  const limits = new ExpiryLimits(backend, () => log.clock.now(), TTL_MS)
  const store = new SessionStore(backend, ports)
  await log.run(Promise.all(Array.from({ length: count }, (_, at) => store.put(`m/${at}`, '', { ttlMs: TTL_MS }))))
  const mirror = await log.run(store.mirror({ prefix: 'm/' }))
  const leases = mirror.entries().map(({ lease }) => lease)
  const lateCount = (): number => leases.filter((lease) => limits.shown(lease) > 0).length
  expect([leases.length, lateCount()]).toEqual([count, 0])
  return { log, store, mirror, lateCount }
}

describe.each([1, 2])('the expiry limits of %i mirrored keys', (count) => {
  it('accepts a key that outlived its TTL in an outage, but only for the time that the cluster reports', async () => {
    const { log, store, mirror, lateCount } = await mirrored(count)
    await log.pass(500)
    log.fault = 'away'
    await log.pass(3000)
    expect([mirror.size, lateCount()]).toEqual([0, count])
    log.fault = null
    // Until the next log entry, the member estimates that no time is left.
    await log.pass(50)
    await log.run(mirror.sync())
    expect((await log.run(store.range({ prefix: 'm/' }))).count).toBe(count)
    expect([mirror.size, lateCount()]).toEqual([count, 0])
    await log.pass(600)
    expect([mirror.size, lateCount()]).toEqual([0, count])
  })
})

describe('the expiry limit of a key', () => {
  it('is not extended by a lookup that fails or finds no lease', async () => {
    const { log, store, mirror, lateCount } = await mirrored(1)
    const lease = mirror.get('m/0')?.lease ?? 0n
    await log.pass(3000)
    expect([await log.run(store.leaseInfo(lease)), lateCount()]).toEqual([null, 1])
    log.fault = 'refuses'
    await expect(log.run(store.leaseInfo(lease, { deadlineMs: 100 }))).rejects.toThrow()
    expect(lateCount()).toBe(1)
  })
})
