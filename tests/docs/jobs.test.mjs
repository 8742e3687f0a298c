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
