/** The rows of "Calls", by their first cell. Each side returns what it has seen, which must be `both`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually, heldHandler } from './sides.mjs'

const fail = () => Promise.reject(new Error('no'))

/** Runs one scenario on both systems, which differ only in the options of `add`. */
const withOptions = (ofBullmq, ofBalsa, scenario) => ({
  bullmq: ({ queue, work, drained }) => scenario({ add: (data, ...more) => queue.add('job', data, ofBullmq(...more)), work, drained }),
  balsa({ store, drained }) {
    const queue = store.queue('q', { attempts: 1 })
    return scenario({ add: (data, ...more) => queue.add(data, ofBalsa(...more)), work: queue.work, drained })
  },
})

async function sendOne({ add, work, drained }) {
  const runs = []
  work(({ data }) => runs.push(data))
  await add({ to: 'ann' })
  await drained()
  return runs
}

async function delayAndRank({ add, work, drained }) {
  const [runs, startMs] = [[], Date.now()]
  for (const priority of [5, 1, undefined]) await add(`priority ${priority}`, 0, priority)
  await add('delayed', 3000)
  work(({ data }) => runs.push(data === 'delayed' ? `delayed ${Date.now() - startMs >= 3000}` : data))
  await drained()
  return runs
}

/** Adds with one key while its job waits, while it runs, after it has completed and after it has failed. */
async function addInEveryState({ add, work, drained }) {
  const { runs, handler, finish } = heldHandler()
  await add('first')
  await add('while waiting')
  work((job) => handler(job).then(() => job.data === 'after completion' && fail()))
  await eventually(() => runs.length > 0)
  await add('while running')
  finish()
  for (const data of ['after completion', 'after failure']) await drained().then(() => add(data))
  await drained()
  return runs
}

async function throttle({ add, work, drained }) {
  const runs = []
  const worker = work(({ data }) => runs.push(data))
  await add('first')
  await drained()
  await add('within the time')
  await worker.close()
  await sleep(3100)
  await add('after the time')
  await sleep(3100)
  await add('while it still waits')
  work(({ data }) => runs.push(data))
  await drained()
  return runs
}

async function debounce({ add, work, drained }) {
  const runs = []
  let lastMs = 0
  work(({ data }) => runs.push([data, Date.now() - lastMs >= 2000]))
  for (const data of [1, 2, 3]) {
    await sleep(200)
    lastMs = Date.now()
    await add(data)
  }
  await drained()
  return runs
}

/** Returns a handler that fails, and for each payload whether its runs were at least `backoffMs` apart. */
function failingHandler(backoffMs, permanent) {
  const starts = { transient: [], permanent: [] }
  function handler({ data }) {
    starts[data].push(Date.now())
    throw data === 'permanent' ? permanent : new Error('no')
  }
  const waits = (times) => times.slice(1).map((time, at) => time - times[at] >= backoffMs)
  return { handler, waits: () => Object.values(starts).map(waits) }
}

/** Returns a handler that takes a while, and the most runs that have overlapped. */
function countingHandler() {
  let [running, most] = [0, 0]
  async function handler() {
    most = Math.max(most, ++running)
    await sleep(500)
    running--
  }
  return { handler, most: () => most }
}

const areEvenSeconds = (times) => times.slice(0, 2).map((time) => time % 2000)

export const CALLS = {
  '`new Queue(name)`, `new Worker(name, handler)`': { ...withOptions(Object, Object, sendOne), both: [{ to: 'ann' }] },
  '`add(name, data, { delay, priority })`': {
    ...withOptions(
      (delay, priority) => ({ delay, priority }),
      (delayMs, priority) => ({ delayMs, priority }),
      delayAndRank,
    ),
    both: ['priority undefined', 'priority 1', 'priority 5', 'delayed true'],
  },
  '`attempts`, `backoff`, `UnrecoverableError`': {
    async bullmq({ library, queue, work }) {
      const { handler, waits } = failingHandler(300, new library.UnrecoverableError('never'))
      work(handler)
      for (const data of ['transient', 'permanent']) await queue.add('job', data, { attempts: 3, backoff: 300 })
      await eventually(async () => (await queue.getFailedCount()) === 2)
      return waits()
    },
    async balsa({ store, drained }) {
      const queue = store.queue('q', { attempts: 3, backoffMs: 300, retryIf: (error) => !(error instanceof RangeError) })
      const { handler, waits } = failingHandler(300, new RangeError('never'))
      queue.work(handler)
      for (const data of ['transient', 'permanent']) await queue.add(data)
      await drained()
      return waits()
    },
    both: [[true, true], []],
  },
  '`deduplication: { id }`': {
    ...withOptions(
      () => ({ deduplication: { id: 'k' } }),
      () => ({ once: 'k', onceMs: 0 }),
      addInEveryState,
    ),
    both: ['first', 'after completion', 'after failure'],
  },
  '`deduplication: { id, ttl }`': {
    ...withOptions(
      () => ({ deduplication: { id: 'k', ttl: 3000 } }),
      () => ({ once: 'k', onceMs: 3000 }),
      throttle,
    ),
    fromBullmq: ['first', 'after the time', 'while it still waits'],
    fromBalsa: ['first', 'after the time'],
  },
  '`deduplication: { id, ttl, extend: true, replace: true }`': {
    ...withOptions(
      () => ({ deduplication: { id: 'k', ttl: 2000, extend: true, replace: true }, delay: 2000 }),
      () => ({ coalesce: 'k', replace: true, delayMs: 2000 }),
      debounce,
    ),
    both: [[3, true]],
  },
  '`jobId`': {
    ...withOptions(
      () => ({ jobId: 'k' }),
      () => ({ once: 'k' }),
      addInEveryState,
    ),
    both: ['first'],
  },
  '`getJob`, `remove`, `getJobs`, `getJobCounts`, `retry`': {
    async bullmq({ queue, work }) {
      const [kept, removed] = [await queue.add('job', 'kept'), await queue.add('job', 'removed')]
      await queue.remove(removed.id)
      const seen = [(await queue.getJob(kept.id)).data, (await queue.getJob(removed.id)) ?? null]
      seen.push((await queue.getJobs(['waiting'])).map(({ data }) => data))
      const worker = work(fail)
      await eventually(async () => (await queue.getJobCounts()).failed === 1)
      await worker.close()
      await kept.retry()
      return [...seen, (await queue.getJobCounts()).waiting]
    },
    async balsa({ store }) {
      const queue = store.queue('q', { attempts: 1 })
      const [kept, removed] = [await queue.add('kept'), await queue.add('removed')]
      await queue.cancel(removed.id)
      const seen = [(await queue.get(kept.id)).data, await queue.get(removed.id), []]
      for await (const { data } of queue.list('waiting')) seen[2].push(data)
      const worker = queue.work(fail)
      await eventually(async () => (await queue.counts()).dead === 1)
      await worker.close()
      await queue.retry(kept.id)
      return [...seen, (await queue.counts()).waiting]
    },
    both: ['kept', null, ['kept'], 1],
  },
  'The events `completed` and `failed`': {
    async bullmq({ queue, work }) {
      const events = []
      work(({ data }) => (data === 'good' ? 7 : fail()))
        .on('completed', ({ data }, result) => events.push(`${data}: ${result}`))
        .on('failed', ({ data, finishedOn }, { message }) => events.push(`${data}: ${message}`, ...(finishedOn ? ['last'] : [])))
      for (const data of ['good', 'bad']) await queue.add('job', data, { attempts: 2 })
      await eventually(() => events.includes('last'))
      return events
    },
    async balsa({ store }) {
      const [queue, events] = [store.queue('q', { attempts: 2 }), []]
      queue.work(({ data }) => (data === 'good' ? 7 : fail()), {
        onComplete: ({ data }, result) => events.push(`${data}: ${result}`),
        onError: ({ message }, _, { data }) => events.push(`${data}: ${message}`),
        onDead: () => events.push('last'),
      })
      await queue.add('good')
      await eventually(() => events.length > 0)
      await queue.add('bad')
      await eventually(() => events.includes('last'))
      return events
    },
    both: ['good: 7', 'bad: no', 'bad: no', 'last'],
  },
  '`upsertJobScheduler`': {
    async bullmq({ queue, work }) {
      const times = []
      for (const _ of [1, 2]) {
        await queue.upsertJobScheduler('tick', { pattern: '*/2 * * * * *' })
        work(({ opts }) => times.push(opts.prevMillis))
      }
      await eventually(() => times.length >= 2)
      return [areEvenSeconds(times), times[1] > times[0]]
    },
    async balsa({ store }) {
      const times = []
      store.cron('tick', '*/2 * * * * *', ({ scheduledAt }) => times.push(scheduledAt.getTime()))
      await eventually(() => times.length >= 2)
      return [areEvenSeconds(times), times[1] > times[0]]
    },
    both: [[0, 0], true],
  },
  '`setGlobalConcurrency`': {
    async bullmq({ queue, work, drained }) {
      const { handler, most } = countingHandler()
      await queue.setGlobalConcurrency(2)
      for (let n = 0; n < 6; n++) await queue.add('job', n)
      for (const _ of [1, 2]) work(handler, { concurrency: 4 })
      return drained().then(most)
    },
    async balsa({ store, drained }) {
      const { handler, most } = countingHandler()
      const queue = store.queue('q', { limit: 2 })
      for (let n = 0; n < 6; n++) await queue.add(n)
      for (const _ of [1, 2]) queue.work(handler, { concurrency: 4 })
      return drained().then(most)
    },
    both: 2,
  },
}
