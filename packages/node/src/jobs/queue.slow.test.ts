import type { Job, JobInfo, Store } from '@balsa/kv'
import type { BalsaError } from '@balsa/raft'
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { type TestStore, testStore } from '../test-store/test-store.js'
import { all, DAY_MS, nextRun, QUIET, START_MS } from './queue.test-support.js'

let store: TestStore
beforeEach(async () => void (store = await testStore({ now: START_MS })))
afterEach(() => store.close())

/** Lists the queue's keys, except those that register live workers. */
const keys = async (within: Pick<Store, 'range'> = store): Promise<string[]> =>
  (await within.range({ prefix: '_jobs/' })).entries.map((entry) => entry.keyText()).filter((key) => !key.includes('/worker/'))

describe('advance', () => {
  it('advance runs jobs when they are due, and waits for their handlers', async () => {
    const queue = store.queue<string>('q')
    const done: string[] = []
    queue.work(async ({ data }) => {
      await new Promise((resolve) => setTimeout(resolve, 5))
      done.push(data)
    })
    await queue.add('at', { at: new Date(START_MS + 2 * DAY_MS) })
    await queue.add('delayed', { delayMs: 5000 })
    await queue.add('now')
    await store.advance()
    expect(done).toEqual(['now'])
    await store.advance(4999)
    expect(done).toEqual(['now'])
    await store.advance(1)
    expect(done).toEqual(['now', 'delayed'])
    await store.advance(2 * DAY_MS)
    expect(done).toEqual(['now', 'delayed', 'at'])
  })

  it('advance runs a delayed job even if each event-loop iteration takes longer than its remaining delay', async () => {
    const queue = store.queue('q')
    const done: unknown[] = []
    queue.work(({ data }) => done.push(data))
    await queue.add(1, { delayMs: 5000 })
    const block = (): void => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2)
      blocking = setImmediate(block)
    }
    let blocking = setImmediate(block)
    onTestFinished(() => clearImmediate(blocking))
    await store.advance(5000)
    expect(done).toEqual([1])
  })

  it('advance runs every tick of a daily schedule over a month', async () => {
    const ticks: string[] = []
    store.cron('report', '30 2 * * *', { timeZone: 'Europe/Berlin' }, (tick) => ticks.push(tick.scheduledAt.toISOString()))
    await store.advance(31 * DAY_MS)
    expect(ticks).toEqual(Array.from({ length: 31 }, (_, day) => `2027-01-${String(day + 1).padStart(2, '0')}T01:30:00.000Z`))
  })
})

describe('a schedule', () => {
  it.each([
    ['latest', [1, 4, 5]],
    ['all', [1, 2, 3, 4, 5]],
  ] as const)('a schedule postpones its ticks while a failed run is retried, then catches up (missed: %s)', async (missed, expected) => {
    const minutes: number[] = []
    store.cron('tick', '* * * * *', { missed, backoffMs: 200_000, ...QUIET }, ({ scheduledAt, attempt }) => {
      if (scheduledAt.getUTCMinutes() === 1 && attempt === 1) throw new Error('not yet')
      minutes.push(scheduledAt.getUTCMinutes())
    })
    await store.advance(5 * 60_000)
    expect(minutes).toEqual(expected)
  })

  it('a schedule leaves no keys a month after it was closed', async () => {
    const schedule = store.cron('tick', '@daily', () => undefined)
    await store.advance(DAY_MS)
    await schedule.close()
    expect(await keys()).toEqual(['_jobs/1/cron:tick/schedule'])
    await store.advance(31 * DAY_MS)
    expect((await store.range({ prefix: '' })).count).toBe(0)
  })
})

describe('a failing job', () => {
  it('a failing job is retried with backoff, becomes a dead letter with its payload, and can be requeued', async () => {
    const queue = store.queue<{ n: number }>('q', { attempts: 3 })
    const [attempts, errors] = [[] as number[], [] as unknown[]]
    let isBroken = true
    queue.work(
      (job) => {
        attempts.push(job.attempt)
        job.data.n += 1
        if (isBroken) throw new Error('no route')
      },
      { onError: (_, id) => errors.push(id) },
    )
    const { id } = await queue.add({ n: 1 })
    await store.advance(2999)
    expect(await queue.get(id)).toMatchObject({
      state: 'waiting',
      failures: 2,
      atMs: START_MS + 3000,
      error: expect.stringContaining('no route'),
    })
    await store.advance(1)
    const dead: JobInfo<unknown>[] = []
    for await (const job of queue.dead()) dead.push(job)
    expect(dead).toMatchObject([{ id, state: 'dead', data: { n: 1 }, failures: 3, error: expect.stringContaining('queue.slow.test.ts') }])
    expect(await queue.counts()).toEqual({ waiting: 0, running: 0, dead: 1, workers: 1, oldestMs: 0 })
    isBroken = false
    expect([await queue.retry(id), await queue.retry(id)]).toEqual([true, false])
    await store.advance()
    expect({ attempts, errors }).toEqual({ attempts: [1, 2, 3, 1], errors: [id, id, id] })
    expect(await keys()).toEqual([])
  })

  it('by default a job runs five times, and each retry waits twice as long as the last', async () => {
    const queue = store.queue('q')
    queue.work(() => Promise.reject(new Error('no route')), QUIET)
    const { id } = await queue.add(1)
    await store.advance()
    for (const [failures, dueMs] of [1000, 3000, 7000, 15_000].entries()) {
      expect(await queue.get(id)).toMatchObject({ state: 'waiting', failures: failures + 1, atMs: START_MS + dueMs })
      await store.advance(1000 * 2 ** failures)
    }
    expect(await queue.get(id)).toMatchObject({ state: 'dead', failures: 5 })
  })

  it('a job times out even if its handler ignores the signal, and cannot commit afterwards', async () => {
    const queue = store.queue('q', { attempts: 1, timeoutMs: 20 })
    const { id } = await queue.add(1)
    const job = await new Promise<Job<unknown>>((started) => queue.work((run) => new Promise(() => started(run)), QUIET))
    await expect
      .poll(() => queue.get(id), { timeout: 20_000 })
      .toMatchObject({ state: 'dead', error: expect.stringContaining('within 20 ms') })
    expect(job.signal.reason).toMatchObject({ code: 'DEADLINE' })
    await expect(job.commit([{ type: 'put', key: 'a', value: '' }])).rejects.toMatchObject({ code: 'FENCED' })
  })

  it.each([undefined, 'text', Object.create(null), { toJSON: () => BigInt(1) }])('a job may throw a non-Error (%#)', async (thrown) => {
    const backoffMs = (): number => Number.NaN
    const queue = store.queue('q', { attempts: 2, backoffMs })
    queue.work(() => Promise.reject(thrown as Error), QUIET)
    const { id } = await queue.add(1)
    await store.advance(1000)
    expect(await queue.get(id)).toMatchObject({ state: 'dead', error: expect.any(String) })
  })

  it('a job becomes a dead letter if another program has overwritten its record', async () => {
    const queue = store.queue('q')
    const { id } = await queue.add(1)
    await store.put(`_jobs/1/q/job/${id}`, 'garbage')
    queue.work(() => undefined, QUIET)
    await store.advance()
    expect(await queue.get(id)).toMatchObject({ state: 'dead' })
  })
})

it('leaves no keys of finished jobs, and lets dead letters and de-duplication keys expire', async () => {
  const queue = store.queue<number>('q', { attempts: 2, keepDeadMs: DAY_MS })
  let runs = 0
  const handler = ({ data, attempt }: Job<number>): void => {
    runs += 1
    if (data === 0 || (data % 10 === 0 && attempt === 1)) throw new Error('failed')
  }
  queue.work(handler, { concurrency: 32, ...QUIET })
  const options = (n: number) => [{}, { group: `g${n % 7}` }, { coalesce: `c${n}` }, { delayMs: 10 }][n % 4] ?? {}
  await Promise.all(Array.from({ length: 400 }, (_, n) => queue.add(n, n === 1 ? { once: 'o' } : options(n))))
  await store.advance(60_000)
  expect(runs).toBe(440)
  expect((await keys()).map((key) => key.split('/')[3])).toEqual(['dead', 'once'])
  await store.advance(DAY_MS)
  expect(await keys()).toEqual([])
})

describe('de-duplication', () => {
  it('the once option drops duplicates within onceMs, even after the job has run', async () => {
    const queue = store.queue('q')
    queue.work(() => undefined)
    const options = { once: 'event', onceMs: 5000 }
    const [first, second] = await Promise.all([queue.add(1, options), queue.add(2, options)])
    await store.advance(4000)
    expect([first?.added, second, await queue.add(3, options)]).toEqual([true, ...[2, 3].map(() => ({ id: first?.id, added: false }))])
    await store.advance(1000)
    expect(await queue.add(4, options)).toMatchObject({ added: true })
  })

  it('the coalesce option drops duplicates until the job starts or is cancelled', async () => {
    const queue = store.queue('q')
    const add = () => queue.add(1, { coalesce: 'ann' })
    await queue.cancel((await add()).id)
    const first = await add()
    expect([first.added, await add()]).toEqual([true, { id: first.id, added: false }])
    await nextRun(queue)
    expect([(await add()).added, (await add()).added]).toEqual([true, false])
  })
})

describe('cancel', () => {
  it.each([{}, { delayMs: DAY_MS }, { group: 'g' }, { group: 'g', delayMs: DAY_MS }])('removes a waiting job with %j', async (options) => {
    const queue = store.queue('q')
    const { id } = await queue.add(1, options)
    expect([await queue.cancel(id), await queue.cancel(id), await queue.get(id), await keys()]).toEqual([true, false, null, []])
  })

  it.each([{}, { group: 'g' }])('cancel aborts a running job that was added with %j, and its commit fails with FENCED', async (options) => {
    const queue = store.queue('q')
    const { id } = await queue.add(1, options)
    const job = await nextRun(queue)
    expect(await queue.get(id)).toMatchObject({ state: 'running' })
    await queue.cancel(id)
    await expect(job.commit([{ type: 'put', key: 'a', value: '' }])).rejects.toMatchObject({ code: 'FENCED' })
    await store.advance()
    expect((job.signal.reason as BalsaError).code).toBe('ABORTED')
    expect(await keys()).toEqual([])
  })

  it('resumes a group as soon as its failing job is cancelled, and skips a cancelled later job', async () => {
    const queue = store.queue<string>('q', { backoffMs: DAY_MS })
    const done: string[] = []
    const [bad, , skipped] = await Promise.all(['bad', 'b', 'skipped', 'd'].map((name) => queue.add(name, { group: 'g' })))
    queue.work(({ data, attempt }) => (data === 'bad' ? Promise.reject(new Error('bad')) : done.push(data + attempt)), QUIET)
    await store.advance()
    await queue.cancel(skipped?.id ?? '')
    await store.advance()
    expect(done).toEqual([])
    await queue.cancel(bad?.id ?? '')
    await store.advance()
    expect([done, await keys()]).toEqual([['b1', 'd1'], []])
  })
})

describe('transactions', () => {
  it('a transaction adds only the jobs of the branch that runs, and keeps their order within a group', async () => {
    const queue = store.queue<number>('q')
    const adding = (...numbers: number[]) => numbers.map((n) => queue.adding(n, { group: 'g' }))
    await store.transaction({ compare: [{ key: 'missing', version: 1 }], success: adding(9), failure: adding(1, 2, 3) })
    const done: number[] = []
    let running = 0
    const handler = async (job: Job<number>): Promise<void> => {
      done.push(job.data * ++running)
      await new Promise((resolve) => setTimeout(resolve, 1))
      running -= 1
      if (job.data >= 3 && job.data < 5) await job.commit(adding(job.data + 1))
    }
    queue.work(handler, { concurrency: 4 })
    await store.advance()
    expect([done, await keys()]).toEqual([[1, 2, 3, 4, 5], []])
  })

  it("a transaction in any namespace adds a job to the right queue, and job.commit uses the queue's namespace", async () => {
    const tenant = store.namespace('tenant/')
    const queue = tenant.queue('q')
    await store.namespace('users/').transaction({ success: [{ type: 'put', key: 'ann', value: '' }, queue.adding(1)] })
    expect([await keys(tenant), await keys()].map(({ length }) => length)).toEqual([2, 0])
    let read: unknown
    queue.work(async (job) => {
      const { results } = await job.commit([
        { type: 'put', key: 'sent', value: '' },
        { type: 'range', key: 'sent' },
        store.queue('other').adding(2),
      ])
      read = results[1]?.type === 'range' && results[1].entries[0]?.keyText()
    })
    await store.advance()
    expect([read, await keys(tenant)]).toEqual(['sent', []])
    expect(await store.get('tenant/sent')).not.toBeNull()
    expect(await store.queue('other').counts()).toMatchObject({ waiting: 1 })
  })

  it('a job fails if its commit is rejected, even if the handler does not await the commit', async () => {
    const queue = store.queue('q', { attempts: 1 })
    queue.work((job) => void job.commit([{ type: 'put', key: 'a', value: { keep: true } }]).catch(() => undefined), QUIET)
    const { id } = await queue.add(1)
    await store.advance()
    expect(await queue.get(id)).toMatchObject({ state: 'dead' })
  })

  it('a queue keeps its transactions within a low maxTxnOperations', async () => {
    const small = await testStore({ maxTxnOperations: 16 })
    let done = 0
    const queue = small.queue('q', { limit: 40 })
    await Promise.all(Array.from({ length: 100 }, (_, n) => queue.add(n, n % 2 === 0 ? {} : { group: `g${n % 5}` })))
    queue.work(() => ++done, { concurrency: 64 })
    await small.advance()
    await small.close()
    expect(done).toBe(100)
  })
})

it('a job runs only once if, during a claim, other workers mark it as due and reach the concurrency limit', async () => {
  const queue = store.queue('q', { limit: 2 })
  const seen: unknown[] = []
  queue.work((job) => seen.push(job.data), { concurrency: 2, onError: (error) => seen.push(error) })
  await store.advance()
  const { id } = await queue.add('job', { delayMs: 1000 })
  const transaction = store.transaction.bind(store)
  // Just before the claim, act as other workers: move the job from the delayed to the due jobs, and reach the concurrency limit.
  store.transaction = async (claim) => {
    store.transaction = transaction
    const puts = [`todo/now/1/${id}`, 'working/a', 'working/b'].map(
      (path) => ({ type: 'put', key: `_jobs/1/q/${path}`, value: '{}' }) as const,
    )
    await transaction({ success: [{ type: 'delete', key: { prefix: '_jobs/1/q/todo/at/' } }, ...puts] })
    return transaction(claim)
  }
  await store.advance(1000)
  expect(seen).toEqual([])
  await store.delete({ prefix: '_jobs/1/q/working/' })
  await store.advance()
  expect(seen).toEqual(['job'])
})

it('claims a job once if the concurrency limit put it back, and a new session has read it again', async () => {
  const queue = store.queue('q', { limit: 2 })
  const seen: unknown[] = []
  queue.work((job) => seen.push(job.data), { concurrency: 2, onError: (error) => seen.push(error) })
  await store.advance()
  await queue.add('job', { delayMs: 1000 })
  const transaction = store.transaction.bind(store)
  // Just before the claim, act as a live worker that reaches the concurrency limit.
  store.transaction = async (claim) => {
    store.transaction = transaction
    const value = '{"worker":"rival"}'
    await transaction({
      success: ['worker/rival', 'working/a', 'working/b'].map((path) => ({ type: 'put', key: `_jobs/1/q/${path}`, value })),
    })
    return transaction(claim)
  }
  await store.advance(1000)
  // Deleting the worker's key starts a new session.
  await store.delete({ from: '_jobs/1/q/worker/', to: '_jobs/1/q/worker/rival' })
  await store.advance(1000)
  expect(seen).toEqual([])
  await store.delete({ prefix: '_jobs/1/q/working/' })
  await store.advance(1000)
  expect(seen).toEqual(['job'])
})

it('claims the next job after another worker has won the first, if the concurrency limit allows both', async () => {
  const queue = store.queue('q', { limit: 2 })
  const seen: unknown[] = []
  queue.work((job) => seen.push(job.data))
  await store.advance()
  const { id } = await queue.add('taken', { delayMs: 1000 })
  await queue.add('next', { delayMs: 2000 })
  const [token] = (await store.range({ prefix: '_jobs/1/q/todo/' })).entries
  const transaction = store.transaction.bind(store)
  store.transaction = async (claim) => {
    store.transaction = transaction
    const stolen = { type: 'put', key: `_jobs/1/q/working/${id}`, value: '{}' } as const
    await transaction({ success: [{ type: 'delete', key: token?.key ?? '' }, stolen] })
    return transaction(claim)
  }
  await store.advance(2000)
  expect(seen).toEqual(['next'])
})

it("a job that is added through namespace('') runs although its group's last job is just finishing", async () => {
  const done: unknown[] = []
  const handler = ({ data }: Job<unknown>): void => {
    if (done.push(data) === 1) void store.namespace('').queue('q').add(2, { group: 'g' })
  }
  store.queue('q').work(handler)
  await store.queue('q').add(1, { group: 'g' })
  await store.advance()
  expect(done).toEqual([1, 2])
})

it('reports the age of the oldest job that could start', async () => {
  const queue = store.queue('q')
  await queue.add(1, { delayMs: 1000 })
  expect(await queue.counts()).toEqual({ waiting: 1, running: 0, dead: 0, workers: 0, oldestMs: 0 })
  await store.advance(5000)
  expect(await queue.counts()).toMatchObject({ oldestMs: 4000 })
})

it('completes add calls that are pending when the store closes, and rejects later ones', async () => {
  const queue = store.queue('q')
  const added = queue.add(1)
  await store.close()
  await expect(added).resolves.toMatchObject({ added: true })
  await expect(queue.add(2)).rejects.toMatchObject({ code: 'STOPPED' })
  expect(() => queue.work(() => undefined)).toThrow('closed')
})

it('refuses bad arguments and writes nothing', async () => {
  const queue = store.queue('q')
  const run = (): void => undefined
  const bad = <T>(value: unknown): T => value as T
  const calls: (() => unknown)[] = [
    ...['', 'a/b', 'a\n', '\ud800', 7].map((name) => () => store.queue(bad(name))),
    ...[
      { attempts: 0 },
      { attemps: 1 },
      { limit: 1.5 },
      { timeoutMs: -1 },
      { backoffMs: '1' },
      { keepDeadMs: -1 },
      { retryIf: true },
      null,
    ].map((options) => () => store.queue('q', bad(options))),
    ...[undefined, Number.NaN, new Map(), BigInt(1), run].map((data) => () => queue.add(data)),
    ...[
      { delay: 1 },
      { delayMs: -1 },
      { delayMs: Infinity },
      { at: new Date('x') },
      { at: '2027' },
      { at: 1, delayMs: 1 },
      { group: '' },
      { group: 1 },
      { once: '\ud800' },
      { onceMs: 1 },
      { priority: 0.5 },
      { priority: 2 ** 22 },
      { replace: true },
      { replace: true, once: 'a', coalesce: 'b' },
      { once: 'a', onceMs: -1 },
    ].flatMap((options) => [() => queue.add(1, bad(options)), () => queue.adding(1, bad(options))]),
    ...[{ concurrency: 0 }, { ttlMs: 10 }, { onError: 1 }, { onComplete: 1 }, { onDead: null }].map(
      (options) => () => queue.work(run, bad(options)),
    ),
    () => queue.work(bad(undefined)),
    ...[{ id: 'a' }, {}, null, { once: undefined }, { once: 'a', coalesce: 'b' }].map((key) => () => queue.cancel(bad(key))),
    () => all(queue.list(bad('done'))),
    ...['', '* * *', '61 * * * *', '0 0 30 2 *', '2027-05-01T00:00:00', 5].map((pattern) => () => store.cron('c', bad(pattern), run)),
    ...[{ timeZone: 'Mars/Olympus' }, { timeZone: '' }, { timezone: 'UTC' }, { missed: 'some' }].map(
      (options) => () => store.cron('c', '* * * * *', bad(options), run),
    ),
    () => store.cron('c', '* * * * *', {}, bad(undefined)),
  ]
  for (const [at, call] of calls.entries())
    await expect(Promise.resolve().then(call), `call ${at}`).rejects.toMatchObject({ code: 'INVALID' })
  expect(() => store.cron('*/5 * * * *', bad(run), bad(undefined))).toThrow('a name and then a pattern')
  await expect(queue.add('é'.repeat(600_000))).rejects.toMatchObject({ code: 'TOO_LARGE' })
  await store.advance(60_000)
  expect((await store.range({ prefix: '' })).count).toBe(0)
})

it('runs jobs with the largest payload, and keeps it in their dead letters', async () => {
  const queue = store.queue<string>('q', { attempts: 1 })
  await Promise.all([1, 2, 3].map(() => queue.add('x'.repeat(1024 * 1024 - 2))))
  queue.work(() => Promise.reject(new Error('y'.repeat(1_000_000))), { concurrency: 3, ...QUIET })
  await store.advance()
  const sizes: number[] = []
  for await (const { data } of queue.dead()) sizes.push(data.length)
  expect(sizes).toEqual([1, 2, 3].map(() => 1024 * 1024 - 2))
})
