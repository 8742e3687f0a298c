// @ts-check
/** Bits flip in the data file of a real member. Clients never get a wrong result, the damage does not spread, and the member recovers. */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { connect, openStore } from '../../packages/balsa/dist/index.js'
import { LocalCluster, until } from '../support/local-cluster.mjs'
import { pickPort } from '../support/ports.mjs'
import { flipBits } from './flip-bits.mjs'

const KEYS = Array.from({ length: 600 }, (_, at) => `key/${1000 + at}${at === 300 ? '-victim' : ''}`)
const VICTIM = 'key/1300-victim'
const VALUE = 'balance: 100'
const TIMEOUT_MS = 120_000
const root = mkdtempSync(join(tmpdir(), 'balsa-damaged-'))
after(() => rmSync(root, { recursive: true, force: true }))

/** Where each fault flips a bit: at `offset` from a text in the data files. The text omits the keys' common prefix, which is not stored. */
const FAULTS = {
  'leaf key': { text: '-victim', offset: 1 },
  'entry header': { text: '-victim', offset: -2 },
  value: { text: VALUE, offset: 0 },
}

/** @param {string} dataDir @param {{ text: string, offset: number }} fault */
const damage = (dataDir, { text, offset }) => flipBits(dataDir, text, offset)

/** @param {string} dataDir */
const quarantined = (dataDir) => readdirSync(join(dataDir, 'tables')).filter((name) => name.endsWith('.damaged'))

/** @param {{ endpoint: string }} member @param {string} method @param {object} request @returns {Promise<any>} null if it fails */
async function call({ endpoint }, method, request) {
  const init = { method: 'POST', body: JSON.stringify(request), signal: AbortSignal.timeout(20_000) }
  return fetch(`http://${endpoint}/v3/${method}`, init)
    .then((response) => (response.ok ? response.json() : null))
    .catch(() => null)
}

/** Checks that the member's first successful range response has all keys and values. @param {{ endpoint: string }} member */
async function assertAllKeys(member) {
  const range = { key: btoa('key/'), range_end: btoa('key0') }
  const { kvs } = await until(() => call(member, 'kv/range', range), { what: 'a range', timeoutMs: TIMEOUT_MS })
  assert.deepEqual(
    kvs.map((/** @type {{ key: string, value: string }} */ { key, value }) => [atob(key), atob(value)]),
    KEYS.map((key) => [key, VALUE]),
  )
}

test('a cluster of three recovers from corrupt data files', async (context) => {
  const cluster = await LocalCluster.start({ directory: join(root, 'cluster'), flags: ['--max-log-bytes=100000'] })
  context.after(() => cluster.close())
  const [n1, n2, n3] = [cluster.member('n1'), cluster.member('n2'), cluster.member('n3')]
  const store = await connect({ endpoints: cluster.endpoints })
  context.after(() => store.close())
  await Promise.all(KEYS.map((key) => store.put(key, VALUE)))
  await assertAllKeys(n1)
  const lead = () =>
    until(async () => (await cluster.balsactl(['transfer-leader', 'n1'])).code === 0, { what: 'n1 to lead', timeoutMs: TIMEOUT_MS })
  /** Restarts n1, so that all it has applied is in its data files, and not in its cache. @param {() => void} [whileStopped] */
  const restartUnread = async (whileStopped) => {
    await cluster.stop(n1, TIMEOUT_MS)
    for (const name of quarantined(n1.dataDir)) rmSync(join(n1.dataDir, 'tables', name))
    whileStopped?.()
    await cluster.start(n1)
    await cluster.ready(n1, TIMEOUT_MS)
  }
  /** @param {() => void} [whileStopped] */
  const restart = async (whileStopped) => {
    await restartUnread(whileStopped)
    await assertAllKeys(n1)
  }
  const repaired = async () => {
    await until(() => quarantined(n1.dataDir).length > 0, { what: 'n1 to set its file aside', timeoutMs: TIMEOUT_MS })
    await assertAllKeys(n1)
  }

  for (const [name, fault] of Object.entries(FAULTS)) {
    await context.test(`${name} damaged while stopped: ranges are complete, and create-if-absent fails under that leader`, async () => {
      await restart(() => damage(n1.dataDir, fault))
      await repaired()
      await lead()
      const key = btoa(VICTIM)
      const create = { compare: [{ key, target: 'CREATE', create_revision: 0 }], success: [{ request_put: { key, value: btoa('wrong') } }] }
      assert.ok(!(await until(() => call(n2, 'kv/txn', create), { what: 'a transaction' })).succeeded)
      await assertAllKeys(n1)
    })
  }

  await context.test('key damaged while running: it is neither reported absent nor created again', async () => {
    await restartUnread()
    damage(n1.dataDir, FAULTS['leaf key'])
    const key = btoa(VICTIM)
    const create = { compare: [{ key, target: 'CREATE', create_revision: 0 }], success: [{ request_put: { key, value: btoa('wrong') } }] }
    const [found, created] = await Promise.all([
      until(() => call(n1, 'kv/range', { key }), { what: 'a get', timeoutMs: TIMEOUT_MS }),
      until(() => call(n1, 'kv/txn', create), { what: 'a transaction', timeoutMs: TIMEOUT_MS }),
    ])
    assert.deepEqual([found.kvs?.[0].value, Boolean(created.succeeded)], [btoa(VALUE), false])
    await repaired()
  })

  await context.test('entry header damaged while running: the backup fails, and the next one is complete', async () => {
    await restartUnread()
    damage(n1.dataDir, FAULTS['entry header'])
    const file = join(root, 'backup')
    const save = () => cluster.balsactl(['snapshot', 'save', file, '--endpoints', n1.endpoint, '-o', 'json'])
    const first = await save()
    // The first backup may also succeed, if the client retried until the repair was done.
    assert.equal(existsSync(file), first.code === 0)
    await repaired()
    if (first.code !== 0) assert.equal((await save()).code, 0)
    assert.equal(new Set(readFileSync(file, 'latin1').match(/key\/1\d{3}/g)).size, KEYS.length)
  })

  await context.test('value damaged on the leader while a follower lags: the follower gets a good copy', async () => {
    await restart()
    await lead()
    const { lastIndex } = await cluster.status(n1)
    await cluster.stop(n3, TIMEOUT_MS)
    const isCompacted = async () => {
      await Promise.all(Array.from({ length: 20 }, () => store.put('padding', 'x'.repeat(5000))))
      return (await cluster.status(n1))?.firstIndex > lastIndex + 10
    }
    await until(isCompacted, { what: 'log compaction', timeoutMs: TIMEOUT_MS })
    damage(n1.dataDir, FAULTS.value)
    await cluster.start(n3)
    await assertAllKeys(n3)
    await repaired()
    assert.deepEqual(quarantined(n3.dataDir), [])
    await store.put('after', 'repair')
  })
})

for (const kind of ['single node', 'cluster member']) {
  test(`an embedded ${kind} rebuilds a damaged data file from its log, and calls and watches continue`, async (context) => {
    const dataDir = join(root, kind)
    const options = {
      dataDir,
      ...(kind === 'single node' ? {} : { id: 'a', insecure: true, members: { a: `127.0.0.1:${await pickPort()}` } }),
    }
    const open = async () => {
      const opened = await openStore({ ...options, deadlineMs: TIMEOUT_MS })
      context.after(() => opened.close())
      return opened
    }
    const first = await open()
    await first.put(VICTIM, VALUE)
    await first.close()
    damage(dataDir, FAULTS['leaf key'])
    const second = await open()
    assert.equal((await second.get(VICTIM))?.text(), VALUE)
    await second.close()

    for (const name of quarantined(dataDir)) rmSync(join(dataDir, 'tables', name))
    const store = await open()
    const event = store.watch('after', { fromRevision: 3 })[Symbol.asyncIterator]().next()
    damage(dataDir, FAULTS.value)
    assert.equal((await store.get(VICTIM))?.text(), VALUE)
    assert.notDeepEqual(quarantined(dataDir), [])
    assert.equal(await store.increment('after'), 1)
    assert.equal((await event).value.revision, 3)
  })
}
