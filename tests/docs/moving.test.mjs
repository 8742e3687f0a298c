// @ts-check
/** The scripts of moving.md among records that they cannot move, with fakes of Redis and BullMQ. `npm run compat -- redis` uses Valkey. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'

const { testStore } = await evaluate(`export { testStore } from 'balsa'`)
const HOUR_MS = 3_600_000
const LARGE = JSON.stringify({ text: 'x'.repeat(2_000_000) })

/** @param {Map<string, string | Set<string>>} keys @param {Map<string, string>} jobs the data of the delayed jobs, by id */
function fakesOf(keys, jobs) {
  const redis = {
    connect: async () => redis,
    close: async () => {},
    scanIterator: (/** @type {{ MATCH: string }} */ { MATCH }) => [[...keys.keys()].filter((key) => key.startsWith(MATCH.slice(0, -1)))],
    pTTL: async () => HOUR_MS,
    async get(/** @type {string} */ key) {
      if (keys.get(key) instanceof Set) throw new Error('WRONGTYPE')
      return keys.get(key) ?? null
    },
    mGet: async (/** @type {string[]} */ names) => names.map((name) => keys.get(name) ?? null),
    set: async (/** @type {string} */ key, /** @type {string} */ text) => keys.set(key, text),
    zRangeWithScores: async () => [...jobs.keys()].map((value) => ({ value, score: (Date.now() + HOUR_MS) * 4096 })),
  }
  class Queue {
    toKey = String
    close = async () => {}
    getJobCountByTypes = async () => jobs.size
    getJob = async (/** @type {string} */ id) => ({ id, name: 'mail', data: JSON.parse(jobs.get(id) ?? ''), remove: () => jobs.delete(id) })
  }
  return { redis: { createClient: () => redis }, bullmq: { Queue } }
}

/** @param {string} code @param {string} STORES @param {any} store @param {ReturnType<typeof fakesOf>} fakes */
async function runScript(code, STORES, store, fakes) {
  const process = { env: { STORES, MEMBERS: '{}' }, exitCode: 0 }
  const skipped = /** @type {string[]} */ ([])
  const console = { log() {}, error: (/** @type {string} */ line) => skipped.push(line.slice('skipped '.length, line.indexOf(': '))) }
  // The test still reads the store after the script has ended.
  const kept = { namespace: store.namespace.bind(store), queue: store.queue.bind(store), json: store.json.bind(store), close() {} }
  const modules = /** @type {Record<string, unknown>} */ ({ ...fakes, balsa: { connect: () => kept } })
  const scope = { process, console, require: (/** @type {string} */ name) => modules[name] }
  modules['./connections.mjs'] = await evaluate(codeOf('docs/moving.md#the-scripts', 'js'), scope)
  await evaluate(code, scope)
  return { exitCode: process.exitCode, skipped }
}

const copy = codeOf('docs/moving.md#copying-sessions', 'js')
const collect = codeOf('docs/moving.md#collecting-jobs-and-counters', 'js')

test('copy.mjs skips and names what is no session in Redis, and copies the rest', async (t) => {
  const store = await testStore()
  t.after(() => store.close())
  const keys = new Map(Object.entries({ 'sess:set': new Set(['a']), 'sess:broken': '{', 'sess:large': LARGE, 'sess:good': '{"user":7}' }))
  const result = await runScript(copy, 'redis,balsa', store, fakesOf(keys, new Map()))
  assert.deepEqual(result, { exitCode: 1, skipped: ['sess:set', 'sess:broken', 'sess:large'] })
  assert.deepEqual(await store.json().get('sessions/good'), { user: 7 })

  for (const key of result.skipped) keys.delete(key)
  assert.deepEqual(await runScript(copy, 'redis,balsa', store, fakesOf(keys, new Map())), { exitCode: 0, skipped: [] })
})

test('copy.mjs skips and names broken JSON on the way back', async (t) => {
  const store = await testStore()
  t.after(() => store.close())
  await store.put('sessions/broken', '{', { ttlMs: HOUR_MS })
  await store.put('sessions/good', '{"user":7}', { ttlMs: HOUR_MS })
  const keys = new Map()
  assert.deepEqual(await runScript(copy, 'balsa,redis', store, fakesOf(keys, new Map())), { exitCode: 1, skipped: ['sessions/broken'] })
  assert.deepEqual(Object.fromEntries(keys), { 'sess:good': '{"user":7}' })
})

test('collect.mjs skips and names the jobs and counters that it cannot move, and leaves them in Redis', async (t) => {
  const store = await testStore()
  t.after(() => store.close())
  const jobs = new Map(Object.entries({ broken: '{', large: LARGE, good: '{}' }))
  const result = await runScript(collect, 'balsa,redis', store, fakesOf(new Map([['counters:views', 'many']]), jobs))
  assert.deepEqual(result, { exitCode: 1, skipped: ['job broken', 'job large', 'counter views'] })
  assert.deepEqual([...jobs.keys()], ['broken', 'large'])
  assert.equal((await store.queue('mail').counts()).waiting, 1)
  assert.equal(await store.get('counters/views'), null)
})
