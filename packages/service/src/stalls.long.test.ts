/** What waits without a deadline either keeps working, or says why it cannot. */
import { Client } from '@balsa/client'
import { ServerConnection } from '@balsa/client/internal'
import type { Store } from '@balsa/kv'
import { LocalBackend, SessionStore } from '@balsa/kv/internal'
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import { crc32 } from '@balsa/raft'
import type { Dialer } from '@balsa/raft/internal'
import { describe, expect, it } from 'vitest'
import { ServiceCluster } from './service-cluster.test-support.js'

const EVERY_SECOND = { parse: () => (afterMs: number) => 1000 * Math.floor(afterMs / 1000 + 1), date: (ms: number) => new Date(ms) }

async function setUp(ids = [1], clientLimits = {}) {
  const cluster = new ServiceCluster()
  cluster.serviceOptions = () => ({ clientLimits })
  for (const id of ids) await cluster.open(id, ids, MAX_CLUSTER_VERSION)
  await cluster.run(Promise.all(cluster.members.map(({ service }) => service.whenReady())))
  const { clock, random, streams } = cluster
  const warnings: string[] = []
  const warn = (message: string): void => void warnings.push(message)
  const ports = { clock, random, crc32, warn, jobs: { calendar: EVERY_SECOND, warn } }
  const network = { rejecting: [] as string[], closers: [] as (() => void)[] }
  const dialer: Dialer = {
    dial(endpoint, handlers) {
      const rejected = { ...handlers, onClose: () => handlers.onClose('wrong secret', true) }
      const connection = network.rejecting.includes(endpoint)
        ? streams.dialer().dial('nobody', rejected)
        : streams.dialer().dial(endpoint, handlers)
      network.closers.push(() => connection.close())
      return connection
    },
  }
  const connect = (options = {}) => Client.open({ ...ports, endpoints: ids.map((id) => `client:${id}`), dialer, ...options })
  /** From now on, exactly these endpoints reject the client. */
  const rejectAt = (...endpoints: string[]): void => {
    network.rejecting = endpoints
    for (const close of network.closers.splice(0)) close()
  }
  return { cluster, clock, ports, warnings, connect, rejectAt }
}

const WAITERS: Record<string, (store: Store) => unknown> = {
  worker: (store) => store.queue('mail').work(() => undefined),
  schedule: (store) => store.cron('beat', 'every second', () => undefined),
  watch: (store) => store.startWatch('key'),
  subscription: (store) => store.channel('news').subscribe(),
  mirror: (store) => store.mirror({ prefix: 'key' }),
  leader: (store) => store.lead('boss', ({ signal }) => new Promise<void>((resolve) => signal.addEventListener('abort', resolve))),
}

describe('a client that the members reject', () => {
  it.each(Object.entries(WAITERS))('warns once if it has only a %s, and again in a later stall', async (_, begin) => {
    const { clock, warnings, connect, rejectAt } = await setUp()
    begin(connect())
    for (const count of [1, 2]) {
      await clock.advanceAsync(2000)
      rejectAt('client:1')
      await clock.advanceAsync(25_000)
      expect(warnings).toEqual(Array(count).fill(expect.stringMatching(/no progress for 10 s.*client:1: wrong secret.*current CA/)))
      rejectAt()
    }
  })

  it('names the rejection in every error, although another member is down', async () => {
    const { cluster, clock, warnings, connect, rejectAt } = await setUp()
    const store = connect({ endpoints: ['client:1', 'down:1', 'down:2'], atPeerPorts: true })
    rejectAt('client:1')
    for (const call of [() => store.put('k', 'v'), () => store.get('k'), () => store.channel('news').subscribe()]) {
      const expected = { message: expect.stringContaining('wrong secret'), hint: expect.stringContaining('current secret') }
      await expect(cluster.run<unknown>(call())).rejects.toMatchObject(expected)
      await clock.advanceAsync(100)
    }
    expect(warnings).toEqual([expect.stringMatching(/down:1 refused.*current secret/)])
  })

  it('does not warn of short outages, however many', async () => {
    const { clock, warnings, connect, rejectAt } = await setUp()
    for (const begin of Object.values(WAITERS)) begin(connect())
    connect({ atPeerPorts: true })
    for (let outage = 0; outage < 4; outage++) {
      await clock.advanceAsync(2000)
      rejectAt('client:1')
      await clock.advanceAsync(5000)
      rejectAt()
    }
    expect(warnings).toEqual([])
  })
})

it.each(['watch', 'worker'])('a %s warns once of a lost quorum, at a client and at a member, but not of an election', async (name) => {
  const { cluster, clock, ports, warnings, connect } = await setUp([1, 2, 3])
  const survivor = cluster.withRole('follower')
  cluster.streams.listen('thread', (connection) => survivor.service.accept(connection, { trusted: true, forwarding: 'always' }))
  const link = { endpoint: 'thread', dialer: cluster.streams.dialer(), connectTimeoutMs: 1000, maxBufferedBytes: Infinity }
  const toThread = () => new ServerConnection({ ...ports, ...link, onWelcome: () => undefined, onClosed: () => undefined })
  const own = new SessionStore(new LocalBackend({ connect: toThread, close: async () => undefined }, ports), ports)
  const stores = [connect(), connect({ atPeerPorts: true }), own]
  for (const store of stores) WAITERS[name]?.(store)
  await clock.advanceAsync(1000)
  await cluster.stop(cluster.withRole('leader'))
  await clock.advanceAsync(12_000)
  expect(warnings).toEqual([])
  for (const member of cluster.members.filter((each) => each !== survivor)) await cluster.stop(member)
  await clock.advanceAsync(45_000)
  expect(warnings).toEqual(stores.map(() => expect.stringMatching(/no progress.*majority/)))
})

describe('the limit on watches', () => {
  it("refuses the application's next watch, and leaves the libraries working, also after a reconnection", {
    timeout: 120_000,
  }, async () => {
    const { cluster, clock, warnings, connect, rejectAt } = await setUp()
    const store = connect()
    const watches = await cluster.run(Promise.all(Array.from({ length: 20_000 }, (_, at) => store.startWatch(`user/${at}`))))
    const refusal = { code: 'OVERLOADED', message: expect.stringContaining('20000'), hint: expect.stringContaining('prefix') }
    await expect(cluster.run(store.channel('news').subscribe())).rejects.toMatchObject(refusal)
    await expect(async () => store.namespace('app/').watch('key')[Symbol.asyncIterator]().next()).rejects.toMatchObject(refusal)

    const ran = new Set<string>()
    store.cron('beat', 'every second', () => ran.add('tick'))
    store.queue('mail').work(() => ran.add('job'))
    const mirror = await cluster.run(store.mirror('user/0'))
    const held = await cluster.run(store.lock('printer'))
    void store.lock('printer').then(() => ran.add('lock'))
    await clock.advanceAsync(100)
    rejectAt()
    await cluster.run(Promise.all([store.queue('mail').add(1), held.release(), store.put('user/0', 'v')]))
    await cluster.until(() => ran.size === 3, 3000)
    expect(mirror.get('user/0')?.text()).toBe('v')
    expect(await cluster.run(Promise.resolve(watches[0]?.next()))).toMatchObject({ value: { type: 'put' } })

    await watches[0]?.return?.()
    await cluster.run(store.channel('news').subscribe())
    expect(warnings).toEqual([])
  })

  it("does not apply to a member's own application", async () => {
    const { cluster, connect } = await setUp([1], { maxWatchesPerConnection: 1 })
    cluster.streams.listen('thread', (connection) => cluster.withRole('leader').service.accept(connection, { trusted: true }))
    const store = connect({ endpoints: ['thread'] })
    expect(await cluster.run(Promise.all([store.startWatch('a'), store.startWatch('b')]))).toHaveLength(2)
  })

  it('causes a warning if a member has a lower one', async () => {
    const { cluster, clock, warnings, connect } = await setUp([1], { maxWatchesPerConnection: 1 })
    const store = connect()
    await cluster.run(store.startWatch('key'))
    store.queue('mail').work(() => undefined)
    await clock.advanceAsync(30_000)
    expect(warnings).toEqual([expect.stringMatching(/^new watches .*more than 1 watches.*prefix/)])
  })
})
