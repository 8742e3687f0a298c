// @ts-check
/** Checks the results that redis.md states. `npm run compat -- redis` compares each row with Valkey. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'
import { redisRows } from './redis-rows.mjs'

const { testStore } = await evaluate(`export { testStore } from 'balsa'`)

test('every call in redis.md gives the stated result', async (t) => {
  const store = await testStore()
  t.after(() => store.close())
  const sent = /** @type {unknown[]} */ ([])
  const scope = { store, json: store.json(), send: (/** @type {unknown} */ data) => sent.push(data) }
  const valueOf = async (/** @type {string} */ code) => (await evaluate(`export const value = await (${code})`, scope)).value
  /** What each iterable yields first. A subscription gets its message from a later row. */
  const yielded = []

  for (const { call, verb, stated } of redisRows()) {
    if (stated === undefined) await valueOf(call)
    else if (verb === 'Rejects with') await assert.rejects(valueOf(call), { code: stated }, call)
    else if (verb === 'Yields') yielded.push([(await valueOf(call))[Symbol.asyncIterator]().next(), await valueOf(stated)])
    else {
      const [actual, expected] = [await valueOf(call), await valueOf(stated)]
      // The table shows only some fields of an object.
      assert.deepEqual(actual, stated.startsWith('{') ? { ...actual, ...expected } : expected, call)
    }
  }
  for (const [first, expected] of yielded) assert.deepEqual((await first).value, expected)
  await store.advance(1)
  assert.deepEqual(sent, ['ann'])
  await assert.rejects(store.lock('report', { waitMs: 0 }))
})

test('runs the list of redis.md, which leaves no key behind', async (t) => {
  const store = await testStore()
  t.after(() => store.close())
  assert.deepEqual((await evaluate(codeOf('docs/redis.md#a-list-that-is-read', 'js'), { store })).logged, [['hello', 'bye']])
  await store.advance(86_460_000)
  assert.equal((await store.range({ prefix: '' })).count, 0)
})
