/** Only one worker holds the token that lets a job run. */
import type { Transaction } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import type { AppInstance } from '@balsa/sim/internal'
import { expect, it } from 'vitest'
import { Deployment } from './instances.test-support.js'
import { QUIET } from './queue.test-support.js'

const JOBS = 30

/** Holds back the response to each transaction with a matching key until `wait` resolves. */
function holdResponses({ store }: AppInstance, keys: RegExp, wait: () => unknown): void {
  const transaction = store.transaction.bind(store)
  Object.assign(store, {
    async transaction(request: Transaction) {
      const result = await transaction(request)
      if (keys.test(JSON.stringify(request, ['success', 'key']))) await wait()
      return result
    },
  })
}

async function revokeWorker({ store }: AppInstance, queue: string): Promise<void> {
  const { entries } = await store.range({ prefix: `_jobs/1/${queue}/worker/` })
  await store.revokeLease(entries[0]?.lease ?? 0n)
}

// The worker claims the token while the run that requeued it is still dropping it, or giving it another priority.
it.each([
  ['is the last of its group', () => []],
  ['adds a successor with another priority', (n: number) => (n < JOBS ? [n + JOBS] : [])],
])('a group keeps one token when a job that commits %s', async (_, successorsOf) => {
  const deployment = new Deployment()
  const instance = deployment.start()
  const { store } = instance
  const queue = store.queue<number>('q')
  const started: number[] = []
  queue.work(
    async (job) => {
      started.push(job.data)
      await instance.sleep(job.data % 7)
      await job.commit(successorsOf(job.data).map((n) => queue.adding(n, { group: job.group ?? '', priority: 1 })))
    },
    { concurrency: 2 * JOBS },
  )
  const added = Array.from({ length: JOBS }, (_unused, n) => n)
  await deployment.done(Promise.all(added.map((n) => queue.add(n, { group: `g${n}` }))))
  await deployment.pass(2000)

  expect(started.sort((a, b) => a - b)).toEqual([...added, ...added.flatMap(successorsOf)])
  const { revision: last } = await deployment.done(store.put('end', ''))
  for (let revision = 1; revision <= last; revision++) {
    const { entries } = await deployment.done(store.range({ prefix: '_jobs/1/q/' }, { revision, keysOnly: true }))
    const paths = entries.map((entry) => entry.keyText().split('/').slice(3))
    const namesIn = (...folders: string[]) => paths.flatMap((path) => (folders.includes(path[0] ?? '') ? path.slice(-1) : [])).sort()
    // An addition creates a token unless the group has a `line/` key, so a token without that key soon has a rival.
    expect(namesIn('todo', 'working'), `at revision ${revision}`).toEqual(namesIn('line'))
  }
})

it.each([
  { limit: 1, losesLease: true, runner: 'other' },
  { limit: Infinity, losesLease: true, runner: 'other' },
  { limit: 1, losesLease: false, runner: 'slow' },
  { limit: Infinity, losesLease: false, runner: 'slow' },
])('a late response to a claim starts the job only if the lease has lasted: %o', async ({ limit, losesLease, runner }) => {
  const deployment = new Deployment()
  const instances = { slow: deployment.start(), other: deployment.start() }
  const { slow, other } = instances
  const started: string[] = []
  const work = (name: keyof typeof instances) =>
    instances[name].store.queue('q', { limit }).work(() => instances[name].sleep(60_000 * started.push(name)), QUIET)
  // Delay the responses to the claim and to the job's read, so that the worker has time to register again.
  holdResponses(slow, /q\/(working|job)\//, () => slow.sleep(5000))
  await deployment.done(other.store.queue('q').add(1))
  work('slow')
  await deployment.pass(500)
  if (losesLease) await deployment.done(revokeWorker(other, 'q'))
  work('other')
  await deployment.pass(20_000)
  expect(started).toEqual([runner])
})

it('a job keeps its turn if the watch fails during its claim', async () => {
  const deployment = new Deployment()
  const instance = deployment.start()
  const { store } = instance
  const watch = store.watch.bind(store)
  const next = async () => {
    await instance.sleep(500)
    Object.assign(store, { watch })
    throw new BalsaError('UNAVAILABLE', 'the watch has failed')
  }
  Object.assign(store, { watch: () => ({ [Symbol.asyncIterator]: () => ({ next }) }) })
  holdResponses(instance, /working\//, () => instance.sleep(2000))
  const queue = store.queue<number>('q', { limit: 1 })
  for (const n of [1, 2]) await deployment.done(queue.add(n))
  const started: number[] = []
  queue.work(({ data }) => started.push(data), QUIET)
  await deployment.until(() => started.length === 2)
  expect(started).toEqual([1, 2])
})

it('with missed: skip, a late tick is dropped if it was claimed before but never began', async () => {
  const deployment = new Deployment(undefined, 1)
  const instance = deployment.start()
  let outage: Promise<void> | undefined
  holdResponses(instance, /working\//, () => (outage ??= revokeWorker(instance, 'cron:tick').then(() => instance.sleep(70_000))))
  const minutes: number[] = []
  instance.store.cron('tick', '1,3 0 * * *', { missed: 'skip', ...QUIET }, ({ scheduledAt }) => minutes.push(scheduledAt.getUTCMinutes()))
  await deployment.pass(190_000)
  expect(minutes).toEqual([3])
})

it("with missed: skip, a tick does not begin if its run has ended while it asked for the store's time", async () => {
  const deployment = new Deployment(undefined, 1)
  const instance = deployment.start()
  const { store } = instance
  holdResponses(instance, /working\//, () => (instance.clockStepMs = 120_000))
  const get = store.get.bind(store)
  Object.assign(store, { get: (...given: Parameters<typeof get>) => instance.sleep(5000).then(() => get(...given)) })
  const attempts: number[] = []
  store.cron('tick', '1 0 * * *', { missed: 'skip', timeoutMs: 1000, ...QUIET }, ({ attempt }) => attempts.push(attempt))
  await deployment.pass(90_000)
  expect(attempts).toEqual([2])
})

it.each([
  ['its claim', /working\//, false],
  ['the write that records its start', /pending\//, true],
])('a job has its coalesce key until its start is recorded: its worker closes during %s', async (_, keys, added) => {
  const deployment = new Deployment()
  const instance = deployment.start()
  const queue = instance.store.queue<number>('q')
  await deployment.done(queue.add(1, { coalesce: 'k' }))
  holdResponses(instance, keys, () => instance.sleep(1000))
  const started: number[] = []
  const worker = queue.work(({ data }) => started.push(data), QUIET)
  await deployment.pass(500)
  await deployment.done(worker.close())
  expect(started).toEqual([])
  expect(await deployment.done(queue.add(2, { coalesce: 'k' }))).toMatchObject({ added })
  queue.work(({ data }) => started.push(data), QUIET)
  await deployment.pass(20_000)
  expect(started).toEqual(added ? [1, 2] : [1])
})

it.each(['has run before', 'has lost it to a later job'])('a job that is handed back takes no coalesce key if it %s', async (history) => {
  const deployment = new Deployment()
  const instance = deployment.start()
  const queue = deployment.start().store.queue<number>('q')
  const first = await deployment.done(queue.add(1, { coalesce: 'k' }))
  const work = () => instance.store.queue('q').work(() => instance.sleep(60_000), QUIET)
  if (history === 'has run before') {
    const earlier = work()
    await deployment.pass(500)
    await deployment.done(earlier.close({ graceMs: 0 }))
  }
  holdResponses(instance, /pending\//, () => instance.sleep(1000))
  const worker = work()
  await deployment.pass(500)
  if (history !== 'has run before') await deployment.done(queue.add(2, { coalesce: 'k' }))
  await deployment.done(worker.close())
  const last = await deployment.done(queue.add(3, { coalesce: 'k' }))
  expect(last.id).not.toBe(first.id)
  expect(last.added).toBe(history === 'has run before')
})

/** Refuses the instance's first claim after `delayMs`, like a store of cluster version 7 that was full for a moment. */
function refuseClaim(instance: AppInstance, delayMs: number): void {
  const { store } = instance
  const transaction = store.transaction.bind(store)
  Object.assign(store, {
    async transaction(request: Transaction) {
      if (!JSON.stringify(request, ['success', 'key']).includes('working/')) return transaction(request)
      Object.assign(store, { transaction })
      await instance.sleep(delayMs)
      throw new BalsaError('NO_SPACE', 'the store is full')
    },
  })
}

it.each([0, 3000])('a worker whose claim is refused after %i ms runs the job only with a later claim', async (delayMs) => {
  const deployment = new Deployment(undefined, 1)
  const instance = deployment.start()
  const queue = instance.store.queue('q')
  await deployment.done(queue.add(1))
  refuseClaim(instance, delayMs)
  const seen: unknown[] = []
  queue.work(async ({ id }) => seen.push((await queue.get(id))?.state), QUIET)
  await deployment.pass(10_000)
  expect(seen).toEqual(['running'])
})
