/** Keyv 5 and 6 on the adapter, also with entries that 0.2.0 wrote. Keyv 6 is installed here: its manifest excludes Node 20. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { testStore } from 'balsa'
import { Keyv as Keyv5 } from 'keyv'
import { install } from '../docs/terminal.mjs'
import { releasedBuild } from './released-build.mjs'

const project = mkdtempSync(join(tmpdir(), 'balsa-keyv-'))
after(() => rmSync(project, { recursive: true, force: true }))
await install(project, ['--ignore-scripts', 'keyv@6.2.0'])
const { Keyv: Keyv6 } = createRequire(join(project, 'app.js'))('keyv')
const { KeyvBalsa } = await import('balsa/keyv')
const { KeyvBalsa: Released } = await import(join(releasedBuild('0.2.0').index, '../keyv.js'))
const HOUR_MS = 3_600_000

async function setUp(t) {
  const store = await testStore({ deadlineMs: 60_000 })
  t.after(() => store.close())
  const on = (Adapter) => (Keyv, namespace, options) => new Keyv({ store: new Adapter(store), namespace, throwOnErrors: true, ...options })
  const keys = async () => (await store.range({ prefix: '' })).entries.map((entry) => entry.keyText())
  return { store, keys, open: on(KeyvBalsa), old: on(Released) }
}

async function list(keyv) {
  const entries = []
  for await (const [key, value] of keyv.iterator()) entries.push(`${key}=${value}`)
  return entries.sort((a, b) => a.localeCompare(b))
}

for (const [name, Keyv] of Object.entries({ Keyv5, Keyv6 })) {
  test(`${name}: the layout, the bulk calls and expiry`, async (t) => {
    const { store, keys, open } = await setUp(t)
    const keyv = open(Keyv, 's')
    await keyv.set('ann', 1, HOUR_MS)
    await keyv.setMany([
      { key: 'bob', value: 2, ttl: HOUR_MS },
      { key: 'eve', value: 3 },
    ])
    await store.clock.advance(HOUR_MS / 2)
    assert.deepEqual(await keys(), ['keyv/s/s:ann', 'keyv/s/s:bob', 'keyv/s/s:eve'])
    assert.deepEqual(await list(keyv), ['ann=1', 'bob=2', 'eve=3'])
    assert.deepEqual(await keyv.getMany(['eve', 'none', 'ann']), [3, undefined, 1])
    await store.clock.advance(HOUR_MS)
    assert.deepEqual(await open(Keyv, 's', { checkExpired: false }).hasMany(['ann', 'bob', 'eve']), [false, false, true])
    await keyv.deleteMany(['eve'])
    assert.deepEqual(await keys(), [])
  })

  test(`${name}: namespaces stay apart, whichever is cleared`, async (t) => {
    const { open } = await setUp(t)
    const all = [undefined, 'a', 'a/b', 'a::b', '%'].map((namespace) => open(Keyv, namespace))
    const names = ['k', 'a::k', 'b::k', '::1']
    for (const cleared of all) {
      for (const [at, keyv] of all.entries()) for (const key of names) await keyv.set(key, at)
      assert.equal((await list(cleared)).length, names.length)
      await cleared.clear()
      for (const [at, keyv] of all.entries()) for (const key of names) assert.equal(await keyv.get(key), keyv === cleared ? undefined : at)
    }
  })

  test(`${name}: a second instance on one adapter is refused, and one instance may change its namespace`, async (t) => {
    const { store } = await setUp(t)
    for (const [first, second] of [
      ['a', 'b'],
      ['a', undefined],
      [undefined, 'b'],
    ]) {
      const adapter = new KeyvBalsa(store)
      const keyv = new Keyv({ store: adapter, namespace: 'before' })
      keyv.namespace = first
      await keyv.set('k', 1)
      assert.throws(() => new Keyv({ store: adapter, namespace: second }), { code: 'INVALID' })
      assert.equal(await keyv.get('k'), 1)
    }
  })

  test(`${name} without a namespace finds its entries of 0.2.0, and leaves the others alone`, async (t) => {
    const { open, old } = await setUp(t)
    await old(Keyv6, 'sessions').set('ann', 1)
    for (const key of ['k', 'fe80::1']) await old(Keyv).set(key, 2)
    assert.deepEqual(await open(Keyv).getMany(['k', 'fe80::1']), [2, 2])
    assert.equal((await list(open(Keyv))).length, 1)
    await open(Keyv).clear()
    assert.deepEqual([await open(Keyv).get('k'), await open(Keyv6, 'sessions').get('ann')], [undefined, 1])
  })
}

const UPGRADES = {
  '5 to 5': [Keyv5, Keyv5],
  '5 to 6': [Keyv5, Keyv6],
  '6 to 6': [Keyv6, Keyv6],
  '5 to 5 without a key prefix': [Keyv5, Keyv5, { useKeyPrefix: false }],
  '5 to 6 without a key prefix': [Keyv5, Keyv6, { useKeyPrefix: false }],
}

for (const [name, [Before, After, options]] of Object.entries(UPGRADES)) {
  test(`entries of 0.2.0 are found, and never come back: Keyv ${name}`, async (t) => {
    const { store, keys, open, old } = await setUp(t)
    const [before, keyv] = [old(Before, 's', options), open(After, 's', options)]
    // During a rolling deploy, the old release may write last.
    await keyv.set('c', 0)
    for (const key of 'abc') await before.set(key, 1)
    assert.deepEqual(await list(keyv), ['a=1', 'b=1', 'c=1'])
    await keyv.set('a', 2, HOUR_MS)
    assert.equal(await keyv.delete('b'), true)
    assert.deepEqual(await keyv.getMany([...'abc']), [2, undefined, 1])
    await store.clock.advance(2 * HOUR_MS)
    assert.deepEqual(await list(keyv), ['c=1'])
    await keyv.clear()
    assert.deepEqual(await keys(), [])
  })
}
