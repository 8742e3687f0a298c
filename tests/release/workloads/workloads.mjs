// @ts-check
/**
 * The workloads that every build runs, with the default deadline. To save processor time, the large ones are scaled down: 2,400 calls with
 * `maxInFlight: 128` take as many round trips as 19,200 with the default of 1,024.
 */
import assert from 'node:assert/strict'

/**
 * @typedef {object} Context
 * @property {import('./virtual-store.mjs').VirtualStore} world
 * @property {import('@balsa/client').Client} store
 * @property {(from: number, to: number) => number} between a seeded integer. Draw before the calls begin, so that all builds get the same.
 *
 * @typedef {object} Workload
 * @property {string} name
 * @property {{ roundTripMs?: number, megabits?: number }} [link] default: 1 ms and 1,000 Mbit/s
 * @property {{ maxInFlight?: number }} [client]
 * @property {(context: Context) => Promise<unknown>} [prepare] not timed
 * @property {(context: Context) => Promise<unknown>} run rejects if a call fails or a result is wrong
 */

/** @template T @param {number} length @param {(at: number) => T} make */
const times = (length, make) => Array.from({ length }, (_, at) => make(at))

/** Like `Promise.all`, but the error says how many calls failed. @template T @param {Promise<T>[]} calls */
async function all(calls) {
  const errors = (await Promise.allSettled(calls)).flatMap((result) => (result.status === 'rejected' ? [result.reason] : []))
  if (errors.length > 0)
    throw new Error(`${errors.length} of ${calls.length} failed, the first with ${errors[0].code}: ${errors[0].message}`)
  return Promise.all(calls)
}

/** @param {Context['store']} store */
const numbers = (store) => store.json(Number)

/**
 * Makes `count` updates of one key together, each of which must add 1.
 * @param {Context['store']} store @param {number} count @param {(sum: number, at: number) => number | Promise<number>} addOne
 */
async function busyKey(store, count, addOne) {
  await all(times(count, (at) => numbers(store).update('sum', (sum = 0) => addOne(sum, at))))
  assert.equal(await numbers(store).get('sum'), count)
}

/** @param {Context['store']} store @param {readonly number[]} sizes */
const putAll = (store, sizes) => all(sizes.map((bytes, at) => store.put(`key/${at}`, new Uint8Array(bytes))))

/** Resolves when the handler has finished `count` different jobs. @param {Context} context @param {number} count */
async function workOff({ world, between }, count) {
  const durationsMs = times(count, () => between(0, 20))
  const queue = (await world.connect()).queue('work')
  const finished = new Set()
  /** @param {{ data: unknown }} job */
  const handler = async ({ data }) => {
    await world.sleep(durationsMs[Number(data)] ?? 0)
    finished.add(data)
  }
  queue.work(handler, { concurrency: 16 })
  while (finished.size < count) await world.sleep(5)
}

/** @type {readonly Workload[]} */
const BURSTS = [
  {
    name: 'burst: an import of large values, then small ones',
    link: { megabits: 2.5 },
    client: { maxInFlight: 128 },
    run: ({ store }) => putAll(store, [...times(625, () => 2000), ...times(1500, () => 10)]),
  },
  {
    name: 'burst: puts through a slowdown',
    client: { maxInFlight: 128 },
    run({ world, store }) {
      world.slowDisk({ afterMs: 0, forMs: 3000, syncMs: 600 })
      return all(times(2400, (at) => store.put(`key/${at}`, 'v')))
    },
  },
  {
    name: 'burst: puts and then gets, of mixed sizes',
    link: { megabits: 2.5, roundTripMs: 10 },
    client: { maxInFlight: 128 },
    async run({ store, between }) {
      const sizes = times(12, () => 2 ** between(4, 16)).flatMap((bytes) => times(Math.min(60, 2 ** 16 / bytes), () => bytes))
      await putAll(store, sizes)
      await all(sizes.map(async (bytes, at) => assert.equal((await store.get(`key/${at}`))?.value.length, bytes)))
    },
  },
  {
    name: 'burst: reads and writes of a few keys, interleaved',
    link: { roundTripMs: 10 },
    run({ store, between }) {
      const call = (/** @type {string} */ key) => (between(0, 1) === 0 ? store.get(key) : store.put(key, 'v', { ttlMs: 60_000 }))
      return all(times(400, async () => call(`key/${between(0, 4)}`)))
    },
  },
  {
    name: 'burst: increments through an outage',
    link: { roundTripMs: 20 },
    client: { maxInFlight: 128 },
    async run({ world, store, between }) {
      world.outage({ afterMs: between(10, 50), forMs: between(2000, 4000) })
      assert.equal(Math.max(...(await all(times(500, () => store.increment('n'))))), 500)
    },
  },
  {
    name: 'burst: messages of one channel',
    link: { roundTripMs: 10 },
    async run({ store }) {
      const channel = store.channel('news')
      const subscription = await channel.subscribe()
      await all(times(500, (at) => channel.publish(at)))
      let expected = 0
      for await (const message of subscription) {
        assert.equal(message, expected)
        if (++expected === 500) break
      }
    },
  },
]

/** @type {readonly Workload[]} */
const UPDATES = [
  { name: 'updates: a synchronous function', run: ({ store }) => busyKey(store, 100, (sum) => sum + 1) },
  { name: 'updates: an async function that never waits', run: ({ store }) => busyKey(store, 100, async (sum) => sum + 1) },
  {
    name: 'updates: a lookup that is slow for six calls',
    run: ({ world, store }) => busyKey(store, 150, (sum) => world.sleep(sum >= 5 && sum < 11 ? 100 : 1).then(() => sum + 1)),
  },
  {
    name: 'updates: every second function waits',
    async run({ world, store }) {
      const slow = (sum = 0) => world.sleep(120).then(() => sum + 1)
      // These two conflict, so that the others find the key busy and wait in the order of their calls.
      const first = times(2, () => numbers(store).update('sum', slow))
      await world.sleep(150)
      await all([...first, ...times(100, (at) => numbers(store).update('sum', at % 2 === 0 ? (sum = 0) => sum + 1 : slow))])
      assert.equal(await numbers(store).get('sum'), 102)
    },
  },
  {
    name: 'updates: a few async functions wait',
    run({ world, store, between }) {
      const waitsMs = times(100, () => (between(0, 9) === 0 ? between(1, 200) : 0))
      return busyKey(store, 100, async (sum, at) => {
        if (waitsMs[at]) await world.sleep(waitsMs[at])
        return sum + 1
      })
    },
  },
  {
    name: 'updates: a function that reads another key, through a slowdown',
    link: { roundTripMs: 6 },
    prepare: ({ store }) => store.put('price', '1'),
    run({ world, store }) {
      world.slowDisk({ afterMs: 300, forMs: 750, syncMs: 125 })
      return busyKey(store, 200, async (sum) => sum + Number(await numbers(store).get('price')))
    },
  },
  {
    name: 'updates: a busy key through an outage',
    run({ world, store, between }) {
      world.outage({ afterMs: between(1, 6), forMs: between(2000, 4000) })
      return busyKey(store, 100, (sum) => sum + 1)
    },
  },
  {
    name: 'updates: many keys, with a function that waits',
    run: ({ world, store }) => all(times(100, (at) => numbers(store).update(`key/${at}`, () => world.sleep(20).then(() => at)))),
  },
  {
    name: 'updates: one key, with a function that waits and changes nothing',
    prepare: ({ store }) => store.put('sum', '1'),
    run: ({ world, store }) => all(times(100, () => store.update('sum', () => world.sleep(20).then(() => undefined)))),
  },
  {
    name: 'updates: updateMany of a total and a large document',
    prepare: ({ store }) => all(times(30, (at) => store.json().put(`doc/${at}`, 'x'.repeat(70_000)))),
    async run({ store }) {
      const json = store.json()
      await all(times(30, (at) => json.updateMany(['total', `doc/${at}`], ([total = 0, text]) => [Number(total) + 1, { text }])))
      assert.equal(await json.get('total'), 30)
    },
  },
  {
    name: 'updates: updateMany of random pairs of keys',
    async run({ store, between }) {
      const pairs = times(150, () => [`from/${between(0, 19)}`, `to/${between(0, 19)}`])
      await all(pairs.map((keys) => numbers(store).updateMany(keys, ([from = 0, to = 0]) => [from - 1, to + 1])))
    },
  },
]

/** Makes 600 pairs of an update and another call without awaiting them. @param {Context['store']} store */
const pairs = (store, /** @type {(at: number) => string} */ keyOf, /** @type {(key: string, at: number) => Promise<unknown>} */ other) =>
  all(times(600, (at) => [numbers(store).update(keyOf(at), (sum = 0) => sum + 1), other(keyOf(at), at)]).flat())

/** @type {readonly Workload[]} */
const MIXED = [
  {
    name: 'mixed: updates and increments of one key in turn',
    link: { roundTripMs: 10 },
    async run({ store }) {
      await pairs(
        store,
        () => 'sum',
        (key) => store.increment(key),
      )
      assert.equal(await numbers(store).get('sum'), 1200)
    },
  },
  {
    name: 'mixed: updates and touches of a few keys, among puts of other keys',
    link: { roundTripMs: 10 },
    run({ store, between }) {
      const keys = times(600, () => `key/${between(0, 4)}`)
      return pairs(
        store,
        (at) => `${keys[at]}`,
        (key, at) => Promise.all([store.touch(key, 60_000), store.put(`log/${at}`, '')]),
      )
    },
  },
  ...['one key', 'many keys'].map((keys) => ({
    name: `mixed: revocations, and updates of ${keys}`,
    link: { roundTripMs: 10 },
    prepare: (/** @type {Context} */ { store }) => all(times(600, (at) => store.grantLease(60_000, { id: BigInt(at + 1) }))),
    run: (/** @type {Context} */ { store }) =>
      pairs(
        store,
        (at) => (keys === 'one key' ? 'sum' : `key/${at}`),
        (_, at) => store.revokeLease(BigInt(at + 1)),
      ),
  })),
]

/** @type {readonly Workload[]} */
const LEASES = [
  {
    name: 'leases: kept through an outage and a slow recovery',
    client: { maxInFlight: 8 },
    async run({ world, store }) {
      const leases = await all(times(200, () => store.lease(40_000)))
      world.outage({ afterMs: 13_000, forMs: 20_000 })
      world.slowDisk({ afterMs: 33_000, forMs: 1800, syncMs: 200 })
      await world.sleep(42_000)
      await all(leases.map(async ({ signal }) => signal.throwIfAborted()))
    },
  },
  {
    name: 'leases: renewals that waited for the end of an outage',
    client: { maxInFlight: 8 },
    async run({ world, store }) {
      const leases = await all(times(200, () => store.grantLease(40_000)))
      world.outage({ afterMs: 0, forMs: 7000 })
      world.slowDisk({ afterMs: 7000, forMs: 2000, syncMs: 200 })
      await all(leases.map(({ id }) => store.keepLeaseAlive(id)))
    },
  },
  {
    name: 'leases: callers take turns at a lock',
    run({ world, store, between }) {
      const hold = async (/** @type {number} */ ms) => {
        const held = await store.lock('printer')
        await world.sleep(ms)
        await held.release()
      }
      return all(times(50, () => hold(between(0, 5))))
    },
  },
]

/** @type {readonly Workload[]} */
const JOBS = [
  {
    name: 'jobs: a burst is added and worked off',
    run: (context) => Promise.all([workOff(context, 100), all(times(100, (at) => context.store.queue('work').add(at)))]),
  },
  {
    name: 'jobs: with keys and groups, through a slowdown and an outage',
    run(context) {
      const { world, store, between } = context
      world.slowDisk({ afterMs: 0, forMs: between(300, 600), syncMs: 50 })
      world.outage({ afterMs: 300, forMs: between(2000, 3000) })
      const adding = times(100, (at) => store.queue('work').add(at, { once: `order/${at}`, group: `user/${between(0, 19)}` }))
      return Promise.all([workOff(context, 100), all(adding)])
    },
  },
  {
    name: 'jobs: a burst of additions with a few keys',
    link: { roundTripMs: 10 },
    async run({ store }) {
      const jobs = await all(times(200, (at) => store.queue('work').add(at, { once: `cart/${at % 4}` })))
      assert.equal(jobs.filter(({ added }) => added).length, 4)
    },
  },
]

export const WORKLOADS = [...BURSTS, ...UPDATES, ...MIXED, ...LEASES, ...JOBS]
