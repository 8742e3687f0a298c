/** Tests the adapter with Keyv 5 and 6, also on the key layout of 0.2.0. */
import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { test } from 'node:test'
import { testStore } from 'balsa'
import { KeyvBalsa } from 'balsa/keyv'
import { Keyv as Keyv6 } from 'keyv'
import { succeed } from '../compat/checks.mjs'
import { installKeyv5 } from './keyv-5.ts'
import { PREVIOUS, releasedBuild } from './released-build.mjs'

const { KeyvBalsa: Previous } = await import(join(releasedBuild().index, '../keyv.js'))
const keyv5Folder = await installKeyv5()
const { Keyv: Keyv5 } = createRequire(join(keyv5Folder, 'package.json'))('keyv')
const HOUR_MS = 3_600_000

/** Stores entries as 0.2.0 did: under the namespace that a Keyv instance set last. old-stores.test.mjs reads entries of the real one. */
class OldLayout extends EventEmitter {
  opts = {}
  namespace = undefined
  constructor(store) {
    super()
    this.keys = () => store.namespace(`keyv/${encodeURIComponent(this.namespace ?? '')}/`)
  }
  get = async (key) => (await this.keys().get(key))?.text()
  set = (key, value, ttlMs) => this.keys().put(key, value, ttlMs ? { ttlMs } : {})
  delete = async (key) => (await this.keys().delete(key)).deleted
  clear = () => this.keys().delete({ prefix: '' })
}

async function setUp(t) {
  const store = await testStore({ deadlineMs: 60_000 })
  t.after(() => store.close())
  const on = (Adapter) => (Keyv, namespace, options) => new Keyv({ store: new Adapter(store), namespace, throwOnErrors: true, ...options })
  const keys = async () => (await store.range({ prefix: '' })).entries.map((entry) => entry.keyText())
  const share = (Adapter, Keyv, namespaces) => {
    const adapter = new Adapter(store)
    return namespaces.map((namespace) => new Keyv({ store: adapter, namespace, throwOnErrors: true }))
  }
  return { store, keys, share, open: on(KeyvBalsa), old: on(OldLayout) }
}

async function list(keyv) {
  const entries = []
  for await (const [key, value] of keyv.iterator()) entries.push(`${key}=${value}`)
  return entries.sort((a, b) => a.localeCompare(b))
}

const PUBLISHED_SUITE = `import { mkdtempDisposable } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite'
import { Keyv } from 'keyv'
import * as vitest from 'vitest'

const load = createRequire(${JSON.stringify(import.meta.filename)})
const { KeyvBalsa } = load('balsa/keyv')
const directory = await mkdtempDisposable(join(tmpdir(), 'balsa-keyv-'))
const store = await load('balsa').openStore({ dataDir: directory.path })
vitest.afterAll(() => store.close().then(directory.remove))

// Allow retries: some cases expect a write and a read to finish within a TTL of 100 ms, which a busy machine can miss.
vitest.describe('KeyvBalsa', { retry: 5 }, () => {
  keyvTestSuite(vitest, Keyv, () => new KeyvBalsa(store))
  keyvIteratorTests(vitest, Keyv, () => new KeyvBalsa(store))
})
`

test("Keyv's published suite passes", async () => {
  writeFileSync(join(keyv5Folder, 'published.test.mjs'), PUBLISHED_SUITE)
  // Without a configuration of its own, Vitest would take that of the checkout.
  writeFileSync(join(keyv5Folder, 'vitest.config.mjs'), 'export default { test: { testTimeout: 60_000 } }')
  const vitest = [process.execPath, 'node_modules/vitest/vitest.mjs', 'run', '--reporter=json']
  const report = JSON.parse(await succeed(vitest, { cwd: keyv5Folder, timeoutMs: 300_000 }))
  assert.ok(report.numTotalTests > 0)
  assert.equal(report.numPassedTests, report.numTotalTests)
})

for (const [name, Keyv] of Object.entries({ Keyv5, Keyv6 })) {
  test(`${name}: reads see bulk writes that are not awaited`, async (t) => {
    const keyv = (await setUp(t)).open(Keyv, 's')
    for (const length of [2, 200]) {
      const keys = Array.from({ length }, (_, at) => `k${at}`)
      const read = () => Promise.all([keyv.has(keys.at(-1)), keyv.hasMany(keys.slice(-1)), list(keyv).then((all) => all.length)])
      void keyv.setMany(keys.map((key) => ({ key, value: 1 })))
      assert.deepEqual(await read(), [true, [true], length])
      void keyv.deleteMany(keys)
      assert.deepEqual(await read(), [false, [false], 0])
    }
  })

  test(`${name}: keeps the key layout, and supports bulk calls and expiry`, async (t) => {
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

  test(`${name}: clearing one namespace leaves all other namespaces intact`, async (t) => {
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

  test(`${name}: an instance can change its namespace, even if the adapter has an error listener`, async (t) => {
    const { store, open } = await setUp(t)
    const adapter = new KeyvBalsa(store)
    const keyv = new Keyv({ store: adapter, namespace: 'before', throwOnErrors: true })
    adapter.on('error', assert.ifError)
    await open(Keyv, 'before').set('k', 1)
    keyv.namespace = 'tenant'
    await keyv.set('k', 2)
    assert.deepEqual(await list(open(Keyv, 'tenant')), ['k=2'])
    await keyv.clear()
    assert.deepEqual([await keyv.get('k'), await open(Keyv, 'before').get('k')], [undefined, 1])
  })

  test(`${name}: two instances with one namespace share an adapter and their entries`, async (t) => {
    const { store, keys, share } = await setUp(t)
    const [one, other] = share(KeyvBalsa, Keyv, ['s', 's'])
    await one.set('fe80::1', 1)
    await other.setMany([{ key: 'b', value: 2, ttl: HOUR_MS }])
    for (const keyv of [one, other]) assert.deepEqual([await list(keyv), await keyv.has('b')], [['b=2', 'fe80::1=1'], true])
    await store.clock.advance(HOUR_MS / 2)
    assert.equal((await keys()).length, 2)
    await store.clock.advance(HOUR_MS)
    assert.deepEqual(await keys(), ['keyv/s/s:fe80::1'])
    await other.clear()
    assert.deepEqual(await keys(), [])
  })

  for (const namespaces of [
    ['users', 'cache'],
    ['users', undefined],
    [undefined, 'users', 'cache'],
  ]) {
    test(`${name}: instances on one adapter find only their own 0.2.0 entries: ${namespaces.map(String).join()}`, async (t) => {
      const { share } = await setUp(t)
      for (const [at, keyv] of share(OldLayout, Keyv, namespaces).entries()) for (const key of 'abc') await keyv.set(key, at)
      const all = share(KeyvBalsa, Keyv, namespaces)
      for (const [at, keyv] of all.entries()) {
        await keyv.set('b', at + 10)
        assert.equal(await keyv.delete('c'), true)
      }
      for (const [at, keyv] of all.entries()) assert.deepEqual(await keyv.getMany([...'abc']), [at, at + 10, undefined])
      if (Keyv === Keyv5) {
        await assert.rejects(all[0].clear(), { code: 'INVALID' })
        for (const [at, keyv] of share(OldLayout, Keyv, namespaces).entries()) assert.equal(await keyv.get('b'), at + 10)
        return
      }
      for (const [at, keyv] of all.entries()) {
        assert.deepEqual(await list(keyv), [`a=${at}`, `b=${at + 10}`])
        await keyv.clear()
        assert.deepEqual(await list(keyv), [])
      }
    })
  }

  for (const first of ['read', 'clear']) {
    test(`${name} finds entries that Keyv 5 stored through a shared adapter (first call: ${first})`, async (t) => {
      const { store, keys, open, share } = await setUp(t)
      const [users, cache] = share(OldLayout, Keyv5, ['users', 'cache'])
      await open(Keyv, 'users').set('stale', 0)
      for (const keyv of [users, cache]) for (const key of ['k', 'stale']) await keyv.set(key, keyv.namespace)
      await users.set('brief', 1, HOUR_MS)
      await users.set('newer', 'old')
      await store.put('keyv/users/users:newer', '{"value":"new"}')
      if (first === 'clear') await open(Keyv, 'cache').clear()
      assert.deepEqual(await list(open(Keyv, 'users')), ['brief=1', 'k=users', 'newer=new', 'stale=users'])
      await open(Keyv, 'cache').clear()
      await store.clock.advance(2 * HOUR_MS)
      assert.deepEqual(await keys(), ['keyv/users/users:k', 'keyv/users/users:newer', 'keyv/users/users:stale'])
    })
  }

  test(`${name} without a namespace reads the entries that 0.2.0 wrote, and its clear() spares other namespaces`, async (t) => {
    const { open, old } = await setUp(t)
    await old(Keyv6, 'sessions').set('ann', 1)
    for (const key of ['k', 'fe80::1']) await old(Keyv).set(key, 2)
    assert.deepEqual(await open(Keyv).getMany(['k', 'fe80::1']), [2, 2])
    assert.equal((await list(open(Keyv))).length, 1)
    await open(Keyv).clear()
    assert.deepEqual([await open(Keyv).get('k'), await open(Keyv6, 'sessions').get('ann')], [undefined, 1])
  })
}

test('Keyv 5 keeps its entries when a second instance attaches later', async (t) => {
  const adapter = new KeyvBalsa((await setUp(t)).store)
  const users = new Keyv5({ store: adapter, namespace: 'users' })
  await users.set('k', 1)
  const cache = new Keyv5({ store: adapter, namespace: 'cache' })
  assert.deepEqual([await users.get('k'), await cache.get('k')], [1, undefined])
})

test("a key that merely starts with another namespace's prefix is not moved into that namespace", async (t) => {
  const { open } = await setUp(t)
  const owners = [open(Keyv5, 'app', { useKeyPrefix: false }), open(Keyv5), open(Keyv5, 'users:eu')]
  for (const keyv of owners) await keyv.set('users:1', 1)
  assert.deepEqual(await list(open(Keyv5, 'users')), [])
  for (const keyv of owners) assert.equal(await keyv.get('users:1'), 1)
})

for (const [name, Keyv] of Object.entries({ Keyv5, Keyv6 }))
  test(`${name}: a key such as users:1 is not mistaken for an entry of the namespace users`, async (t) => {
    const { open, old } = await setUp(t)
    await open(Keyv, 'users').set('1', 'own')
    await (Keyv === Keyv5 ? open : old)(Keyv5, 'app', { useKeyPrefix: false }).set('users:1', 'cached')
    const app = open(Keyv, 'app', { useKeyPrefix: false })
    await app.set('app:config', 1)
    assert.deepEqual([await open(Keyv, 'users').get('1'), await app.get('users:1')], ['own', 'cached'])
    await open(Keyv, 'app', { useKeyPrefix: false }).clear()
    assert.deepEqual([await open(Keyv, 'users').get('1'), await app.get('users:1')], ['own', undefined])
  })

test('Keyv 6 can attach to an adapter that Keyv 5 uses, but not the reverse', async (t) => {
  const { store } = await setUp(t)
  const on = (adapter) => [new Keyv5({ store: adapter, namespace: 'a' }), new Keyv6({ store: adapter, namespace: 'b' })]
  for (const [at, keyv] of on(new OldLayout(store)).entries()) await keyv.set('k', at)
  for (const [at, keyv] of on(new KeyvBalsa(store)).entries()) assert.equal(await keyv.get('k'), at)
  const { store: adapter } = new Keyv6({ store: new KeyvBalsa(store), namespace: 'c' })
  assert.throws(() => new Keyv5({ store: adapter }), { code: 'INVALID' })
  assert.equal(adapter.namespace, 'c')
})

const UPGRADES = {
  '5 to 5': [Keyv5, Keyv5],
  '5 to 6': [Keyv5, Keyv6],
  '6 to 6': [Keyv6, Keyv6],
  '5 to 5 without a key prefix': [Keyv5, Keyv5, { useKeyPrefix: false }],
  '5 to 6 without a key prefix': [Keyv5, Keyv6, { useKeyPrefix: false }],
}

for (const [name, [Before, After, options]] of Object.entries(UPGRADES)) {
  test(`reads the entries that 0.2.0 wrote, and does not revive deleted or expired ones: Keyv ${name}`, async (t) => {
    const { store, keys, open, old } = await setUp(t)
    const [before, keyv] = [old(Before, 's', options), open(After, 's', options)]
    // An entry in the old layout may be the later one.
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

for (const [name, Keyv] of Object.entries({ Keyv5, Keyv6 })) {
  test(`${name}: the adapters of ${PREVIOUS} and of this build read each other's entries`, async (t) => {
    const { share } = await setUp(t)
    const both = [Previous, KeyvBalsa].flatMap((Adapter) => share(Adapter, Keyv, ['s']))
    for (const [at, keyv] of both.entries()) await keyv.set(`k${at}`, at, HOUR_MS)
    for (const keyv of both) assert.deepEqual(await list(keyv), ['k0=0', 'k1=1'])
  })
}
