// @ts-check
/** Tests that a process with a 256 MB heap survives 400 calls of 1 MB at once, because the refused ones keep nothing alive. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'

const BALSA = new URL('../../packages/balsa/dist/index.js', import.meta.url).href

/** @param {string} call */
const programOf = (call) => `
  import { testStore } from '${BALSA}'
  const store = await testStore({ deadlineMs: 600_000 })
  const send = (key, value) => ${call}
  const large = () => Buffer.alloc(1_000_000, 'x').toString()
  const results = await Promise.allSettled(Array.from({ length: 400 }, (_, at) => send(String(at), large())))
  await send('later', large())
  await store.close()
  console.log(JSON.stringify([...new Set(results.map(({ reason }) => reason?.code ?? 'done'))]))
`

for (const call of [
  'store.put(key, value)',
  "store.namespace('app/').json().put(key, value)",
  'store.json().put(key, value, { ttlMs: 60_000 })',
  "store.channel('news').publish(value)",
  "store.queue('mail').add(value)",
])
  test(`${call} is refused with OVERLOADED`, async () => {
    const flags = ['--max-old-space-size=256', '--input-type=module', '--eval', programOf(call)]
    const { stdout } = await promisify(execFile)(process.execPath, flags)
    assert.deepEqual(JSON.parse(stdout), ['done', 'OVERLOADED'])
  })
