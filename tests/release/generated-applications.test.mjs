/** A short run of the applications that `npm run compat -- redis` generates. It installs Valkey and the Redis packages. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { startValkey } from '../../bench/load/valkey.ts'
import { root } from '../../scripts/processes.mjs'
import { fromCondaForge } from '../compat/programs.mjs'
import { assertAlike, findDifference, seedsUpTo } from '../compat/redis/generated/comparison.mjs'
import { DIFFERENCES } from '../compat/redis/generated/differences.mjs'
import { installPackages } from '../compat/redis/generated/sides.mjs'
import { releasedBuild } from './released-build.mjs'

if (process.env['VALKEY_BIN'] === undefined) await fromCondaForge('valkey-server', 'valkey-server')
const load = await installPackages()
const directory = mkdtempSync(join(tmpdir(), 'balsa-generated-'))
const valkey = await startValkey(directory, false)
after(() => valkey.close().then(() => rmSync(directory, { recursive: true })))

function setupOf(checkout) {
  const fromBundle = createRequire(join(checkout, 'packages/balsa/dist/bundle/'))
  return { load, endpoint: valkey.endpoint, loadBalsa: (name) => fromBundle(`./${name}.cjs`) }
}

test('sessions behave as with connect-redis', () => assertAlike(setupOf(root), 'sessions', seedsUpTo(40)))

test('nearly idle sessions end as with connect-redis', () => assertAlike(setupOf(root), 'idle sessions', seedsUpTo(20)))

test('rate limits behave as with Redis', () => assertAlike(setupOf(root), 'limits', seedsUpTo(20)))

// A change to the generator changes what a seed draws. Then look for seeds that show these faults again.
for (const [fault, seed, type, what] of [
  ["a cookie's stored date that is a minute off", 3, 'request', 'stored.id0.session.cookie.expires'],
  ['a save that brings an ended session back', 15, 'useKept', 'stored.id0'],
])
  test(`the comparison finds a fault of 0.10.0: ${fault}`, async () => {
    const difference = await findDifference(setupOf(releasedBuild('0.10.0').root), 'sessions', seed)
    assert.deepEqual([difference?.plan.steps.at(-1).type, difference?.what], [type, what])
  })

test('the manual states each difference that the comparison allows', () => {
  for (const [page, line] of Object.values(DIFFERENCES)) {
    const text = readFileSync(join(root, 'docs', page), 'utf8')
    assert.ok(text.replaceAll(/\s+/g, ' ').includes(line), `${page} lacks: ${line}`)
  }
})
