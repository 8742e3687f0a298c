// @ts-check
/** Runs the examples of replicate.md that follow its first. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { appDirectory } from '../process/apps.mjs'
import { codeOf } from './blocks.mjs'
import { evaluate } from './evaluate.mjs'

const { replicate, testCluster } = await evaluate(`export { replicate, testCluster } from 'balsa'`)

test('the shop of replicate.md sells its tea once, and reports it', async (t) => {
  const { directory } = await appDirectory(t)
  const logOf = async (/** @type {string} */ name, /** @type {string} */ code) =>
    (await evaluate(`${code}await shop.close()`, { replicate, dataDir: join(directory, name) })).logged
  const shop = codeOf('docs/replicate.md#writing-commands', 'js')
  assert.deepEqual(await logOf('a', shop), [1, 'tea is sold out'])
  const unsold = shop.slice(0, shop.indexOf('console.log'))
  assert.deepEqual(await logOf('b', unsold + codeOf('docs/replicate.md#reads-and-subscriptions', 'js')), [0, 1, 0])
})

test('a field that replicate.md renames keeps its value', async () => {
  const code = codeOf('docs/replicate.md#migrations', 'js') + codeOf('docs/replicate.md#renaming-a-field', 'js')
  const commands = { raise: (/** @type {{ price: number }} */ state) => (state.price += 1) }
  const { third, renamed } = await evaluate(`${code}export { third, renamed }`, { commands })
  const cluster = await testCluster({ size: 1, ...third })
  await cluster.commands.raise()
  assert.deepEqual(await (await cluster.deploy(renamed)).read(Object), { ...renamed.initial, cents: 501 })
})

test('the releases of replicate.md follow its three rules', async () => {
  const code = [
    codeOf('docs/replicate.md#adding-a-field', 'js'),
    codeOf('docs/replicate.md#migrations', 'js'),
    codeOf('docs/replicate.md#fields-that-need-a-migration', 'js'),
    'export { first, second, third, fourth, mended }',
  ]
  const commands = { refund: (/** @type {{ stats: { refunds: number } }} */ state) => (state.stats.refunds += 1) }
  const { first, second, third, fourth, mended } = await evaluate(code.join(''), { commands })
  for (const releases of [[second, third], [third]]) {
    const cluster = await testCluster({ size: 1, ...first })
    for (const release of releases) assert.deepEqual(await (await cluster.deploy(release)).read(Object), release.initial)
    await assert.rejects(cluster.deploy(fourth), /state\.stats\.refunds/)
    await assert.rejects(cluster.commands.refund(), { code: 'FEATURE_UNAVAILABLE' })
    assert.equal(await (await cluster.deploy(mended)).commands.refund(), 1)
    assert.deepEqual(cluster.status(1).missingFields, [])
  }
})
