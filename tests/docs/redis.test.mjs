// @ts-check
/** Runs each row of the table of Redis commands, and compares its result. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from '../../scripts/processes.mjs'
import { evaluate } from './evaluate.mjs'

const { keyText, testStore } = await evaluate(`export { keyText, testStore } from 'balsa'`)

test('every call in redis.md gives the stated result', async (t) => {
  const store = await testStore()
  t.after(() => store.close())
  const sent = /** @type {unknown[]} */ ([])
  const scope = { store, json: store.json(), send: (/** @type {unknown} */ data) => sent.push(data) }
  const valueOf = async (/** @type {string} */ code) => (await evaluate(`export const value = await (${code})`, scope)).value
  const rows = readFileSync(join(root, 'docs/redis.md'), 'utf8').match(/^\|.*/gm) ?? []

  for (const row of rows.slice(2)) {
    const [, call = '', verb, stated] = /^\|.+?\| `(.+?)` \| (?:(Rejects with |Yields )?`(.+)` )?\|$/.exec(row) ?? assert.fail(row)
    if (stated === undefined) await valueOf(call)
    else if (verb === 'Rejects with ') await assert.rejects(valueOf(call), { code: stated }, row)
    else if (verb === 'Yields ') assert.equal(keyText((await (await valueOf(call))[Symbol.asyncIterator]().next()).value), stated, row)
    else {
      const [actual, expected] = [await valueOf(call), await valueOf(stated)]
      // The table shows only some fields of an object.
      assert.deepEqual(actual, stated.startsWith('{') ? { ...actual, ...expected } : expected, row)
    }
  }
  await store.advance(1)
  assert.deepEqual(sent, ['ann'])
  await assert.rejects(store.lock('report', { waitMs: 0 }))
})
