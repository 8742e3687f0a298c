// @ts-check
/** Runs the examples of jobs and schedules. */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { test } from 'node:test'
import { codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'

const { testStore } = await evaluate(`export { testStore } from 'balsa'`)

/** Runs an example for one virtual day. Returns the first argument of each call that it made. @param {string} code */
async function runForADay(code) {
  const store = await testStore({ now: 0 })
  /** @type {unknown[]} */
  const calls = []
  const record = (/** @type {unknown} */ first) => calls.push(first)
  const process = new EventEmitter()
  const server = { close: (/** @type {() => void} */ closed) => closed() }
  await evaluate(code, { store, process, server, send: record, report: record, encode: record })
  await store.queue('video').add('film')
  await store.advance(86_400_000)
  const credits = (await store.get('credits/ann'))?.text()
  await (process.emit('SIGTERM') ? store.stopped : store.close())
  return credits === undefined ? calls : [credits]
}

test('runs the job examples of jobs.md', async () => {
  const [ann, tick] = [{ to: 'ann@example.com' }, new Date('1970-01-01T01:30:00Z')]
  assert.deepEqual(await runForADay(codeOf('docs/jobs.md', 'js', 0)), [ann, tick])
  assert.deepEqual(await runForADay(codeOf('docs/jobs.md#shutting-down', 'js')), ['film'])
  assert.deepEqual(await runForADay(codeOf('docs/jobs.md#transactions', 'js')), ['+10'])
  assert.deepEqual((await evaluate(codeOf('docs/jobs.md#testing', 'js'))).logged, [[2, 3, 4]])
})

/** Runs examples beside a worker of the queue `mail`, for three days. @param {import('node:test').TestContext} t @param {string} code */
async function example(t, code, scope = {}) {
  const store = await testStore({ now: Date.parse('2026-12-30T00:00:00Z') })
  t.after(() => store.close())
  const mail = store.queue('mail')
  const { logged } = await evaluate(code, { store, mail, ...scope })
  /** @type {unknown[]} */
  const sent = []
  mail.work((/** @type {{ data: unknown }} */ job) => sent.push(job.data))
  await store.advance(3 * 86_400_000)
  return { store, mail, logged, sent }
}

test('the examples of adding jobs send what jobs.md says', async (t) => {
  const sentBy = async (/** @type {string} */ code) => (await example(t, code)).sent
  assert.deepEqual(await sentBy(codeOf('docs/jobs.md#later-or-first', 'js')), ['password reset', 'newsletter', 'survey', 'happy new year'])
  assert.deepEqual(await sentBy(codeOf('docs/jobs.md#in-order', 'js')), ['paid', 'refunded'])
  assert.deepEqual(await sentBy(codeOf('docs/jobs.md#only-the-latest', 'js')), ['Hi!'])
  const { sent, logged } = await example(t, codeOf('docs/jobs.md#only-once', 'js'))
  assert.deepEqual([sent, logged], [['receipt'], [false]])
})

test('the examples of workers, retries, schedules and operating in jobs.md', async (t) => {
  const encoded = await example(t, codeOf('docs/jobs.md#running-jobs', 'js'), { encode: () => 'film.mp4' })
  assert.deepEqual(encoded.logged, ['film.mov is now film.mp4'])
  /** @type {Date[]} */
  const billed = []
  await example(t, codeOf('docs/jobs.md#schedules', 'js'), { bill: (/** @type {Date} */ at) => billed.push(at) })
  assert.deepEqual(billed, [new Date('2027-01-01T11:00:00Z')])

  const post = () => Promise.reject(new Error('down'))
  const { store, mail, logged } = await example(t, codeOf('docs/jobs.md#retries', 'js'), { post })
  assert.deepEqual(logged, ['down: waiting', 'down: waiting', 'down: dead', 'gave up after 3 runs'])
  await mail.add('reminder', { once: 'reminder/ann', delayMs: 1000 })
  const hooks = store.queue('hooks')
  assert.deepEqual((await evaluate(codeOf('docs/jobs.md#operating', 'js'), { hooks, mail })).logged, ['https://example.com/hook', 3])
  assert.deepEqual([(await hooks.counts()).dead, (await mail.counts()).waiting], [0, 0])
})

test('a postponed job runs again until it is ready', async (t) => {
  let checks = 0
  const { logged } = await example(t, codeOf('docs/jobs.md#postponing-a-job', 'js'), { isReady: () => ++checks === 8 })
  assert.deepEqual(logged, ['ready at attempt 8'])
})

/** Runs a recipe with a new store and queue. @param {import('node:test').TestContext} t @param {string} code @param {object} scope */
async function recipe(t, code, scope) {
  const store = await testStore({ now: 0 })
  t.after(() => store.close())
  const queue = store.queue('q', { attempts: 1 })
  return { store, queue, ...(await evaluate(code, { store, queue, ...scope })) }
}

test('the first example for BullMQ in redis.md sends a mail after a minute', async () => {
  assert.deepEqual(await runForADay(codeOf('docs/redis.md#coming-from-bullmq', 'js', 0)), [{ to: 'ann@example.com' }])
})

test('the rate limit of redis.md starts 100 jobs a minute, in order, and a job that waits can be cancelled', async (t) => {
  const [sent, clock] = [/** @type {number[]} */ ([]), new EventEmitter()]
  let nowMs = 0
  /** @type {(ms: number, value: null, options: { signal: AbortSignal }) => Promise<unknown>} */
  const setTimeout = (ms, _, options) => {
    clock.emit('sleep', ms)
    return once(clock, 'minute', options)
  }
  const scope = { Date: { now: () => nowMs }, require: () => ({ setTimeout }), send: (/** @type {number} */ n) => sent.push(n) }
  const { store, queue } = await recipe(t, codeOf('docs/redis.md#rate-limit', 'js'), scope)
  const numbers = Array.from({ length: 110 }, (_, n) => n)
  const [slept] = await Promise.all([once(clock, 'sleep'), ...numbers.map((n) => queue.add(n, { group: 'g', once: `k${n}` }))])
  assert.deepEqual([slept, sent], [[60_000], numbers.slice(0, 100)])
  assert.equal((await Promise.all([queue.cancel({ once: 'k100' }), once(clock, 'sleep')]))[0], true)
  nowMs = 60_000
  clock.emit('minute')
  await store.advance()
  assert.deepEqual(sent, numbers.toSpliced(100, 1))
})

test('the retry of redis.md waits as long as the response says, and keeps the order of a group', async (t) => {
  const sent = /** @type {string[]} */ ([])
  const send = (/** @type {string} */ name) =>
    new Response(null, { status: sent.push(name) === 1 ? 429 : 200, headers: { 'retry-after': '7' } })
  const { store } = await recipe(t, codeOf('docs/redis.md#retry-after', 'js'), { send })
  for (const name of ['paid', 'refunded']) await store.queue('calls').add(name, { group: 'order' })
  await store.advance(6999)
  assert.deepEqual(sent, ['paid'])
  await store.advance(1)
  assert.deepEqual(sent, ['paid', 'paid', 'refunded'])
})

test('the watcher of redis.md sees progress and the result', async (t) => {
  const encode = (/** @type {string} */ _, /** @type {(percent: number) => Promise<unknown>} */ report) => report(50).then(() => 'film.mp4')
  const { logged } = await recipe(t, codeOf('docs/redis.md#progress-and-results', 'js'), { encode })
  assert.deepEqual(logged, [{ percent: 50 }, { url: 'film.mp4' }])
})
