/** Measures the cost of a job as the number of store calls and of keys that they touch. */
import type { KeyValue, Operation, OperationResult, Transaction } from '@balsa/kv'
import type { AppInstance } from '@balsa/sim/internal'
import { expect, it } from 'vitest'
import { testStore } from '../test-store/test-store.js'
import { Deployment } from './instances.test-support.js'

/** The length of the long queue. Set `BALSA_WAITING_JOBS=1000000` to run the test at full size. */
const MANY_WAITING = Number(process.env['BALSA_WAITING_JOBS'] ?? 10_000)
const MANY_IN_GROUP = Number(process.env['BALSA_GROUP_JOBS'] ?? 1000)

/** Counts the keys that a transaction touched. A sorted range scans all its keys. */
function keysOf(operations: readonly Operation[], results: readonly OperationResult[]): number {
  return results.reduce((sum, result, at) => {
    const operation = operations[at]
    if (result.type === 'transaction' && operation?.type === 'transaction')
      return sum + keysOf((result.succeeded ? operation.success : operation.failure) ?? [], result.results)
    if (result.type !== 'range' || operation?.type !== 'range') return sum + 1
    return sum + Math.max(1, operation.sortBy === undefined ? result.entries.length : result.count)
  }, 0)
}

/** Enqueues `waiting` jobs, runs `measured` of them, and returns the number of calls and of keys touched per job. */
async function costOf(waiting: number, measured: number, groups = 0, concurrency = 16): Promise<{ calls: number; keys: number }> {
  const store = await testStore()
  const queue = store.queue('q')
  const add = (n: number) => queue.add(n, groups === 0 ? {} : { group: `g${n % groups}` })
  for (let added = 0; added < waiting; added += 5000)
    await Promise.all(Array.from({ length: Math.min(5000, waiting - added) }, (_, n) => add(n)))
  let [calls, keys, done] = [0, 0, 0]
  const [transaction, range, entries] = [store.transaction.bind(store), store.range.bind(store), store.entries.bind(store)]
  Object.assign(store, {
    async transaction(request: Transaction) {
      const result = await transaction(request)
      calls += 1
      keys += keysOf((result.succeeded ? request.success : request.failure) ?? [], result.results)
      return result
    },
    async range(...given: Parameters<typeof range>) {
      const page = await range(...given)
      calls += 1
      keys += given[1]?.sortBy === undefined ? page.entries.length : page.count
      return page
    },
    async *entries(...given: Parameters<typeof entries>): AsyncGenerator<KeyValue> {
      calls += 1
      for await (const entry of entries(...given)) {
        keys += 1
        yield entry
      }
    },
  })
  const cost = await new Promise<{ calls: number; keys: number }>((resolve) => {
    queue.work(() => ++done === measured && resolve({ calls: calls / measured, keys: keys / measured }), { concurrency })
  })
  await store.close()
  return cost
}

it("a job's cost does not grow with the number of waiting jobs", { timeout: 600_000 }, async () => {
  const [few, many] = [await costOf(1000, 600), await costOf(MANY_WAITING, 600)]
  expect(many.keys).toBeLessThan(1.05 * few.keys)
  expect(many.keys).toBeLessThan(8)
  expect(many.calls).toBeLessThan(0.25)
})

it("a job's cost does not grow with the size of its group", { timeout: 600_000 }, async () => {
  const [few, many] = [await costOf(50, 50, 1), await costOf(MANY_IN_GROUP, MANY_IN_GROUP, 1)]
  expect(many.keys).toBeLessThan(1.05 * few.keys)
  expect(many.calls).toBeLessThan(1.05)
  expect(many.keys).toBeLessThan(5)
})

it("a job's cost does not grow with the size of groups that take turns in one slot", { timeout: 600_000 }, async () => {
  const [few, many] = [await costOf(50, 50, 2, 1), await costOf(MANY_IN_GROUP, MANY_IN_GROUP, 2, 1)]
  expect(many.keys).toBeLessThan(1.05 * few.keys)
  expect(many.calls).toBeLessThan(1.05 * few.calls)
})

it('a job costs one write if an idle worker in the same process takes it', async () => {
  const store = await testStore()
  const queue = store.queue<number>('q')
  queue.work(({ data }) => void (data < 100 && queue.add(data + 1)))
  await store.advance()
  const revision = async (): Promise<number> => (await store.range('any')).revision
  const before = await revision()
  await queue.add(1)
  await store.advance()
  expect((await revision()) - before).toBe(101)
  await store.close()
})

it('idle workers and schedules make no calls except to renew one lease', async () => {
  const site = new Deployment(undefined, 1)
  const { store } = site.start()
  store.queue('q').work(() => undefined)
  store.queue('limited', { limit: 1 }).work(() => undefined)
  store.cron('nightly', '@daily', () => undefined)
  await site.done(store.queue('q').add(1, { delayMs: 86_400_000 }))
  await site.pass(5000)
  const calls = new Map<string, number>()
  for (const name of ['get', 'range', 'entries', 'transaction', 'put', 'watch', 'lease', 'keepLeaseAlive'] as const) {
    const original = store[name].bind(store) as (...given: unknown[]) => unknown
    Object.assign(store, { [name]: (...given: unknown[]) => calls.set(name, (calls.get(name) ?? 0) + 1) && original(...given) })
  }
  await site.pass(300_000)
  // One lease, renewed every ten seconds.
  expect(Object.fromEntries(calls)).toEqual({ keepLeaseAlive: 30 })
})

/** Starts workers in processes of their own, at a distance from the store. */
async function distantWorkers(count: number, roundTripMs: number, handler: (data: unknown, instance: AppInstance) => unknown) {
  const site = new Deployment(undefined, 1)
  site.setRoundTrip(roundTripMs)
  for (let n = 0; n < count; n++) {
    const instance = site.start()
    instance.store.queue('q').work(({ data }) => handler(data, instance), { ttlMs: 600_000 })
  }
  const queue = site.start().store.queue('q')
  await site.done(queue.add('first'))
  await site.pass(3000)
  return { site, queue }
}

it.each([40, 150])(
  'a job costs about as many log entries with 24 idle workers as with 3, at a round trip of %i ms',
  async (roundTripMs) => {
    async function entriesPerJob(workers: number): Promise<number> {
      let done = 0
      const { site, queue } = await distantWorkers(workers, roundTripMs, () => ++done)
      const before = site.logEntries
      for (let n = 0; n < 8; n++) await site.done(queue.add(n)).then(() => site.pass(1100))
      expect(done).toBe(9)
      return (site.logEntries - before) / 8
    }
    const [few, many] = [await entriesPerJob(3), await entriesPerJob(24)]
    expect(many).toBeLessThanOrEqual(1.5 * few)
  },
)

it('the last idle worker of 24 starts a job within a few round trips', async () => {
  const startedMs: number[] = []
  const { site, queue } = await distantWorkers(
    24,
    1,
    (data, instance) => data === 'first' || (startedMs.push(site.wallMs) && instance.sleep(60_000)),
  )
  for (let n = 1; n <= 24; n++) {
    const addedMs = site.wallMs
    await site.done(queue.add(n))
    await site.until(() => startedMs.length === n)
    expect(site.wallMs - addedMs).toBeLessThan(70)
  }
})

it.each([{}, { deadlineMs: 60_000 }, { once: 'same' }, { group: 'g' }])(
  'a bulk add with %j does not hold back another queue',
  async (options) => {
    const store = await testStore()
    let added = 0
    const addedAtEnd = new Promise((resolve) => store.queue('other').work(() => undefined, { onComplete: () => resolve(added) }))
    await store.advance()
    const bulk = Array.from({ length: 1000 }, (_, n) =>
      store
        .queue('bulk')
        .add(n, options)
        .then(() => ++added),
    )
    await store.queue('other').add(1)
    expect(await addedAtEnd).toBeLessThan(400)
    await Promise.all(bulk)
    await store.close()
  },
)

it('schedules that are due together share their writes', async () => {
  const site = new Deployment('2027-01-01T00:00:50Z', 1)
  const instances = [site.start(), site.start(), site.start()]
  let ticks = 0
  for (const { store } of instances) for (let n = 0; n < 100; n++) store.cron(`s${n}`, '* * * * *', () => ++ticks)
  const { store } = site.start()
  await site.pass(9000)
  const before = (await site.done(store.range('any'))).revision
  await site.pass(3000)
  expect(ticks).toBe(100)
  expect((await site.done(store.range('any'))).revision - before).toBeLessThan(20)
})
