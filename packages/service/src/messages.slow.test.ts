/** Messages that are published together share a log entry, and otherwise behave as they do alone. */
import type { Namespace, Store } from '@balsa/kv'
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import { describe, expect, it } from 'vitest'
import { ServiceCluster } from './service-cluster.test-support.js'

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at)
const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error: { code: string }) => error.code,
  )
const publishAll = (store: Namespace, messages: readonly unknown[]) => messages.map((message) => store.channel('c').publish(message))

async function take<Item>(cluster: ServiceCluster, items: AsyncIterator<Item>, count: number): Promise<Item[]> {
  return cluster.run(Promise.all(upTo(count).map(async () => (await items.next()).value)))
}

async function setUp(storeOf: (cluster: ServiceCluster) => Store) {
  const cluster = await ServiceCluster.start(Array(3).fill(MAX_CLUSTER_VERSION))
  const store = storeOf(cluster)
  const reader = cluster.storeOn(cluster.withRole('follower'))
  await cluster.run(store.put('k', ''))
  const messages = await cluster.run(reader.channel('c').subscribe())
  /** Returns how many puts the calls take. */
  const putsOf = async (calls: () => Promise<unknown>[]): Promise<number> => {
    const before = await cluster.run(reader.put('k', ''))
    await cluster.run(Promise.all(calls()))
    return (await cluster.run(reader.put('k', ''))).revision - before.revision - 1
  }
  /** Returns all messages so far. */
  const received = async (): Promise<unknown[]> => {
    await cluster.run(reader.channel('c').publish('last'))
    const all: unknown[] = []
    const readAll = async (): Promise<void> => {
      while (all.at(-1) !== 'last') all.push((await messages.next()).value)
    }
    await cluster.run(readAll())
    return all.slice(0, -1)
  }
  return { cluster, store, putsOf, received }
}

const client = (cluster: ServiceCluster): Store => cluster.clientOf(cluster.withRole('follower'))
const member = (cluster: ServiceCluster): Store => cluster.storeOn(cluster.withRole('follower'))

describe.each([
  { kind: 'client', storeOf: client },
  { kind: 'member', storeOf: member },
])('the messages of a $kind', ({ storeOf }) => {
  it('each have a revision and a version of their own, and the one before as their previous value', async () => {
    const { cluster, store } = await setUp(storeOf)
    const watch = await cluster.run(store.startWatch('_channels/1/c', { previous: true, only: 'puts' }))
    const { revision } = await cluster.run(store.put('k', ''))
    await cluster.run(Promise.all(publishAll(store, upTo(100))))
    const puts = (await take(cluster, watch, 100)).filter((event) => event.type === 'put')
    expect(puts.map((event) => event.revision)).toEqual(upTo(100).map((at) => revision + 1 + at))
    expect(puts.map(({ entry }) => entry.version)).toEqual(upTo(100).map((at) => 1 + at))
    expect(puts.map(({ previous }) => previous?.json())).toEqual([undefined, ...upTo(99)])
  })

  it.each([0, 2, 4, 6])('arrive once and in order if the leader stops %i ms after a burst', async (delayMs) => {
    const { cluster, store, received } = await setUp(storeOf)
    const calls = publishAll(store, upTo(200).slice(0, 100))
    await cluster.clock.advanceAsync(delayMs)
    calls.push(...publishAll(store, upTo(200).slice(100)))
    await cluster.stop(cluster.withRole('leader'))
    await cluster.run(Promise.all(calls))
    expect(await received()).toEqual(upTo(200))
  })

  it('reach a subscription that was made among them, from that point on', async () => {
    const { cluster, store } = await setUp(storeOf)
    const calls = publishAll(store, [0, 1, 2])
    const subscribing = store.channel('c').subscribe()
    calls.push(...publishAll(store, [3, 4, 'last']))
    await cluster.run(Promise.all(calls))
    const messages = await cluster.run(subscribing)
    const all: unknown[] = []
    while (all.at(-1) !== 'last') all.push(...(await take(cluster, messages, 1)))
    expect(all.slice(-3)).toEqual([3, 4, 'last'])
  })
})

describe('a burst of messages', () => {
  it('keeps its order with other writes, channels and namespaces', async () => {
    const { cluster, store, putsOf } = await setUp(client)
    const events = await cluster.run(store.startWatch({ from: '\0', to: null }, { only: 'puts' }))
    const app = store.namespace('app/')
    const calls = () => [
      ...publishAll(store, [0, 1, 2]),
      store.put('other', '3'),
      ...publishAll(store, [4, 5]),
      store.channel('d').publish(6),
      ...publishAll(store, [7]),
      ...publishAll(app, [8, 9]),
    ]
    expect(await putsOf(calls)).toBe(10)
    const puts = (await take(cluster, events, 11)).slice(1).map((event) => (event.type === 'put' ? event.entry : null))
    expect(puts.map((entry) => entry?.text())).toEqual(upTo(10).map(String))
    expect(new TextDecoder().decode(puts[9]?.key)).toBe('app/_channels/1/c')
  })

  it('does not let a message overtake a write that waits for an update', async () => {
    const { cluster, store } = await setUp(client)
    const events = await cluster.run(store.startWatch({ prefix: '' }, { only: 'puts' }))
    const calls = [...publishAll(store, [0, 1]), store.update('u', () => '2'), store.put('u', '3'), ...publishAll(store, [4])]
    await cluster.run(Promise.all(calls))
    expect((await take(cluster, events, 5)).map((event) => event.type === 'put' && event.entry.text())).toEqual(upTo(5).map(String))
  })

  it('lets a message with a deadline or signal end alone', async () => {
    const { cluster, store, received } = await setUp(client)
    const aborting = new AbortController()
    const channel = store.channel('c')
    const calls = [...publishAll(store, [0, 1, 2]), channel.publish(3, { deadlineMs: 0.5 }), ...publishAll(store, [4, 5])]
    calls.push(channel.publish(6, { signal: aborting.signal }), ...publishAll(store, [7, 8]))
    aborting.abort()
    const outcomes = await cluster.run(Promise.all(calls.map(outcomeOf)))
    expect(outcomes).toEqual(['ok', 'ok', 'ok', 'OUTCOME_UNKNOWN', 'ok', 'ok', 'ABORTED', 'ok', 'ok'])
    expect(await received()).toEqual([0, 1, 2, 3, 4, 5, 7, 8])
  })

  it.each([{ maxCalls: 5 }, { maxCallBytes: 5 * '_channels/1/c0'.length }])('counts each message against %o', async (limits) => {
    const cluster = await ServiceCluster.start(Array(3).fill(MAX_CLUSTER_VERSION))
    const store = cluster.cachingStoreOn(cluster.withRole('leader'), limits)
    await cluster.run(store.put('k', ''))
    for (const _round of upTo(2)) {
      const outcomes = await cluster.run(Promise.all(publishAll(store, upTo(7)).map(outcomeOf)))
      expect(outcomes).toEqual(['ok', 'ok', 'ok', 'ok', 'ok', 'OVERLOADED', 'OVERLOADED'])
    }
  })

  it('stays within a low size limit of the members', async () => {
    const cluster = new ServiceCluster()
    cluster.serviceOptions = () => ({ maxRequestBytes: 100 })
    const only = await cluster.open(1, [1], MAX_CLUSTER_VERSION)
    await cluster.run(only.service.whenReady())
    const store = cluster.clientOf(only)
    await cluster.run(store.put('k', ''))
    const messages = await cluster.run(store.channel('c').subscribe())
    await cluster.run(Promise.all(publishAll(store, upTo(100))))
    expect(await take(cluster, messages, 100)).toEqual(upTo(100))
  })

  it('gives its error to each message', async () => {
    const { cluster, store } = await setUp(client)
    await cluster.stop(cluster.withRole('leader'))
    await cluster.stop(cluster.withRole('follower'))
    const errors = await cluster.run(Promise.all(publishAll(store, upTo(4)).map((call) => call.catch((error: unknown) => error))))
    expect(errors).toEqual(upTo(4).map(() => expect.any(Error)))
    expect(new Set(errors).size).toBe(4)
  })

  it('is sent before the store closes, and takes no later message', async () => {
    const { cluster, store, received } = await setUp(client)
    const calls = publishAll(store, upTo(4))
    const closing = store.close()
    calls.push(...publishAll(store, [4]))
    expect(await cluster.run(Promise.all(calls.map(outcomeOf)))).toEqual(['ok', 'ok', 'ok', 'ok', 'STOPPED'])
    await cluster.run(closing)
    expect(await received()).toEqual(upTo(4))
  })

  it('reaches a watch of the history, also beyond the window of a watch', async () => {
    const { cluster, store } = await setUp(client)
    const { revision } = await cluster.run(store.put('k', ''))
    await cluster.run(Promise.all(publishAll(store, upTo(8000))))
    const events = await cluster.run(store.startWatch('_channels/1/c', { fromRevision: revision + 1, only: 'puts' }))
    expect((await take(cluster, events, 8000)).map((event) => event.type === 'put' && event.entry.json())).toEqual(upTo(8000))
  })
})
