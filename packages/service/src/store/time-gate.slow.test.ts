import type { Store } from '@balsa/kv'
import { keyFromString } from '@balsa/machine/internal'
import { BalsaError, ManualClock } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { ServiceCluster } from '../service-cluster.test-support.js'
import type { ReadOptions } from './member-store.js'
import { TimeGate } from './time-gate.js'

/** Starts a cluster without background duties, so that only reads log the time. A leader with a blocked event loop behaves like this. */
async function idleCluster(role: 'leader' | 'follower') {
  const cluster = await ServiceCluster.start([], [0, 0, 0])
  const member = cluster.withRole(role)
  const store = cluster.storeOn(member)
  await cluster.run(Promise.all([store.put('b/kept', 'kept'), store.put('b/code', 'expires', { ttlMs: 1000 })]))
  for (const { service } of cluster.members) service.beginShutdown()
  const entries = (): number => cluster.withRole('leader').replica.status().lastIndex
  return { cluster, member, store, entries }
}

async function listed(store: Store, revision = 0): Promise<string[]> {
  const values = []
  for await (const entry of store.entries({ prefix: 'b/' }, { revision })) values.push(entry.text())
  return values
}

describe("a read after a key's TTL has passed, when no log entry has recorded that time yet", () => {
  const shapes: [string, (store: Store) => Promise<unknown>, unknown][] = [
    ['get', (store) => store.get('b/code'), null],
    ['getMany', async (store) => (await store.getMany(['b/code', 'b/kept'])).map((entry) => entry?.text()), [undefined, 'kept']],
    ['a count', async (store) => (await store.range({ prefix: 'b/' }, { countOnly: true })).count, 1],
    ['entries at the current revision', (store) => listed(store, 3), ['kept']],
  ]

  it.each(shapes)('hides an expired key from %s', async (_, read, expected) => {
    for (const role of ['leader', 'follower'] as const) {
      const { cluster, store } = await idleCluster(role)
      expect(await cluster.run(store.get('b/code'))).not.toBeNull()
      await cluster.clock.advanceAsync(1000)
      expect(await cluster.run(read(store))).toEqual(expected)
    }
  })

  it('shares one log entry among reads of an expired key, and writes none for reads of unexpired keys', async () => {
    const { cluster, store, entries } = await idleCluster('follower')
    await cluster.run(store.get('b/code'))
    const before = entries()
    await cluster.run(Promise.all([store.get('b/code'), listed(store)]))
    await cluster.clock.advanceAsync(1000)
    await cluster.run(Promise.all([store.get('b/kept'), store.range({ prefix: 'c' })]))
    expect(entries()).toBe(before)
    await cluster.run(Promise.all(Array.from({ length: 50 }, () => store.get('b/code'))))
    expect(entries()).toBe(before + 1)
  })

  it('lets a stale read see an expired key only within maxStaleMs', async () => {
    const { cluster, store } = await idleCluster('follower')
    const isSeen = async (maxStaleMs: number) => (await cluster.run(store.get('b/code', { consistency: 'stale', maxStaleMs }))) !== null
    await cluster.clock.advanceAsync(2000)
    expect([await isSeen(5000), await isSeen(500), await isSeen(5000)]).toEqual([true, false, false])
  })

  it('keeps a key expired under the next leader once a read has seen it expire', async () => {
    const { cluster, member, store } = await idleCluster('leader')
    await cluster.clock.advanceAsync(1000)
    expect(await cluster.run(store.get('b/code'))).toBeNull()
    cluster.network.isolate(member.replica.id)
    const others = cluster.members.filter((other) => other !== member)
    await cluster.clock.until(() => others.some(({ replica }) => replica.role === 'leader'))
    await cluster.clock.advanceAsync(100)
    expect(others.map(({ machine }) => machine.query({ type: 'get', key: keyFromString('b/code') }).record)).toEqual([null, null])
  })
})

describe('a get of a key that has an hour left', () => {
  const HOUR_MS = 3_600_000

  async function withExpiringKey() {
    const cluster = await ServiceCluster.start([9, 9, 9], [0, 0, 0])
    await cluster.run(cluster.storeOn(cluster.withRole('leader')).put('code', '', { ttlMs: HOUR_MS }))
    return { cluster, entries: (): number => cluster.withRole('leader').replica.status().lastIndex }
  }

  it.each(['leader', 'follower'] as const)("writes no log entry, although it is the %s's first", async (role) => {
    const { cluster, entries } = await withExpiringKey()
    const before = entries()
    expect(await cluster.run(cluster.storeOn(cluster.withRole(role)).get('code'))).not.toBeNull()
    expect(entries()).toBe(before)
  })

  it('reports the true time left on a member that has just replayed an old entry, without a log entry', async () => {
    const { cluster, entries } = await withExpiringKey()
    const stopped = cluster.withRole('follower')
    await cluster.stop(stopped)
    await cluster.clock.advanceAsync(5000)
    const restarted = await cluster.open(stopped.replica.id, [1, 2, 3], 9, stopped.fileSystem)
    await cluster.run(restarted.service.whenReady())
    const before = entries()
    const entry = await cluster.run(cluster.storeOn(restarted).getWithTtl('code'))
    expect(entry?.remainingMs).toBeLessThanOrEqual(HOUR_MS - 4900)
    expect(entries()).toBe(before)
  })
})

it('serves reads without waiting for a backlog of expired keys to be deleted', async () => {
  const cluster = await ServiceCluster.start([], [0, 0, 0])
  const member = cluster.withRole('follower')
  const store = cluster.storeOn(member)
  await cluster.run(Promise.all(Array.from({ length: 1000 }, (_, at) => store.put(`b/${at}`, 'expires', { ttlMs: 1000 }))))
  await cluster.run(store.put('b/kept', 'kept'))
  for (const { service } of cluster.members) service.beginShutdown()
  await cluster.clock.advanceAsync(1000)
  expect(await cluster.run(listed(store))).toEqual(['kept'])
  expect(member.service.status().keys).toBeGreaterThan(900)
})

describe('when the time cannot be logged', () => {
  /** The key expires at cluster time 1000. Resolves to whether a read at 3000 sees it. */
  function isSeen(failure: BalsaError | 'hangs', options: Partial<ReadOptions> = {}): Promise<boolean> {
    const clock = new ManualClock(3000)
    const execute = () => new Promise<never>((_, reject) => failure !== 'hangs' && reject(failure))
    const machine = { timeMs: 0, timeSeenAtMs: 0, hasExpiringKeys: true, timeHasReached: () => undefined }
    const leaderTime = { read: async () => 3000 }
    const reading = new TimeGate({ clock, machine, execute, catchUp: execute, leaderTime, wallTime: null }).read(
      { consistency: 'linearizable', untilMs: 20_000, ...options },
      async (time) => {
        if (time === undefined || time.startMs <= 1000) return true
        time.onUndecided()
        return false
      },
    )
    return clock.settled(reading)
  }

  it("decides expiry by this member's clock if a full disk prevents logging the time", async () => {
    expect(await isSeen(new BalsaError('NO_SPACE', 'scripted'))).toBe(false)
  })

  it('refuses the read if logging the time fails for any reason other than a full disk', async () => {
    await expect(isSeen(new BalsaError('OVERLOADED', 'scripted'))).rejects.toMatchObject({ code: 'OVERLOADED' })
    await expect(isSeen(new BalsaError('OUTCOME_UNKNOWN', 'scripted'))).rejects.toMatchObject({ code: 'DEADLINE' })
    await expect(isSeen('hangs')).rejects.toMatchObject({ code: 'DEADLINE' })
    await expect(isSeen('hangs', { consistency: 'stale', maxStaleMs: 100 })).rejects.toMatchObject({ code: 'TOO_STALE' })
  })
})
