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

/** Each makes a faulty session store of the real one. */
const FAULTS = {
  'a destroy that deletes nothing': (Store) =>
    class extends Store {
      async destroy(_id, done) {
        done?.(null)
      }
    },
  'a save that stores nothing': (Store) =>
    class extends Store {
      async set(_id, _session, done) {
        done?.(null)
      }
    },
}

for (const [fault, withFault] of Object.entries(FAULTS))
  test(`the comparison finds ${fault}`, async () => {
    const setup = setupOf(root)
    const faulty = { ExpressSessionStore: withFault(setup.loadBalsa('express-session').ExpressSessionStore) }
    const loadBalsa = (name) => (name === 'express-session' ? faulty : setup.loadBalsa(name))
    let difference = null
    for (const seed of seedsUpTo(40)) difference ??= await findDifference({ ...setup, loadBalsa }, 'sessions', seed)
    assert.match(difference?.what ?? 'no difference', /^stored\./)
  })

test('the manual states each difference that the comparison allows', () => {
  for (const [page, line] of Object.values(DIFFERENCES)) {
    const text = readFileSync(join(root, 'docs', page), 'utf8')
    assert.ok(text.replaceAll(/\s+/g, ' ').includes(line), `${page} lacks: ${line}`)
  }
})
