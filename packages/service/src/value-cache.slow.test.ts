import { ServerConnection } from '@balsa/client/internal'
import { reportingTimeLeft, type SessionStoreOptions } from '@balsa/kv/internal'
import type { KvQuery } from '@balsa/machine/internal'
import { expect, it, vi } from 'vitest'
import { ServiceCluster } from './service-cluster.test-support.js'

const KEYS = Array.from({ length: 32 }, (_, at) => `key/${at}`)

/** A caching store on a follower, and another store on the leader. */
async function start({ cacheBytes, ...options }: Partial<SessionStoreOptions> & { cacheBytes?: number } = {}) {
  const cluster = await ServiceCluster.start([], [0, 0, 0])
  const follower = cluster.withRole('follower')
  const store = cluster.cachingStoreOn(follower, options, cacheBytes)
  const query = vi.spyOn(follower.machine, 'query')
  /** Gets the keys at once. Also counts the member's queries, and the keys that it has confirmed without reading them. */
  const read = async (keys: readonly string[]) => {
    query.mockClear()
    const entries = await cluster.run(Promise.all(keys.map((key) => store.get(key))))
    const outcomes = query.mock.results.flatMap(({ type, value }) => (type === 'return' && value.type === 'gets' ? value.outcomes : []))
    return {
      entries,
      texts: entries.map((entry) => entry?.text() ?? null),
      queries: query.mock.calls.filter(([{ type }]: [KvQuery]) => type !== 'stats').length,
      hits: outcomes.filter((outcome) => outcome === 'unchanged').length,
    }
  }
  const other = cluster.storeOn(cluster.withRole('leader'))
  const fill = (keys: readonly string[], valueOf = (key: string) => key) =>
    cluster.run(Promise.all(keys.map((key) => other.put(key, valueOf(key)))))
  return { cluster, store, other, read, fill }
}

it("reports an expiring key's time left with its value, also after an idle time and from a confirmed copy", async () => {
  const { cluster, store, other, read } = await start()
  await cluster.run(Promise.all([other.put('n/expiring', '', { ttlMs: 60_000 }), other.put('n/plain', '')]))
  await read(['n/expiring'])
  for (const idleMs of [0, 3000]) {
    await cluster.run(new Promise<void>((resolve) => cluster.clock.setTimer(idleMs, resolve)))
    const reported: number[] = []
    const options = reportingTimeLeft((remainingMs) => reported.push(remainingMs))
    await cluster.run(Promise.all(['expiring', 'plain', 'absent'].map((key) => store.namespace('n/').get(key, options))))
    const { remainingMs = 0 } = (await cluster.run(store.getWithTtl('n/expiring'))) ?? {}
    expect(reported).toEqual([expect.closeTo(remainingMs, -2)])
    expect(remainingMs).toBeLessThan(60_000 - idleMs)
  }
})

it('confirms plain, absent, leased and expiring keys with one query, and returns what other reads do', async () => {
  const { cluster, other, read, fill } = await start()
  await fill(KEYS)
  await cluster.run(other.put('expiring', 'e', { ttlMs: 60_000 }))
  await cluster.run(other.put('leased', 'l', { lease: (await cluster.run(other.grantLease(60_000))).id }))
  const keys = [...KEYS, 'absent', 'leased', 'expiring']
  // The first read of an expiring key makes the member learn the cluster time.
  await read(['expiring'])
  expect(await read(keys)).toMatchObject({ queries: 1, hits: 0 })
  await fill(['key/3'], () => 'new')
  const entries = await cluster.run(Promise.all(keys.map((key) => other.get(key))))
  expect(await read(keys)).toMatchObject({ queries: 1, hits: keys.length - 1, entries })
})

it('sees a new key, a revoked lease, and a TTL that was shortened or extended', async () => {
  const { cluster, other, read } = await start()
  const { id: lease } = await cluster.run(other.grantLease(60_000))
  await cluster.run(
    Promise.all([other.put('leased', 'l', { lease }), other.put('short', 's', { ttlMs: 60_000 }), other.put('long', 'l', { ttlMs: 2000 })]),
  )
  const keys = ['new', 'leased', 'short', 'long']
  for (let reads = 0; reads < 2; reads++) await read(keys)
  expect(await read(keys)).toMatchObject({ hits: 4 })
  await cluster.run(Promise.all([other.put('new', 'n'), other.revokeLease(lease), other.touch('short', 100), other.touch('long', 60_000)]))
  await cluster.clock.advanceAsync(2500)
  expect((await read(keys)).texts).toEqual(['n', null, null, 'l'])
})

it('sees a range delete that runs in slices', async () => {
  const { cluster, other, read, fill } = await start()
  await fill(Array.from({ length: 1100 }, (_, at) => `key/${at}`))
  await read(KEYS)
  await cluster.run(other.delete({ prefix: 'key/' }))
  expect((await read(KEYS)).texts).toEqual(KEYS.map(() => null))
})

it('gives each caller bytes of its own', async () => {
  const { read, fill } = await start()
  await fill(['a'])
  for (const hits of [0, 2, 2]) {
    const found = await read(['a', 'a'])
    expect(found.hits).toBe(hits)
    for (const entry of found.entries) {
      expect([entry?.keyText(), entry?.text(), entry?.value.buffer.byteLength]).toEqual(['a', 'a', 1])
      entry?.key.fill(0)
      entry?.value.fill(0)
    }
  }
})

it('keeps no more than its size, and rereads a copy that is overwritten while it is being confirmed', async () => {
  const { read, fill } = await start({ cacheBytes: 6400 })
  const keys = Array.from({ length: 300 }, (_, at) => `key/${100 + at}`)
  await fill(keys)
  await read(keys)
  const { texts, hits } = await read(keys)
  expect(texts).toEqual(keys)
  expect(hits).toBeGreaterThan(0)
  expect(hits).toBeLessThanOrEqual(6400 / (56 + 7 + 7))
})

it('reads values that do not fit one response separately', async () => {
  const { read, fill } = await start()
  await fill(['a', 'b', 'c'], (key) => key.repeat(600_000))
  const { texts, queries } = await read(['a', 'b', 'c'])
  expect([queries, texts.map((text) => `${text?.[0]}${text?.length}`)]).toEqual([2, ['a600000', 'b600000', 'c600000']])
})

it('sends a get before a later write of its key', async () => {
  const { cluster, store } = await start()
  await cluster.run(store.put('a', '1'))
  const request = vi.spyOn(ServerConnection.prototype, 'request')
  const calls = Promise.all([store.get('a'), store.get('b'), store.delete('a'), store.delete({ prefix: 'b' })])
  const sent = request.mock.calls.map(([{ type }]) => type)
  request.mockRestore()
  expect(sent).toEqual(['get', 'write', 'get', 'write'])
  expect((await cluster.run(calls))[0]?.text()).toBe('1')
})

it('returns no copy without a quorum, and honours deadlines and signals', async () => {
  const { cluster, store, read } = await start({ deadlineMs: 300 })
  await read(['a'])
  const own = cluster.withRole('follower')
  await cluster.run(Promise.all(cluster.members.filter((member) => member !== own).map(({ replica }) => replica.close())))
  await expect(cluster.run(store.get('a'))).rejects.toMatchObject({ code: 'DEADLINE' })
  await expect(cluster.run(store.get('a', { deadlineMs: 7 }))).rejects.toThrow('within 7 ms')
  await expect(store.get('a', { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' })
})

it('validates and counts each get, and finishes it before closing', async () => {
  const { cluster, store } = await start({ maxCalls: 2 })
  const gets = ['', 'a', 'b', 'c'].map((key) => store.get(key))
  const outcomes = Promise.allSettled([...gets, store.close(), store.get('a')])
  const codes = (await cluster.run(outcomes)).map((outcome) => (outcome.status === 'rejected' ? outcome.reason.code : 'ok'))
  expect(codes).toEqual(['INVALID', 'ok', 'ok', 'OVERLOADED', 'ok', 'STOPPED'])
})

it('keeps gets in one query while a touch writes another key', async () => {
  const { cluster, store, read, fill } = await start()
  await fill([...KEYS, 'touched'])
  const reading = read(KEYS)
  const touching = store.touch('touched', 60_000)
  const { texts, queries } = await reading
  expect({ texts, queries, wasTouched: await cluster.run(touching) }).toEqual({ texts: KEYS, queries: 1, wasTouched: true })
})
