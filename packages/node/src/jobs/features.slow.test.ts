/** Tests keys, priorities, listeners, listings and conditional commits. */
import type { Job, Queue } from '@balsa/kv'
import type { BalsaError } from '@balsa/raft'
import { afterEach, beforeEach, describe, expect, expectTypeOf, it, vi } from 'vitest'
import { type TestStore, testStore } from '../test-store/test-store.js'
import { Deployment } from './instances.test-support.js'
import { all, DAY_MS, nextRun, QUIET, START_MS } from './queue.test-support.js'

let store: TestStore
beforeEach(async () => void (store = await testStore({ now: START_MS })))
afterEach(() => store.close())

const keys = async (): Promise<string[]> =>
  (await store.range({ prefix: '_jobs/' })).entries.map((entry) => entry.keyText()).filter((key) => !key.includes('/worker/'))

/** Starts a worker on the queue `q`, and returns the payloads that it runs. */
function record(): unknown[] {
  const done: unknown[] = []
  store.queue('q').work(({ data }) => done.push(data))
  return done
}

describe('keys', () => {
  it('jobs with one coalesce key run singly and in order, also across a retry', async () => {
    const queue = store.queue<string>('q')
    const runs: unknown[] = []
    const handler = async ({ data, attempt, group }: Job<string>): Promise<void> => {
      if (runs.push([data, attempt, group]) > 1) return
      await queue.add('v2', { coalesce: 'doc' })
      throw new Error('not yet')
    }
    queue.work(handler, { concurrency: 4, ...QUIET })
    await queue.add('v1', { coalesce: 'doc' })
    await store.advance(1000)
    expect(runs).toEqual([
      ['v1', 1, null],
      ['v1', 2, null],
      ['v2', 1, null],
    ])
    expect(await keys()).toEqual([])
  })

  it('cancel frees the once key of a waiting job, but not of a completed one', async () => {
    const queue = store.queue('q')
    const done = record()
    await queue.cancel((await queue.add('old', { once: 'm7', delayMs: DAY_MS })).id)
    const { id } = await queue.add('new', { once: 'm7' })
    await store.advance()
    expect([done, await queue.cancel(id), await queue.cancel({ once: 'm7' })]).toEqual([['new'], false, false])
    expect(await queue.add('again', { once: 'm7' })).toEqual({ id, added: false })
  })

  it('cancel leaves a once key that a later job has taken', async () => {
    const queue = store.queue('q', { attempts: 1 })
    const worker = queue.work(() => Promise.reject(new Error('no')), QUIET)
    const first = await queue.add(1, { once: 'k', onceMs: 1000 })
    await store.advance(1000)
    await worker.close()
    const { id } = await queue.add(2, { once: 'k' })
    expect(await queue.cancel(first.id)).toBe(true)
    expect(await queue.add(3, { once: 'k' })).toEqual({ id, added: false })
  })

  describe.each([{ once: 'a/b' }, { coalesce: 'a/b' }])('with %j', (key) => {
    it.each([{}, { group: 'g' }])('a job from a transaction is found and cancelled while waiting or running, with %j', async (options) => {
      const queue = store.queue('q')
      await store.transaction({ success: [queue.adding(1, { ...key, ...options })] })
      await store.advance(7 * DAY_MS)
      expect([await queue.get({ once: 'a' }), await queue.get({ coalesce: 'a' })]).toEqual([null, null])
      expect(await queue.get(key)).toMatchObject({ state: 'waiting', data: 1 })
      const job = await nextRun(queue)
      expect(await queue.get(key)).toMatchObject({ state: 'running', id: job.id })
      await queue.add(2, { ...key, ...options })
      expect(await queue.get(key)).toMatchObject({ data: 'once' in key ? 1 : 2 })
      expect(await queue.cancel(key)).toBe(true)
      await store.advance()
      expect([job.signal.aborted, await queue.get(key), await keys()]).toEqual([true, null, []])
    })

    it('a dead letter keeps its key, also through a retry, until it expires', async () => {
      const queue = store.queue('q', { attempts: 1, keepDeadMs: 14 * DAY_MS })
      queue.work(() => Promise.reject(new Error('no')), QUIET)
      const { id } = await queue.add(1, key)
      await store.advance(10 * DAY_MS)
      await queue.retry(id)
      await store.advance(10 * DAY_MS)
      expect(await queue.get(key)).toMatchObject({ id, state: 'dead' })
      await store.advance(10 * DAY_MS)
      expect(await keys()).toEqual([])
    })

    it.each([1000, 9 * DAY_MS])('replace gives a job the payload of the last call, and a delay of %i ms', async (delayMs) => {
      const queue = store.queue('q')
      const done = record()
      await queue.add('first', { ...key, delayMs: 7 * DAY_MS, replace: true })
      await store.advance(2 * DAY_MS)
      const added = await Promise.all([1, 2, 3].map((n) => queue.add(n, { ...key, delayMs, replace: true })))
      await store.advance(delayMs - 1)
      expect([done, added.map((job) => job.added)]).toEqual([[], [true, true, true]])
      await store.advance(1)
      expect(done).toEqual([3])
      await store.advance(10 * DAY_MS)
      expect([done, await keys()]).toEqual([[3], []])
    })

    it.each(['get', 'cancel'] as const)('%s finds a job that another instance replaces during the call', async (call) => {
      const deployment = new Deployment()
      const [own, other] = [deployment.start().store, deployment.start().store]
      const queue = own.queue('q')
      await deployment.done(queue.add(1, key))
      const transaction = own.transaction.bind(own)
      const replace = () => other.queue('q').add(2, { ...key, replace: true })
      // The first two transactions look up the job's id.
      vi.spyOn(own, 'transaction')
        .mockImplementationOnce(transaction)
        .mockImplementationOnce(transaction)
        .mockImplementationOnce((...args) => replace().then(() => transaction(...args)))
      if (call === 'get') expect(await deployment.done(queue.get(key))).toMatchObject({ data: 2 })
      else expect([await deployment.done(queue.cancel(key)), await deployment.done(queue.get(key))]).toEqual([true, null])
    })

    it('replace aborts a running job only under a once key', async () => {
      const queue = store.queue('q')
      await queue.add(1, key)
      const job = await nextRun(queue)
      await queue.add(2, { ...key, replace: true, delayMs: DAY_MS })
      await expect.poll(() => job.signal.aborted).toBe('once' in key)
      expect((await queue.get(job.id)) === null).toBe('once' in key)
      await queue.cancel(key)
    })
  })
})

describe('a once key', () => {
  describe.each([{}, { group: 'g' }, { coalesce: 'c' }])('with %j', (options) => {
    const adders = {
      add: (data: unknown, given: object) => store.queue('q').add(data, { ...options, ...given }),
      'add with a deadline': (data: unknown, given: object) => store.queue('q').add(data, { ...options, ...given, deadlineMs: 5000 }),
      adding: (data: unknown, given: object) => store.transaction({ success: [store.queue('q').adding(data, { ...options, ...given })] }),
    }
    it.each(Object.entries(adders))('%s sends a reminder once that is added every second day of its week', async (_, add) => {
      const done = record()
      for (let day = 0; day < 7; day += 2) {
        await add(day, { once: 'reminder', at: START_MS + 7 * DAY_MS })
        await store.advance(2 * DAY_MS)
      }
      expect([done, await keys()]).toEqual([[0], []])
    })

    it.each(Object.entries(adders))('%s with onceMs: 0 is dropped until the job completes or dies', async (_, add) => {
      const key = { once: 'k', onceMs: 0 }
      const runs: unknown[] = []
      await add('completes', key)
      await store.advance(2 * DAY_MS)
      await add('while waiting', key)
      store.queue('q', { attempts: 2, keepDeadMs: DAY_MS }).work(async ({ data }) => {
        runs.push(data)
        await add('while running', key)
        if (data === 'dies') throw new Error('no')
      }, QUIET)
      await store.advance()
      await add('dies', key)
      await store.advance()
      await add('between attempts', key)
      await store.advance(1000)
      await add('last', key)
      await store.advance(14 * DAY_MS)
      expect([runs, await keys()]).toEqual([['completes', 'dies', 'dies', 'last'], []])
    })
  })

  it('admits one of many concurrent additions, also in different groups', async () => {
    const add = (n: number) => store.queue('q').add(n, { once: `k${n % 4}`, onceMs: 0, group: `g${n % 3}` })
    const results = await Promise.all(Array.from({ length: 40 }, (_, n) => add(n)))
    expect([results.filter(({ added }) => added).length, new Set(results.map(({ id }) => id)).size]).toEqual([4, 4])
  })

  it('is taken again by a dead letter that is retried, unless a later job has it', async () => {
    const queue = store.queue('q', { attempts: 1 })
    const key = { once: 'k', onceMs: 0 }
    const worker = queue.work(() => Promise.reject(new Error('no')), QUIET)
    const ids: string[] = []
    for (const n of [1, 2]) await queue.add(n, key).then(({ id }) => store.advance().then(() => ids.push(id)))
    await worker.close()
    for (const id of ids) await queue.retry(id)
    expect(await queue.add(3, key)).toEqual({ id: ids[0], added: false })
  })

  it.each([0, 1000, DAY_MS])('passes to the job that a commit adds, with onceMs: %i', async (onceMs) => {
    const queue = store.namespace('app/').queue<number>('q')
    const next = { once: 'poll', onceMs, delayMs: 60_000 }
    const runs: unknown[] = []
    queue.work(async (job) => {
      const failing = job.commit([queue.adding(-1, next)], { compare: [{ key: 'absent', version: 1 }] })
      await expect(failing).rejects.toMatchObject({ code: 'COMPARE_FAILED' })
      runs.push([job.data, (await queue.add(-1, next)).added])
      await job.commit([queue.adding(job.data + 1, next)])
    })
    await queue.add(1, next)
    await store.advance(180_000)
    expect(runs).toEqual([1, 2, 3].map((n) => [n, false]))
  })

  it("does not pass to a commit's job if another job has it", async () => {
    const queue = store.queue<string>('q')
    const runs: string[] = []
    await queue.add('other', { once: 'b' })
    await queue.add('first', { once: 'a' })
    queue.work((job) => runs.push(job.data) && job.commit(job.data === 'first' ? [queue.adding('duplicate', { once: 'b' })] : []))
    await store.advance(1000)
    expect(runs).toEqual(['other', 'first'])
  })

  it('is freed by add if an earlier release has ended a job that also had a coalesce key', async () => {
    const queue = store.queue('q')
    const keyed = { once: 'k', onceMs: 0, coalesce: 'c' }
    const { id } = await queue.add(1, keyed)
    for (const path of [`job/${id}`, 'pending/c']) await store.delete(`_jobs/1/q/${path}`)
    expect([(await queue.add(2, keyed)).added, (await queue.add(3, keyed)).added]).toEqual([true, false])
    await store.advance(30 * DAY_MS)
    expect((await keys()).filter((key) => key.includes('\0'))).toEqual([])
  })
})

it('keeps a dead letter by default', async () => {
  const queue = store.queue('q', { attempts: 1 })
  queue.work(() => Promise.reject(new Error('no')), QUIET)
  const { id } = await queue.add(1)
  await store.advance(400 * DAY_MS)
  expect(await queue.get(id)).toMatchObject({ state: 'dead', data: 1 })
})

describe('replace with a coalesce key', () => {
  const FIX = { coalesce: 'doc', replace: true }
  function failAllBut(good: string, options: object): [Queue<string>, string[]] {
    const queue = store.queue<string>('q', options)
    const runs: string[] = []
    queue.work(({ data }) => (runs.push(data) && data === good ? null : Promise.reject(new Error('no'))), QUIET)
    return [queue, runs]
  }

  it.each([{}, { group: 'g' }])('cancels a job that waits for its retry, and the one behind it, with %j', async (options) => {
    const [queue, runs] = failAllBut('v3', { backoffMs: 3_600_000 })
    await queue.add('v1', { coalesce: 'doc', ...options })
    await store.advance()
    await queue.add('v2', { coalesce: 'doc', ...options })
    await queue.add('v3', { ...FIX, ...options })
    await store.advance()
    expect([runs, await keys()]).toEqual([['v1', 'v3'], []])
  })

  it('removes dead letters, also more than fit into its transaction', async () => {
    const [queue] = failAllBut('fixed', { attempts: 1 })
    for (let n = 0; n < 12; n++) await queue.add(`v${n}`, { coalesce: 'doc' }).then(() => store.advance())
    await queue.add('fixed', FIX)
    await store.advance()
    expect(await keys()).toEqual([])
  })
})

it('backoffMs gets the error, and the job keeps its id, key and place meanwhile', async () => {
  const queue = store.queue<string>('q', { backoffMs: (_, error) => (error as { retryMs: number }).retryMs })
  const runs: unknown[] = []
  queue.work(
    ({ id, data }) => (runs.push([data, id]) > 1 ? null : Promise.reject(Object.assign(new Error('429'), { retryMs: 7000 }))),
    QUIET,
  )
  const [paid, refunded] = await Promise.all(['paid', 'refunded'].map((name) => queue.add(name, { group: 'order', once: name })))
  await store.advance(6999)
  expect([runs.length, (await queue.get({ once: 'paid' }))?.atMs]).toEqual([1, START_MS + 7000])
  await store.advance(1)
  expect(runs).toEqual([
    ['paid', paid?.id],
    ['paid', paid?.id],
    ['refunded', refunded?.id],
  ])
})

describe('a group', () => {
  it('a cancelled delayed job leaves no token that holds its group back', async () => {
    const queue = store.queue('q')
    const done = record()
    await store.transaction({ success: [queue.adding(1, { group: 'g' }), queue.adding(2, { group: 'g', delayMs: DAY_MS })] })
    await store.advance()
    for await (const { id } of queue.list('waiting')) await queue.cancel(id)
    await queue.add(3, { group: 'g' })
    await store.advance()
    expect([done, await keys()]).toEqual([[1, 3], []])
  })

  it('a job that is cancelled just before its failure is recorded does not hold its group back', async () => {
    const queue = store.queue('q', { backoffMs: DAY_MS })
    const [first] = await Promise.all([1, 2].map((n) => queue.add(n, { group: 'g' })))
    const runs: unknown[] = []
    queue.work(async ({ data }) => {
      if (runs.push(data) > 1) return
      // This is `cancel` before it has notified the worker.
      await store.delete(`_jobs/1/q/job/${first?.id}`)
      throw new Error('failed')
    }, QUIET)
    await store.advance()
    expect(runs).toEqual([1, 2])
  })

  it('a long group gives its slot to other jobs, and honours delays and cancellations', async () => {
    const queue = store.queue<number>('q')
    const added = await Promise.all([0, 1, 2, 3, 4, 5, 6].map((n) => queue.add(n, { group: 'g', delayMs: n === 6 ? 1000 : 0 })))
    const done: number[] = []
    queue.work(async ({ data }) => {
      done.push(data)
      if (data === 0) await queue.cancel(added[1]?.id ?? '')
      if (data === 2) await queue.add(99, { priority: -1 }).then(() => queue.counts())
    })
    await store.advance()
    expect(done).toEqual([0, 2, 99, 3, 4, 5])
  })
})

describe('priorities', () => {
  it('a lower number starts first, also behind a long backlog and after a delay or failure', async () => {
    const queue = store.queue<string>('q', { backoffMs: 0 })
    await queue.add('last', { priority: 2 ** 21 })
    await queue.add('late', { priority: 9 })
    await Promise.all(Array.from({ length: 300 }, () => queue.add('plain')))
    await queue.add('delayed', { priority: -1, delayMs: 10 })
    await queue.add('grouped', { priority: -10, group: 'g' })
    await queue.add('replaced', { priority: 5, coalesce: 'c' })
    await queue.add('raised', { priority: -5, coalesce: 'c', replace: true })
    await queue.add('failing', { priority: -(2 ** 21) })
    await store.advance(10)
    const runs: string[] = []
    queue.work(({ data }) => (runs.push(data) === 1 ? Promise.reject(new Error('once')) : null), QUIET)
    await store.advance()
    expect([...new Set(runs)]).toEqual(['failing', 'grouped', 'raised', 'delayed', 'plain', 'late', 'last'])
    expect(runs.lastIndexOf('failing')).toBeLessThan(4)
    expect(await keys()).toEqual([])
  })

  describe.each(['returns', 'commits', 'dies'])('after a job that %s', (ending) => {
    /** Runs the job `first` of a group ahead of 20 plain jobs, and returns the place in which the job `next` starts. */
    async function placeOfNext(setUp: (queue: Queue<string>) => unknown, during: Record<string, (queue: Queue<string>) => unknown> = {}) {
      const queue = store.queue<string>('q', { attempts: 1, keepDeadMs: DAY_MS })
      const runs: string[] = []
      await setUp(queue)
      await store.advance(1)
      await Promise.all(Array.from({ length: 20 }, (_, n) => queue.add(`plain ${n}`)))
      queue.work(async (job) => {
        await during[runs.push(job.data)]?.(queue)
        await queue.counts()
        if (ending === 'dies' && job.data === 'first') throw new Error('no')
        if (ending === 'commits') await job.commit([])
      }, QUIET)
      await store.advance(14 * DAY_MS)
      expect([runs[0], await keys()]).toEqual(['first', []])
      return runs.indexOf('next')
    }
    const add = (queue: Queue<string>, name: string, priority: number) => queue.add(name, { group: 'g', priority })
    const first = (queue: Queue<string>) => add(queue, 'first', 0)

    it('a job that finds its group empty has its own priority', async () => {
      expect(await placeOfNext(first, { 10: (queue) => add(queue, 'next', -10) })).toBe(10)
    })

    it('the next job of the group has its own priority', async () => {
      expect(await placeOfNext((queue) => first(queue).then(() => add(queue, 'next', -10)))).toBeLessThanOrEqual(2)
    })

    it('so has one that was added during the run', async () => {
      expect(await placeOfNext(first, { 1: (queue) => add(queue, 'next', -10) })).toBeLessThanOrEqual(2)
    })

    it('so has one whose predecessor was cancelled during the run', async () => {
      const setUp = (queue: Queue<string>) =>
        Promise.all([first(queue), queue.add('cancelled', { group: 'g', priority: 5, once: 'k' }), add(queue, 'next', -10)])
      expect(await placeOfNext(setUp, { 1: (queue) => queue.cancel({ once: 'k' }) })).toBeLessThanOrEqual(2)
    })

    it('a job does not inherit an urgent priority', async () => {
      expect(await placeOfNext((queue) => add(queue, 'first', -10), { 1: (queue) => add(queue, 'next', 10) })).toBe(21)
    })
  })

  it.each(['cancel', 'replace'])('the first job of a waiting group has its own priority after %s', async (call) => {
    const queue = store.queue('q')
    await queue.add('plain')
    await queue.add('gone', { group: 'g', priority: 5, once: 'k' })
    await queue.add('urgent', { group: 'g', priority: -5 })
    await (call === 'cancel' ? queue.cancel({ once: 'k' }) : queue.add('late', { group: 'g', priority: 9, once: 'k', replace: true }))
    const done = record()
    await store.advance()
    expect(done.slice(0, 2)).toEqual(['urgent', 'plain'])
  })

  it('oldestMs covers all priorities, and cancel finds their tokens', async () => {
    const queue = store.queue('q')
    const ids: string[] = []
    for (const priority of [7, 1, 0, -1, -7]) {
      ids.push((await queue.add(1, { priority })).id)
      await store.advance(1000)
    }
    for (const [at, id] of ids.entries()) {
      expect((await queue.counts()).oldestMs).toBe(5000 - 1000 * at)
      await queue.cancel(id)
    }
    expect(await keys()).toEqual([])
  })
})

it('lists each waiting job once, with all jobs of a group in their order', async () => {
  const queue = store.queue<number>('q')
  const numbers = Array.from({ length: 150 }, (_, n) => n)
  await Promise.all(numbers.map((n) => queue.add(n, { group: 'g' })))
  const { id } = await nextRun(queue)
  await queue.add(152, { delayMs: 1000 })
  await store.transaction({ success: [150, 151].map((n) => queue.adding(n, { group: 'h' })) })
  const waiting = await all(queue.list('waiting'))
  expect(waiting.map(({ data, state }) => [data, state])).toEqual([...numbers.slice(1), 150, 151, 152].map((n) => [n, 'waiting']))
  expect(await all(queue.list('running'))).toMatchObject([{ id, state: 'running' }])
})

it('tells completions, retries and dead letters apart, and retries only the errors that retryIf accepts', async () => {
  const queue = store.queue<string>('q', { attempts: 2, retryIf: (error) => !(error instanceof RangeError) })
  const events: string[] = []
  const handler = async (job: Job<string>): Promise<number> => {
    if (job.data === 'commits') await job.commit([])
    if (job.data === 'cancelled') await queue.cancel(job.id)
    if (job.data === 'fails') throw new Error('again')
    if (job.data === 'invalid') throw new RangeError('never')
    return 7
  }
  queue.work(handler, {
    onComplete: async ({ id, data }, result) => events.push(`${data}: ${String(result)}, stored ${(await queue.get(id)) !== null}`),
    onError: (_, __, job) => events.push(`${job?.data}: ${job?.state} after ${job?.failures}`),
    onDead: async ({ id, data }, error) => events.push(`${data}: ${String(error)}, stored ${(await queue.get(id))?.state}`),
  })
  for (const name of ['returns', 'commits', 'cancelled', 'fails', 'invalid']) {
    await queue.add(name)
    await store.advance(1000)
  }
  expect(events).toEqual([
    'returns: 7, stored false',
    'commits: 7, stored false',
    'fails: waiting after 1',
    'fails: dead after 2',
    'fails: Error: again, stored dead',
    'invalid: dead after 1',
    'invalid: RangeError: never, stored dead',
  ])
})

it('a dead letter keeps the codes and causes of its error, even of a long or circular one', async () => {
  const queue = store.queue('q', { attempts: 1 })
  const refused = Object.assign(new Error('port 443'), { code: 'ECONNREFUSED' })
  const error = new TypeError(`fetch failed ${'x'.repeat(5000)}`, { cause: new AggregateError([refused, 'text']) })
  refused.cause = error
  queue.work(() => Promise.reject(error), QUIET)
  const { id } = await queue.add(1)
  await store.advance()
  expect((await queue.get(id))?.error).toMatch(
    /^TypeError: fetch.*Caused by: AggregateError.*port 443.*code: ECONNREFUSED\nCaused by: text$/s,
  )
})

it('a dead letter keeps the code of a cause that cannot be printed, and omits a null cause', async () => {
  const queue = store.queue('q', { attempts: 1 })
  const cause = { code: 'EPIPE', cause: null, socket: {} }
  cause.socket = cause
  queue.work(() => Promise.reject(new Error('failed', { cause })), QUIET)
  const { id } = await queue.add(1)
  await store.advance()
  expect((await queue.get(id))?.error).toMatch(/^Error: failed.*cannot be printed\s+code: EPIPE$/s)
})

describe('conditions on commit', () => {
  it.each(['commits again', 'throws'])('no update is lost if a handler %s after a failed condition', async (reaction) => {
    const bank = store.namespace('bank/')
    const queue = bank.queue('q', { attempts: Infinity, backoffMs: 0 })
    const codes = new Set<string>()
    const handler = async (job: Job<unknown>): Promise<unknown> => {
      const entry = await bank.get('balance')
      const value = String(Number(entry?.text() ?? 0) + 1)
      return job
        .commit([{ type: 'put', key: 'balance', value }], { compare: [{ key: 'balance', modRevision: entry?.modRevision ?? 0 }] })
        .catch((error: BalsaError) => {
          codes.add(error.code)
          return reaction === 'throws' ? Promise.reject(error) : handler(job)
        })
    }
    await Promise.all(Array.from({ length: 30 }, (_, n) => queue.add(n)))
    queue.work(handler, { concurrency: 8, ...QUIET })
    await store.advance()
    expect([(await bank.get('balance'))?.text(), [...codes]]).toEqual(['30', ['COMPARE_FAILED']])
  })

  it('a cancelled job gets FENCED whatever its conditions say', async () => {
    const queue = store.queue('q')
    const { id } = await queue.add(1)
    const job = await nextRun(queue)
    await expect(job.commit([], { if: [] } as object)).rejects.toMatchObject({ code: 'INVALID' })
    await store.delete(`_jobs/1/q/job/${id}`)
    await expect(job.commit([], { compare: [{ key: 'a', version: 1 }] })).rejects.toMatchObject({ code: 'FENCED' })
  })
})

describe('close', () => {
  /** Closes a worker and its store while a job of 300 ms runs. Returns what the listener has stored, and how long that took. */
  async function closeBusy(name: 'onComplete' | 'onDead' | 'onError', listenerMs: number, graceMs: number | null) {
    const site = new Deployment(undefined, 1)
    const instance = site.start()
    const queue = instance.store.queue('q', { attempts: 1 })
    let isRunning = false
    const handler = async (): Promise<void> => {
      isRunning = true
      await instance.sleep(300)
      if (name !== 'onComplete') throw new Error('no')
    }
    const worker = queue.work(handler, { [name]: () => instance.sleep(listenerMs).then(() => instance.store.put('sent/1', name)) })
    await site.done(queue.add(1))
    await site.until(() => isRunning)
    const startMs = site.wallMs
    if (graceMs !== null) await site.done(worker.close({ graceMs }))
    await site.done(instance.store.close())
    return { tookMs: site.wallMs - startMs, sent: await site.read('sent/') }
  }

  it.each(['onComplete', 'onDead', 'onError'] as const)('waits for %s', async (name) => {
    for (const [listenerMs, graceMs] of [
      [1500, 10_000],
      [1500, Infinity],
      [400, null],
    ] as const) {
      const { tookMs, sent } = await closeBusy(name, listenerMs, graceMs)
      expect(sent).toEqual({ 1: name })
      expect(tookMs).toBeLessThan(listenerMs + 500)
    }
  })

  it('waits for a listener no longer than its grace period', async () => {
    const { tookMs, sent } = await closeBusy('onComplete', 60_000, 2000)
    expect([Math.floor(tookMs / 1000), sent]).toEqual([2, {}])
  })

  it('does not wait for the listener that calls it', async () => {
    const site = new Deployment(undefined, 1)
    const queue = site.start().store.queue('q')
    const worker = queue.work(() => undefined, { onComplete: (): Promise<void> => worker.close() })
    await site.done(queue.add(1))
    const startMs = site.wallMs
    await site.done(worker.stopped)
    expect(site.wallMs - startMs).toBeLessThan(1000)
  })
})

it("closing one worker removes its keys, and keeps the others' lease", async () => {
  const done = record()
  const other = store.queue('other').work(() => undefined)
  await store.advance()
  await other.close()
  expect((await store.range({ prefix: '_jobs/1/other/' })).count).toBe(0)
  await store.queue('q').add(1)
  await store.advance()
  expect(done).toEqual([1])
})

it('an add that waits for its turn can be aborted, and a closing store sends the others', async () => {
  const queue = store.queue('q')
  const added = Array.from({ length: 100 }, (_, n) => queue.add(n, { deadlineMs: 60_000 }))
  await expect(queue.add(1, { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' })
  await store.close()
  expect(await Promise.all(added)).toHaveLength(100)
})

it('types a payload as JSON returns it', async () => {
  const queue = store.queue<{ at: Date }>('q')
  const { id } = await queue.add({ at: new Date(0) })
  const at = (await queue.get(id))?.data.at
  expectTypeOf(at).toEqualTypeOf<string | undefined>()
  expect(at).toBe('1970-01-01T00:00:00.000Z')
  queue.work((job) => expectTypeOf(job.data.at).toEqualTypeOf<string>())
  expectTypeOf(queue).toExtend<Queue<{ at: Date }>>()
})
