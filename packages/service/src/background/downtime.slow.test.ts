import { dailyCallConformance } from '@balsa/kv/internal'
import { describe, expect, it } from 'vitest'
import { ServiceCluster } from '../service-cluster.test-support.js'

const YEAR_MS = 365 * 86_400_000

async function start(versions = [3, 3, 3]) {
  const cluster = await ServiceCluster.start(versions, [0, 0, 0])
  const client = cluster.clientOf(cluster.withRole('leader'))
  const remainingMs = async (key: string) => {
    const entry = await cluster.run(client.get(key))
    return entry === null ? null : (await cluster.run(client.leaseInfo(entry.lease)))?.remainingMs
  }
  const outage = async (ms: number) => {
    for (const { replica } of cluster.members) cluster.network.isolate(replica.id)
    await cluster.clock.advanceAsync(ms)
    cluster.network.heal()
  }
  return { cluster, client, remainingMs, outage }
}

describe('downtime', () => {
  it("counts downtime against a key's TTL before serving any request, but not against a lease", async () => {
    const { cluster, client, remainingMs, outage } = await start()
    await cluster.run(client.put('code', '1', { ttlMs: 10_000 }))
    await cluster.run(client.increment('rate', 5, { ttlMs: 10_000 }))
    await cluster.run(client.put('leased', '1', { lease: (await cluster.run(client.grantLease(10_000))).id }))
    await outage(20_000)
    const key = Uint8Array.from('code', (letter) => letter.charCodeAt(0))
    const reads = cluster.members.map(({ service }) =>
      service.store.readWithAge({ type: 'get', key }, { ...cluster.deadline, consistency: 'linearizable', patient: true }),
    )
    expect(await cluster.run(client.increment('rate'))).toBe(1)
    expect((await cluster.run(Promise.all(reads))).map(({ answer }) => answer.record)).toEqual([null, null, null])
    expect(await remainingMs('leased')).toBeGreaterThan(5000)
  })

  it.each([YEAR_MS, -YEAR_MS])('does not change TTLs under a leader whose wall clock is wrong by %d ms', async (errorMs) => {
    const { cluster, client, remainingMs } = await start()
    await cluster.run(client.put('k', 'v', { ttlMs: 60_000 }))
    cluster.wallErrorsMs[1] = errorMs
    const startMs = cluster.clock.now()
    for (const member of cluster.members) {
      await cluster.clock.advanceAsync(3000)
      await cluster.lead(member)
      expect(await remainingMs('k')).toBeCloseTo(60_000 - (cluster.clock.now() - startMs), -3)
    }
  })

  it('counts downtime only once the wall clocks agree, and serves requests meanwhile', async () => {
    const { cluster, client, remainingMs, outage } = await start()
    await cluster.run(client.put('old', 'v', { ttlMs: 15_000 }))
    cluster.wallErrorsMs.splice(0, 2, YEAR_MS, 2 * YEAR_MS)
    await outage(20_000)
    await cluster.run(client.put('new', 'v', { ttlMs: 15_000 }))
    expect(await remainingMs('old')).toBeGreaterThan(0)
    cluster.wallErrorsMs.fill(0)
    await cluster.clock.advanceAsync(2000)
    expect(await remainingMs('old')).toBeNull()
    expect(await remainingMs('new')).toBeGreaterThan(12_000)
  })

  it('does not count a jump of all wall clocks as downtime while a leader is running', async () => {
    const { cluster, client, remainingMs } = await start()
    await cluster.run(client.put('k', 'v', { ttlMs: 60_000 }))
    cluster.wallErrorsMs.fill(YEAR_MS)
    await cluster.clock.advanceAsync(2000)
    await cluster.lead(cluster.withRole('follower'))
    expect(await remainingMs('k')).toBeGreaterThan(55_000)
  })

  it.each([
    ['first', [0, 1, 2]],
    ['last', [1, 2, 0]],
    ['never', [1, 2]],
  ])("keeps live keys at the election after the clocks were corrected, the leader's %s", async (_, order) => {
    const { cluster, client, remainingMs } = await start([7, 7, 7])
    cluster.wallErrorsMs.fill(-30 * 86_400_000)
    await cluster.lead(cluster.withRole('follower'))
    const leader = cluster.members.indexOf(cluster.withRole('leader'))
    for (const distance of order) {
      await cluster.clock.advanceAsync(3000)
      cluster.wallErrorsMs[(leader + distance) % 3] = 0
    }
    await cluster.clock.advanceAsync(2000)
    await cluster.run(client.put('k', 'v', { ttlMs: 60_000 }))
    await cluster.lead(cluster.withRole('follower'))
    expect(await remainingMs('k')).toBeGreaterThan(55_000)
  })

  it.each([0, YEAR_MS])("logs nothing while no clock jumps, with a leader's clock that is wrong by %d ms", async (errorMs) => {
    const { cluster } = await start([7, 7, 7])
    const leader = cluster.withRole('leader')
    cluster.wallErrorsMs.splice(0, 3, ...cluster.members.map((member, at) => (member === leader ? errorMs : 2000 * at)))
    await cluster.clock.advanceAsync(5000)
    const before = leader.machine.appliedIndex
    await cluster.clock.advanceAsync(20_000)
    expect(leader.machine.appliedIndex).toBe(before)
  })
})

describe('expiring keys and locks', () => {
  it('uses one log entry for each put with a TTL, touch, lock and release', async () => {
    const { cluster, client } = await start()
    const { machine } = cluster.withRole('leader')
    await cluster.run(client.put('k', '0', { ttlMs: 3_600_000 }))
    const before = machine.appliedIndex
    await cluster.run(client.put('k', '1', { ttlMs: 3_600_000 }))
    await cluster.run(client.touch('k', 7_200_000))
    await cluster.run((await cluster.run(client.lock('lock'))).release())
    await cluster.clock.advanceAsync(500)
    expect(machine.appliedIndex - before).toBe(4)
  })

  it('leaves no lock behind when acquiring it is aborted in flight', async () => {
    const { cluster, client } = await start()
    const { revision } = await cluster.run(client.put('k', 'v'))
    const controller = new AbortController()
    cluster.clock.setTimer(2, () => controller.abort())
    await expect(cluster.run(client.lock('lock', { signal: controller.signal }))).rejects.toMatchObject({ code: 'ABORTED' })
    expect(await cluster.run(client.range({ prefix: 'lock/' }))).toMatchObject({ count: 0, revision: revision + 2 })
  })

  it('notifies a lock holder whose key was deleted before its watch began', async () => {
    const { cluster, client } = await start()
    const held = await cluster.run(client.lock('lock'))
    await cluster.run(client.delete(held.key))
    await cluster.clock.advanceAsync(200)
    expect(held.signal.aborted).toBe(true)
  })

  it.each(dailyCallConformance().filter(({ name }) => /ttl|lock/i.test(name)))('at cluster version 2: $name', async ({ run }) => {
    const { cluster, client } = await start([2, 2, 2])
    await cluster.run(run(client))
  })
})
