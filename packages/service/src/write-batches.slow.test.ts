/** Writes that are made together share log entries, and otherwise behave as they do alone. */
import type { Store, WatchEvent } from '@balsa/kv'
import { LocalBackend } from '@balsa/kv/internal'
import { addsData, decodeCommand, MAX_CLUSTER_VERSION, refusalError } from '@balsa/machine/internal'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { NO_METRICS } from './ports/metrics.js'
import { ServiceCluster } from './service-cluster.test-support.js'

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at)
const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error: { code: string }) => error.code,
  )

async function setUp(kind: 'client' | 'member' = 'client', version = MAX_CLUSTER_VERSION) {
  const cluster = await ServiceCluster.start([version, version, version])
  const follower = cluster.withRole('follower')
  const store: Store = kind === 'client' ? cluster.clientOf(follower) : cluster.storeOn(follower)
  const events = await cluster.run(cluster.storeOn(follower).startWatch({ prefix: '' }, { only: 'puts' }))
  await cluster.run(store.put('first', '').then(() => events.next()))
  /** Returns the values of all puts so far, and checks that each has a revision of its own. */
  const written = async (): Promise<string[]> => {
    await cluster.run(store.put('last', 'last'))
    const entries = []
    while (entries.at(-1)?.text() !== 'last') {
      const event = (await cluster.run(events.next())).value as WatchEvent
      if (event.type === 'put') entries.push(event.entry)
    }
    expect(new Set(entries.map(({ modRevision }) => modRevision)).size).toBe(entries.length)
    return entries.slice(0, -1).map((entry) => entry.text())
  }
  const entriesOf = async (work: () => Promise<unknown>): Promise<number> => {
    const lastIndex = (): number => cluster.withRole('leader').replica.status().lastIndex
    const before = lastIndex()
    await cluster.run(work())
    return lastIndex() - before
  }
  return { cluster, store, written, entriesOf, publish: (at: number, options = {}) => store.channel(`c${at % 3}`).publish(at, options) }
}

describe.each(['client', 'member'] as const)('the messages of a %s', (kind) => {
  it.each([
    { version: 8, entries: 6 },
    { version: 9, entries: 6 },
  ])('share log entries at cluster version $version, whatever their channels', async ({ version, entries }) => {
    const { written, entriesOf, publish } = await setUp(kind, version)
    expect(await entriesOf(() => Promise.all(upTo(321).map((at) => publish(at))))).toBe(entries)
    expect(await written()).toEqual(upTo(321).map(String))
  })

  it.each([0, 4])('arrive once and in order if the leader stops %i ms after a burst', async (delayMs) => {
    const { cluster, written, publish } = await setUp(kind)
    const calls = upTo(100).map((at) => publish(at))
    await cluster.clock.advanceAsync(delayMs)
    calls.push(...upTo(100).map((at) => publish(100 + at)))
    await cluster.stop(cluster.withRole('leader'))
    await cluster.run(Promise.all(calls))
    expect(await written()).toEqual(upTo(200).map(String))
  })
})

describe.each(['client', 'member'] as const)('the writes of a %s', (kind) => {
  const mixed = (store: Store) => [
    outcomeOf(store.put('text', 'x')),
    store.put('session', 'x', { ttlMs: 60_000 }).then(({ version }) => version),
    outcomeOf(store.increment('text')),
    store.increment('n', 5),
    store.increment('n', 1, { windowMs: 60_000 }).then(({ value }) => value),
    store.touch('session', 60_000),
    store.touch('missing', 60_000),
    store.delete('text').then(({ deleted }) => deleted),
  ]

  it.each([
    { version: 8, entries: 2 },
    { version: 9, entries: 2 },
  ])('have their own results, and take $entries log entries at cluster version $version', async ({ version, entries }) => {
    const { store, entriesOf } = await setUp(kind, version)
    let results: unknown[] = []
    expect(await entriesOf(async () => (results = await Promise.all(mixed(store))))).toBe(entries)
    expect(results).toEqual(['ok', 1, 'INVALID', 5, 6, true, false, true])
  })

  it.each([0, 2, 4, 6])('take effect once if the leader stops %i ms after them', async (delayMs) => {
    const { cluster, store } = await setUp(kind)
    const calls = upTo(100).map(() => store.increment('n'))
    await cluster.clock.advanceAsync(delayMs)
    await cluster.stop(cluster.withRole('leader'))
    expect(await cluster.run(Promise.all(calls))).toEqual(upTo(100).map((at) => at + 1))
    expect((await cluster.run(store.get('n')))?.text()).toBe('100')
  })
})

describe('writes in a batch', () => {
  it('count against maxCalls', async () => {
    const { cluster } = await setUp()
    const store = cluster.cachingStoreOn(cluster.withRole('leader'), { maxCalls: 3 })
    await cluster.run(store.put('k', ''))
    const outcomes = upTo(5).map(() => outcomeOf(store.put('k', '')))
    expect(await cluster.run(Promise.all(outcomes))).toEqual(['ok', 'ok', 'ok', 'OVERLOADED', 'OVERLOADED'])
  })

  it('are each counted in the metrics', async () => {
    const counted = { proposals: 0, latencies: 0, ok: 0, refused: 0 }
    const cluster = new ServiceCluster()
    const proposals = { increment: (_labels: object, by = 1) => void (counted.proposals += by) }
    const commitLatency = { observe: (_seconds: number, times = 1) => void (counted.latencies += times) }
    const requests = {
      increment({ type, outcome }: { type: string; outcome: string }, by = 1) {
        if (type === 'write') counted[outcome === 'ok' ? 'ok' : 'refused'] += by
      },
    }
    cluster.serviceOptions = () => ({ metrics: { ...NO_METRICS, proposals, commitLatency, requests } })
    const member = await cluster.open(1, [1], MAX_CLUSTER_VERSION)
    await cluster.run(member.service.whenReady())
    const store = cluster.clientOf(member)
    await cluster.run(store.put('k', ''))
    Object.assign(counted, { proposals: 0, latencies: 0, ok: 0 })
    await cluster.run(Promise.all([...upTo(9).map(() => store.put('k', 'text')), outcomeOf(store.increment('k'))]))
    expect(counted).toEqual({ proposals: 10, latencies: 10, ok: 9, refused: 1 })
  })

  /** A store whose disk is full. Over the network, that refusal invites a retry. */
  async function withFullDisk(retryAfterMs: number | null) {
    const { cluster, store } = await setUp('member')
    const { attempt } = LocalBackend.prototype
    const fullDisk = vi.spyOn(LocalBackend.prototype, 'attempt').mockImplementation(function (this: LocalBackend, request, handlers) {
      if (request.type !== 'write' || !addsData(decodeCommand(request.command), MAX_CLUSTER_VERSION))
        return attempt.call(this, request, handlers)
      cluster.clock.defer(() => handlers.onError(refusalError('NO_SPACE'), retryAfterMs))
      return { cancel: () => false, silent: () => 0 }
    })
    onTestFinished(() => fullDisk.mockRestore())
    return { cluster, store }
  }

  it('each name a full disk as the cause when they reach their deadline', async () => {
    const { cluster, store } = await withFullDisk(50)
    const causes = upTo(4).map((at) => store.put(`k${at}`, '', { deadlineMs: 500 }).then(String, String))
    expect(await cluster.run(Promise.all(causes))).toEqual(upTo(4).map(() => expect.stringContaining('NO_SPACE')))
  })

  it('keep a delete from failing for the puts that a full disk refuses', async () => {
    const { cluster, store } = await withFullDisk(null)
    const calls = [store.delete('a'), store.put('b', ''), store.delete('first'), store.put('c', '')]
    expect(await cluster.run(Promise.all(calls.map(outcomeOf)))).toEqual(['ok', 'NO_SPACE', 'ok', 'NO_SPACE'])
  })
})

describe('messages', () => {
  it('keep their places among other writes, and before a read', async () => {
    const { cluster, store, written, publish } = await setUp()
    const calls = upTo(100).map((at) => (at % 10 === 5 ? store.append(`k${at}`, String(at)) : publish(at)))
    expect((await cluster.run(store.get('_channels/1/c0')))?.text()).toBe('99')
    await cluster.run(Promise.all(calls))
    expect(await written()).toEqual(upTo(100).map(String))
  })

  it('fail alone, for their size or their signal', async () => {
    const { cluster, store, written, publish } = await setUp()
    const aborting = new AbortController()
    const large = () => store.channel('c').publish('x'.repeat(2_000_000))
    const calls = [publish(0), publish(1), large(), publish(2), publish(3, { signal: aborting.signal }), publish(4), publish(5)]
    aborting.abort()
    expect(await cluster.run(Promise.all(calls.map(outcomeOf)))).toEqual(['ok', 'ok', 'TOO_LARGE', 'ok', 'ABORTED', 'ok', 'ok'])
    expect(await written()).toEqual(['0', '1', '2', '4', '5'])
  })

  it('have their own deadlines', async () => {
    const { cluster, written, publish } = await setUp()
    const calls = [publish(0), publish(1), publish(2, { deadlineMs: 0.5 }), publish(3)]
    expect(await cluster.run(Promise.all(calls.map(outcomeOf)))).toEqual(['ok', 'ok', 'OUTCOME_UNKNOWN', 'ok'])
    expect(await written()).toEqual(['0', '1', '2', '3'])
  })
})

it('sends a lone message at once, also after a burst', async () => {
  const { cluster, publish } = await setUp('member')
  await cluster.run(Promise.all(upTo(50).map((at) => publish(at))))
  const attempt = vi.spyOn(LocalBackend.prototype, 'attempt')
  onTestFinished(() => attempt.mockRestore())
  const publishing = publish(50)
  expect(attempt).toHaveBeenCalledOnce()
  await cluster.run(publishing)
})

it('sends messages alone if together they exceed the limit of the members', async () => {
  const cluster = new ServiceCluster()
  cluster.serviceOptions = () => ({ maxRequestBytes: 100 })
  const member = await cluster.open(1, [1], MAX_CLUSTER_VERSION)
  await cluster.run(member.service.whenReady())
  const channel = cluster.clientOf(member).channel('c')
  await cluster.run(channel.publish(''))
  const outcomes = [60, 60, 60, 200, 60].map((length) => outcomeOf(channel.publish('x'.repeat(length))))
  expect(await cluster.run(Promise.all(outcomes))).toEqual(['ok', 'ok', 'ok', 'TOO_LARGE', 'ok'])
})

it('gives large messages entries of their own', async () => {
  const { store, entriesOf } = await setUp()
  expect(await entriesOf(() => Promise.all(upTo(8).map(() => store.channel('c').publish('x'.repeat(300_000)))))).toBe(8)
})

it("delivers a burst that exceeds a session's results, with the largest maxInFlight", async () => {
  const cluster = new ServiceCluster()
  const member = await cluster.open(1, [1], MAX_CLUSTER_VERSION)
  await cluster.run(member.service.whenReady())
  const channel = cluster.cachingStoreOn(member, { maxInFlight: 4096 }).channel('c')
  await cluster.run(channel.publish(''))
  const outcomes = await cluster.run(Promise.all(upTo(4200).map((at) => outcomeOf(channel.publish(at)))))
  expect(new Set(outcomes)).toEqual(new Set(['ok']))
})
