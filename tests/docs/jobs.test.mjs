// @ts-check
/** Runs the examples of jobs and schedules. */
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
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
  await evaluate(code, { store, process, send: record, report: record, encode: record })
  await store.queue('video').add('film')
  await store.advance(86_400_000)
  const credits = (await store.get('credits/ann'))?.text()
  await (process.emit('SIGTERM') ? store.stopped : store.close())
  return credits === undefined ? calls : [credits]
}

test('runs the job examples of jobs.md and the README', async () => {
  const [ann, bob, tick] = [{ to: 'ann@example.com' }, { to: 'bob@example.com' }, new Date('1970-01-01T01:30:00Z')]
  assert.deepEqual(await runForADay(codeOf('README.md#schedules-and-background-jobs', 'js')), [bob, ann, tick])
  assert.deepEqual(await runForADay(codeOf('docs/jobs.md', 'js', 0)), [ann, tick])
  assert.deepEqual(await runForADay(codeOf('docs/jobs.md', 'js', 1)), ['film'])
  assert.deepEqual(await runForADay(codeOf('docs/jobs.md#transactions', 'js')), ['+10'])
  assert.deepEqual((await evaluate(codeOf('docs/jobs.md#testing', 'js'))).logged, [[2, 3, 4]])
})

/** Runs a recipe with a new store and queue. @param {import('node:test').TestContext} t @param {string} code @param {object} scope */
async function recipe(t, code, scope) {
  const store = await testStore({ now: 0 })
  t.after(() => store.close())
  const queue = store.queue('q', { attempts: 1 })
  return { store, queue, ...(await evaluate(code, { store, queue, ...scope })) }
}

test('the rate limit of bullmq.md starts 100 jobs a minute', async (t) => {
  let [nowMs, sent] = [0, 0]
  const { store, queue } = await recipe(t, codeOf('docs/bullmq.md#rate-limit', 'js'), { Date: { now: () => nowMs }, send: () => ++sent })
  await Promise.all(Array.from({ length: 110 }, (_, n) => queue.add(n)))
  await store.advance(59_999)
  assert.equal(sent, 100)
  nowMs = 60_000
  await store.advance(1)
  assert.equal(sent, 110)
})

test('the retry of bullmq.md waits as long as the response says, and uses no attempt', async (t) => {
  const statuses = [429, 200]
  const send = () => new Response(null, { status: statuses.shift() ?? 500, headers: { 'retry-after': '7' } })
  const { store, queue } = await recipe(t, codeOf('docs/bullmq.md#retry-after', 'js'), { send })
  await queue.add(1)
  await store.advance(6999)
  assert.deepEqual(statuses, [200])
  await store.advance(1)
  assert.deepEqual([statuses, await queue.counts()], [[], { waiting: 0, running: 0, dead: 0, workers: 1, oldestMs: 0 }])
})

test('the watcher of bullmq.md sees progress and the result', async (t) => {
  const encode = (/** @type {string} */ _, /** @type {(percent: number) => Promise<unknown>} */ report) => report(50).then(() => 'film.mp4')
  const { logged } = await recipe(t, codeOf('docs/bullmq.md#progress-and-results', 'js'), { encode })
  assert.deepEqual(logged, [{ percent: 50 }, { url: 'film.mp4' }])
})
