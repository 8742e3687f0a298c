import { BalsaError } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { ServiceCluster } from '../service-cluster.test-support.js'

const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 86_400_000

async function start(version = 9) {
  const cluster = await ServiceCluster.start([version, version, version], [0, 0, 0])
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

describe.each([8, 9])('the wall time at cluster version %i', (version) => {
  it("counts downtime against a key's TTL before serving any request, but not against a lease", async () => {
    const { cluster, client, remainingMs, outage } = await start(version)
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
    const { cluster, client, remainingMs } = await start(version)
    await cluster.run(client.put('k', 'v', { ttlMs: 60_000 }))
    cluster.wallErrorsMs[1] = errorMs
    const startMs = cluster.clock.now()
    for (const member of cluster.members) {
      await cluster.clock.advanceAsync(3000)
      await cluster.lead(member)
      expect(await remainingMs('k')).toBeCloseTo(60_000 - (cluster.clock.now() - startMs), -3)
    }
  })

  it('counts an outage although the clocks of the members that return are 10 s apart', async () => {
    const { cluster } = await start(version)
    const store = cluster.storeOn(cluster.withRole('follower'))
    await cluster.run(store.put('code', 'v', { ttlMs: HOUR_MS }))
    await cluster.stop(cluster.withRole('leader'))
    cluster.wallErrorsMs.splice(0, 3, ...[0, 1, 2].map((at) => 2 * HOUR_MS + 10_000 * at))
    await cluster.until(() => cluster.members.some(({ replica }) => replica.role === 'leader'))
    expect(await cluster.run(store.get('code'))).toBeNull()
  })

  it('keeps keys while one member is down and the clock of another is wrong', async () => {
    const { cluster } = await start(version)
    const wrong = cluster.withRole('follower')
    const store = cluster.storeOn(wrong)
    await cluster.run(store.put('old', 'v', { ttlMs: HOUR_MS }))
    await cluster.stop(cluster.withRole('leader'))
    cluster.wallErrorsMs[wrong.replica.id - 1] = -YEAR_MS
    await cluster.run(store.put('new', 'v', { ttlMs: HOUR_MS }))
    cluster.wallErrorsMs[wrong.replica.id - 1] = YEAR_MS
    await cluster.clock.advanceAsync(3000)
    expect((await cluster.run(store.range({ prefix: '' }))).count).toBe(2)
  })

  it.each([
    ['first', [0, 1, 2]],
    ['last', [1, 2, 0]],
    ['never', [1, 2]],
  ])("keeps live keys at the election after the clocks were corrected, the leader's %s", async (_, order) => {
    const { cluster, client, remainingMs } = await start(version)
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
    const { cluster } = await start(version)
    const leader = cluster.withRole('leader')
    cluster.wallErrorsMs.splice(0, 3, ...cluster.members.map((member, at) => (member === leader ? errorMs : 2000 * at)))
    await cluster.clock.advanceAsync(5000)
    const before = leader.machine.appliedIndex
    await cluster.clock.advanceAsync(20_000)
    expect(leader.machine.appliedIndex).toBe(before)
  })
})

describe('the first call after a sleep', () => {
  async function asleep(role: 'leader' | 'follower', kind: 'storeOn' | 'cachingStoreOn' = 'storeOn') {
    const { cluster } = await start()
    const member = cluster.withRole(role)
    const store = cluster[kind](member)
    await cluster.run(store.put('code', '1', { ttlMs: HOUR_MS }))
    expect(await cluster.run(store.get('code'))).not.toBeNull()
    cluster.wallErrorsMs.fill(2 * HOUR_MS)
    return { cluster, member, store }
  }

  describe.each(['leader', 'follower'] as const)('at a %s', (role) => {
    it.each(['storeOn', 'cachingStoreOn'] as const)('gets no key that has ended (%s)', async (kind) => {
      const { cluster, store } = await asleep(role, kind)
      expect(await cluster.run(store.get('code'))).toBeNull()
    })

    it('gets none in a stale read with a bound', async () => {
      const { cluster, store } = await asleep(role)
      expect(await cluster.run(store.get('code', { consistency: 'stale', maxStaleMs: 10_000 }))).toBeNull()
    })

    it('writes a key that gets its whole TTL', async () => {
      const { cluster, store } = await asleep(role)
      await cluster.run(store.put('new', '1', { ttlMs: HOUR_MS }))
      await cluster.clock.advanceAsync(3000)
      expect(await cluster.run(store.get('new'))).not.toBeNull()
    })
  })

  it('gets no key that has ended although a full disk cannot log the time', async () => {
    const { cluster, member, store } = await asleep('leader')
    member.replica.propose = () => Promise.reject(new BalsaError('NO_SPACE', 'the disk is full'))
    expect(await cluster.run(store.get('code'))).toBeNull()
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
})
