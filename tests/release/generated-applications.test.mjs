/** A short run of the applications that `npm run compat -- redis` generates. It installs Valkey and the Redis packages. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { startValkey } from '../../bench/load/valkey.mjs'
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

/** Up to 0.10.0, a session could outlast its cookie by a minute. */
const setupOfRelease = (release) => ({ ...setupOf(releasedBuild(release).root), maxSlackMs: 60_000 })

test('sessions behave as with connect-redis', () => assertAlike(setupOf(root), 'sessions', seedsUpTo(40)))

test('nearly idle sessions end as with connect-redis', () => assertAlike(setupOf(root), 'idle sessions', seedsUpTo(20)))

test('rate limits behave as with Redis', () => assertAlike(setupOf(root), 'limits', seedsUpTo(20)))

// A change to the generator changes what a seed draws. Then look for seeds that show these faults again.
for (const [fault, kind, seed, type, what] of [
  ['a redirect that a late error loses', 'sessions', 18, 'request', 'response.status'],
  ["a cookie's date that stops moving", 'sessions', 23, 'request', 'stored.id0.session.cookie.expires'],
  ['a save that stores nothing', 'sessions', 16, 'useKept', 'stored.id0.session.language'],
  ['a client that stays refused', 'limits', 17, 'hits', 'refusals'],
])
  test(`the comparison finds a fault of 0.7.0: ${fault}`, async () => {
    const difference = await findDifference(setupOfRelease('0.7.0'), kind, seed)
    assert.deepEqual([difference?.plan.steps.at(-1).type, difference?.what], [type, what])
  })

for (const [fault, seed, ending, what] of [
  ['an abandoned stream that prolongs its session', 42, 'abandonedStream', 'stored.id0'],
  ['a request without a response that prolongs its session', 6, 'abandonedPoll', 'stored.id0'],
  ['a response without a body that a late error loses', 10, 'errorAfterNoContent', 'response.status'],
])
  test(`the comparison finds a fault of 0.8.0: ${fault}`, async () => {
    const difference = await findDifference(setupOfRelease('0.8.0'), 'idle sessions', seed)
    assert.deepEqual([difference?.plan.steps.at(-1).ending, difference?.what], [ending, what])
  })

test('the manual states each difference that the comparison allows', () => {
  for (const [page, line] of Object.values(DIFFERENCES)) {
    const text = readFileSync(join(root, 'docs', page), 'utf8')
    assert.ok(text.replaceAll(/\s+/g, ' ').includes(line), `${page} lacks: ${line}`)
  }
})
