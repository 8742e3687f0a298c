/** Tests the reservations of busy keys from a store's call to the members and back. */
import { Client } from '@balsa/client'
import { type LocalChannel, LocalBackend, SessionStore, type SessionStoreOptions } from '@balsa/kv/internal'
import { MAX_CLUSTER_VERSION, MAX_RESERVATION_MS, RESERVATIONS } from '@balsa/machine/internal'
import { type BalsaError, crc32 } from '@balsa/raft'
import { expect, it } from 'vitest'
import { ServiceCluster, type TestMember } from './service-cluster.test-support.js'

/** The default of a replica. */
const MAX_COMMAND_BYTES = 1024 * 1024

const addOne = (n = 0): number => n + 1

async function setup() {
  const cluster = await ServiceCluster.start([1, 2, 3].map(() => MAX_CLUSTER_VERSION))
  const { clock } = cluster
  await cluster.until(() => cluster.members.every(({ machine }) => machine.clusterVersion === MAX_CLUSTER_VERSION))
  const sleep = (ms: number) => new Promise<void>((resolve) => clock.setTimer(ms, resolve))

  /** Opens a store whose requests take `delayMs` to reach the member. After `die`, none arrives. */
  async function open({ service }: TestMember, delayMs: number, options: Partial<SessionStoreOptions> = {}) {
    let isAlive = true
    const direct = service.connect()
    const channel: LocalChannel = {
      usable: true,
      cluster: direct.cluster ?? null,
      request(request, handlers) {
        clock.setTimer(delayMs, () => isAlive && direct.request(request, handlers))
        return { cancel: () => false }
      },
      watch: (...args) => direct.watch(...args),
      close: (reason) => direct.close(reason),
    }
    const ports = { clock, random: cluster.random.fork() }
    const store = new SessionStore(new LocalBackend({ connect: () => channel, close: async () => undefined }, ports), {
      ...ports,
      ...options,
    })
    await cluster.run(store.put('connected', ''))
    return { store, json: store.json<number>(), die: () => (isAlive = false) }
  }

  /** Repeats the call until the returned function is called, which resolves to the number of calls. */
  function repeat(call: () => Promise<unknown>): () => Promise<number> {
    const state = { isStopped: false, calls: 0 }
    const ended = (async () => {
      for (; !state.isStopped; state.calls++) await call()
      return state.calls
    })()
    return () => ((state.isStopped = true), cluster.run(ended))
  }

  const timed = async (call: Promise<unknown>, startMs = clock.now()) => (await call, clock.now() - startMs)
  const reserved = () => cluster.members.map(({ machine }) => machine[RESERVATIONS]?.size)

  /** Lets a distant process reserve `k` for as long as it can, and die. */
  async function abandonReservation(): Promise<void> {
    const leader = cluster.withRole('leader')
    const [far, writer] = [await open(leader, 120), cluster.storeOn(leader)]
    const stop = repeat(() => writer.increment('k'))
    far.json.update('k', addOne).catch(() => undefined)
    await cluster.until(() => reserved().every((size) => size === 1))
    far.die()
    await stop()
  }

  const [leader, follower] = [cluster.withRole('leader'), cluster.withRole('follower')]
  return { cluster, leader, follower, sleep, open, repeat, timed, reserved, abandonReservation }
}
type Setup = Awaited<ReturnType<typeof setup>>

const NEAR_STORES: Record<string, (given: Setup) => SessionStore> = {
  "on the leader's thread": ({ cluster, leader }) => cluster.storeOn(leader),
  "beside a follower's thread": ({ cluster, follower }) => cluster.cachingStoreOn(follower),
  'over the network': ({ cluster, leader }) => cluster.clientOf(leader),
}

it.each(Object.entries(NEAR_STORES))('a distant update wins its third attempt against a loop %s', async (_, nearOf) => {
  const given = await setup()
  const { cluster, leader, open, repeat, reserved, sleep } = given
  const [near, far] = [nearOf(given).json<number>(), await open(leader, 40)]
  const stop = repeat(() => near.update('k', addOne))
  await cluster.run(sleep(50))
  let attempts = 0
  await cluster.run(far.json.update('k', (n = 0) => (attempts++, n + 1000), { deadlineMs: 1000 }))
  const calls = await stop()
  expect([attempts, await cluster.run(near.get('k')), reserved()]).toEqual([3, calls + 1000, [0, 0, 0]])
})

it('a distant updateMany wins against a loop on its second key', async () => {
  const { cluster, leader, open, repeat } = await setup()
  const [near, far] = [await open(leader, 0), await open(leader, 40)]
  const stop = repeat(() => near.json.updateMany(['other', 'k'], ([other, k]) => [addOne(other), addOne(k)]))
  const [own] = await cluster.run(far.json.updateMany(['own', 'k'], ([, k]) => [1, addOne(k)], { deadlineMs: 1000 }))
  await stop()
  expect(own).toBe(1)
})

it('a distant updateMany wins against a loop on a key that it only reads', async () => {
  const { cluster, leader, open, repeat } = await setup()
  const [near, far] = [await open(leader, 0), await open(leader, 40)]
  const stop = repeat(() => near.json.update('k', addOne))
  const [copy] = await cluster.run(far.json.updateMany(['copy', 'k'], ([, k = 0]) => [k, undefined], { deadlineMs: 1000 }))
  expect(await stop()).toBeGreaterThan(copy ?? Infinity)
})

it('updates that share only a key that nobody writes do not wait for each other', async () => {
  const { cluster, leader, open, repeat, timed } = await setup()
  const [near, far, bystander] = [await open(leader, 0), await open(leader, 40), await open(leader, 0)]
  const count = ({ json }: typeof near, key: string) => json.updateMany(['config', key], ([, n]) => [undefined, addOne(n)])
  const waitsMs: number[] = []
  const stops = [repeat(() => count(near, 'k')), repeat(async () => waitsMs.push(await timed(count(bystander, 'own'))))]
  for (let left = 3; left > 0; left--) await cluster.run(count(far, 'k'))
  for (const stop of stops) await stop()
  expect(Math.max(...waitsMs)).toBeLessThan(30)
})

it('an update that keeps losing to plain writes delays other updates for a bounded time each, and wins when those writes end', async () => {
  const { cluster, leader, open, repeat, sleep, timed } = await setup()
  const [writer, far, near] = [await open(leader, 10), await open(leader, 40), await open(leader, 0)]
  const stopWrites = repeat(() => writer.store.increment('k'))
  const update = far.json.update('k', addOne, { deadlineMs: 10_000 })
  await cluster.run(sleep(1000))
  const waitsMs: number[] = []
  const stopReads = repeat(async () => {
    waitsMs.push(await timed(near.store.update('k', () => undefined)))
    await sleep(50)
  })
  await cluster.run(sleep(3000))
  await stopReads()
  const stopUpdates = repeat(() => near.json.update('k', addOne))
  await stopWrites()
  await cluster.run(update)
  await stopUpdates()
  expect(Math.max(...waitsMs)).toBeLessThan(MAX_RESERVATION_MS)
})

it('an update reserves its key however often it has lost', async () => {
  const { cluster, leader, open, repeat } = await setup()
  const [writer, far, near] = [await open(leader, 0), await open(leader, 40), await open(leader, 0)]
  const stop = repeat(() => near.json.update('k', addOne))
  let attempts = 0
  const losingTenTimes = (n = 0): number => {
    if (++attempts <= 10) void writer.store.increment('k')
    return n + 1
  }
  await cluster.run(far.json.update('k', losingTenTimes))
  await stop()
  // It may have to sit out one rest of the key.
  expect(attempts).toBeLessThan(16)
})

it('a single race reserves nothing', async () => {
  const { cluster, leader, open, reserved } = await setup()
  const [near, far] = [await open(leader, 0), await open(leader, 40)]
  const seen: unknown[] = []
  const racing = (n = 0): number => {
    if (seen.push(reserved()) === 1) void near.json.put('k', 5)
    return n + 1
  }
  expect([await cluster.run(far.json.update('k', racing)), seen[1]]).toEqual([6, [0, 0, 0]])
})

it('an update that is too slow to win in time reserves nothing', async () => {
  const { cluster, leader, open, repeat, timed } = await setup()
  const [near, far] = [await open(leader, 10), await open(leader, MAX_RESERVATION_MS / 2)]
  const waitsMs: number[] = []
  const stop = repeat(async () => waitsMs.push(await timed(near.json.update('k', addOne))))
  await expect(cluster.run(far.json.update('k', addOne, { deadlineMs: 1500 }))).rejects.toThrow('lost to other writers')
  await stop()
  expect(Math.max(...waitsMs)).toBeLessThan(60)
})

it('a buyer who is told that the stock is sold out gets no item', async () => {
  const { cluster, leader, follower, open, sleep } = await setup()
  const [near, far] = [await open(leader, 0), await open(follower, 16)]
  const buy = async ({ json }: typeof near, afterMs: number): Promise<boolean> => {
    await sleep(afterMs)
    let isSoldOut = false
    await json.update('stock', (n = 0) => (n > 0 ? n - 1 : ((isSoldOut = true), n)))
    return isSoldOut
  }
  for (let stock = 6; stock < 14; stock++) {
    await cluster.run(near.json.put('stock', stock))
    const buyers = [...Array.from({ length: stock - 1 }, (_, at) => buy(near, 16 * at)), ...[0, 1, 2].map((at) => buy(far, at))]
    expect((await cluster.run(Promise.all(buyers))).filter((isSoldOut) => !isSoldOut)).toHaveLength(stock)
  }
})

it('a holder that dies costs its rivals one bounded wait', async () => {
  const { cluster, follower, open, timed, abandonReservation } = await setup()
  const near = await open(follower, 0)
  await abandonReservation()
  const first = await cluster.run(timed(near.json.update('k', addOne)))
  const second = await cluster.run(timed(near.json.update('k', addOne)))
  expect(first).toBeGreaterThan(MAX_RESERVATION_MS / 2)
  expect(first).toBeLessThan(MAX_RESERVATION_MS + 30)
  expect(second).toBeLessThan(30)
})

it('a reservation delays no plain write, no get and no call on another key', async () => {
  const { cluster, leader, open, timed, sleep, abandonReservation } = await setup()
  const [rival, other] = [await open(leader, 0, { maxInFlight: 1 }), await open(leader, 0)]
  await abandonReservation()
  const held = timed(Promise.all([rival.json.update('k', addOne), rival.store.increment('k')]))
  await cluster.run(sleep(5))
  const calls = [
    rival.store.put('a', ''),
    rival.store.get('b'),
    rival.json.update('c', addOne),
    other.store.getMany(['k', 'a']),
    other.store.increment('k'),
    other.store.get('k'),
  ]
  expect(await cluster.run(timed(Promise.all(calls)))).toBeLessThan(50)
  expect(await cluster.run(held)).toBeGreaterThan(MAX_RESERVATION_MS / 2)
})

it('a client stays at a member that holds its read for longer than an attempt may take', async () => {
  const { cluster, leader, abandonReservation } = await setup()
  const { clock, random, streams } = cluster
  const endpoints = [leader, ...cluster.members].map(({ replica }) => `client:${replica.id}`)
  const [network, dialed] = [streams.dialer(), new Set<string>()]
  const dial: typeof network.dial = (endpoint, handlers) => (dialed.add(endpoint), network.dial(endpoint, handlers))
  const client = Client.open({ endpoints: [...new Set(endpoints)], dialer: { dial }, clock, random, crc32, attemptTimeoutMs: 100 })
  await cluster.run(client.put('connected', ''))
  await abandonReservation()
  await cluster.run(client.json<number>().update('k', addOne))
  expect([...dialed]).toEqual([endpoints[0]])
})

it('a new leader honours a reservation, and ends it in time', async () => {
  const { cluster, follower, open, timed, abandonReservation } = await setup()
  const near = await open(follower, 0)
  await abandonReservation()
  await cluster.lead(follower)
  const waitedMs = await cluster.run(timed(near.json.update('k', addOne)))
  expect([waitedMs > 100, waitedMs < MAX_RESERVATION_MS]).toEqual([true, true])
})

it('updates with a short deadline yield for only half of it, and then succeed', async () => {
  const { cluster, leader, open, timed, abandonReservation } = await setup()
  const near = await open(leader, 0)
  await abandonReservation()
  const waitedMs = await cluster.run(timed(near.json.update('k', addOne, { deadlineMs: 80 })))
  expect(waitedMs).toBeGreaterThanOrEqual(40)
  const behind = [near.json.update('k', addOne), near.json.updateMany(['k', 'l'], ([k]) => [addOne(k), 1], { deadlineMs: 80 })]
  expect(await cluster.run(timed(Promise.all(behind)))).toBeLessThan(80)
})

it('updates that time out after losing say so, and suggest increment or a lock', async () => {
  const { cluster, leader, open, repeat } = await setup()
  const [near, far] = [await open(leader, 0), await open(leader, 40)]
  const stop = repeat(() => near.store.increment('k'))
  const codes = new Set<string>()
  for (const deadlineMs of [120, 160, 250]) {
    const updates = [1, 2].map(() => far.json.update('k', () => -1e6, { deadlineMs }).catch((error: BalsaError) => error))
    for (const error of await cluster.run(Promise.all(updates))) {
      expect(error).toMatchObject({
        message: expect.stringContaining('lost to other writers'),
        hint: expect.stringMatching(/increment.*lock/),
      })
      codes.add((error as BalsaError).code)
    }
  }
  await stop()
  expect([...codes].sort()).toEqual(['DEADLINE', 'OUTCOME_UNKNOWN'])
})

it('an update that is too large to carry a reservation is written without one', async () => {
  const { cluster, leader, open } = await setup()
  const [near, far] = [await open(leader, 0), await open(leader, 20)]
  const key = 'k'.repeat(4000)
  let attempts = 0
  const large = (): Uint8Array => {
    if (++attempts === 1) void near.store.put(key, '')
    return new Uint8Array(MAX_COMMAND_BYTES - 2.5 * key.length)
  }
  expect([(await cluster.run(far.store.update(key, large)))?.version, attempts]).toEqual([2, 3])
})
