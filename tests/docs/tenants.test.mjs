// @ts-check
/** Runs the manual's examples of a program for each tenant, and of timers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { appDirectory } from '../process/apps.mjs'
import { codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'

const GUIDE = codeOf('docs/groups.md#a-program-for-each-tenant', 'js')

/** Gives an example a free port, a secret and a temporary directory. @param {import('node:test').TestContext} t @param {string} code */
async function localized(t, code) {
  const { directory, members } = await appDirectory(t)
  const place = `secret: '${'s'.repeat(32)}', dataDir: ${JSON.stringify(directory)}`
  return code.replace('127.0.0.1:7001', members.a).replace(/dataDir: '[^']*'/, () => place)
}

test("groups.md's hold lapses, also after a restart", async (t) => {
  const code = await localized(t, GUIDE)
  for (const run of ['first', 'second']) assert.equal((await evaluate(code)).logged.at(-1), 0, `the ${run} run`)
})

test("the README's post is published", async (t) => {
  const code = await localized(t, codeOf('README.md#a-program-for-each-tenant', 'ts'))
  const ending = code.replace('console.log(post)', '{ console.log(post); if (post) await host.close() }')
  assert.equal((await evaluate(ending)).logged.at(-1), 'hello')
})

test("testing.md's host lets the hold lapse", async () => {
  const { program } = await evaluate(`${GUIDE.slice(0, GUIDE.indexOf('const host'))}export { program }`)
  /** @type {unknown[][]} */
  const compared = []
  const expect = (/** @type {unknown} */ actual) => ({ toBe: (/** @type {unknown} */ wanted) => compared.push([actual, wanted]) })
  await evaluate(codeOf('docs/testing.md#a-host-for-unit-tests', 'js'), { program, expect })
  assert.deepEqual(compared, [[0, 0]])
})

test("replicate.md's reservation is released unless it is confirmed", async () => {
  const { commands, testHost } = await evaluate(
    `${codeOf('docs/replicate.md#timers', 'js')}export { commands }; export { testHost } from 'balsa'`,
  )
  const queries = { reserved: (/** @type {{ reserved: Set<string> }} */ state) => [...state.reserved] }
  await using host = await testHost({ initial: { reserved: new Set() }, commands, queries })
  await host.create('shop')
  const shop = host.tenant('shop')
  await Promise.all([shop.commands.reserve('kept'), shop.commands.reserve('lapsing'), shop.commands.confirm('kept')])
  await host.advance(600_000)
  assert.deepEqual(await shop.queries.reserved(), ['kept'])
})

test("replicate.md's query is called and subscribed to, and its request takes effect once", async (t) => {
  const { directory } = await appDirectory(t)
  const [definition, ...calls] = codeOf('docs/replicate.md#named-queries', 'js').split('\n')
  const shop = codeOf('docs/replicate.md#writing-commands', 'js').replace('dataDir,', 'dataDir, queries,')
  const buy = codeOf('docs/replicate.md#request-ids', 'js')
  const code = [`import { replicate } from 'balsa'`, definition, shop.slice(0, shop.indexOf('console.log')), buy, buy]
  const send = 'const send = (left) => { console.log(left); void shop.close() }'
  const scope = { dataDir: directory, request: { headers: { 'idempotency-key': 'order-1' } }, signal: t.signal }
  assert.deepEqual((await evaluate([...code, send, ...calls, 'await shop.closed'].join('\n'), scope)).logged, [0])
})
