/** The directories and backups of each release's `openStore` open without loss, and an application goes on with their data. */
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { NodeFileSystem } from '@balsa/host'
import { DiskBackend, verifyTables } from '@balsa/host/internal'
import { openStore } from 'balsa'
import { KeyvBalsa } from 'balsa/keyv'
import { Keyv } from 'keyv'
import { until } from '../support/local-cluster.mjs'
import { contents, LASTING_MS, using } from './fixture-programs.mjs'
import { FIXTURES, restoreBackup, unpack } from './fixtures.mjs'
import { isBefore } from './released-build.mjs'
import { currentAdapters, LIMITED_APPLICATIONS, requestOnce, SESSION_APPLICATIONS } from './web-applications.mjs'

const PATIENT = { timeoutMs: 120_000, intervalMs: 100 }
/** The fixtures' history is over a day old, so by default it would be compacted while the tests read it. */
const autoCompaction = { mode: 'revision', retention: 1_000_000 }
const open = (directory, name) => openStore({ dataDir: join(directory, name), deadlineMs: 60_000, autoCompaction })

async function useCountersAndKeyv(store) {
  const { remainingMs } = await store.getWithTtl('lasting')
  assert.ok(remainingMs > LASTING_MS / 2 && remainingMs <= LASTING_MS + 1000, `${remainingMs} ms left`)
  assert.equal(await store.touch('lasting', 60_000), true)
  assert.equal(await store.increment('counter'), 42)
  const keyvOf = (namespace) => new Keyv({ store: new KeyvBalsa(store), namespace, throwOnErrors: true })
  assert.deepEqual(await keyvOf('own').get('ann'), { age: 3 })
  for (const namespace of ['users', 'cache']) assert.equal(await keyvOf(namespace).get('k'), namespace)
}

async function runJobs(store) {
  const queue = store.queue('q')
  assert.equal(await queue.cancel((await queue.get({ once: 'b' })).id), true)
  assert.equal((await queue.add('a', { once: 'a' })).added, false)
  assert.equal((await queue.add('b', { once: 'b' })).added, true)
  await queue.add('c', { coalesce: 'c', replace: true })
  for await (const { id } of queue.dead()) await queue.retry(id)
  const done = []
  queue.work(() => undefined, { onComplete: ({ data }) => done.push(data) })
  let ticks = 0
  store.cron('tick', '* * * * * *', () => ++ticks)
  await until(() => done.length >= 5 && ticks > 0, { what: 'the jobs and a tick', ...PATIENT })
  assert.deepEqual(done.map(String).toSorted(), ['b', 'c', 'dead', 'running', 'waiting'])
  const { waiting, running, dead } = await queue.counts()
  assert.deepEqual({ waiting, running, dead }, { waiting: 1, running: 0, dead: 0 })
}

async function continueVisits(store, cookies) {
  for (const [library, cookie] of Object.entries(cookies)) {
    const { body: cart } = await requestOnce(SESSION_APPLICATIONS[library](currentAdapters, store), '/add', cookie)
    assert.equal(cart, '2', `the session of ${library}`)
    const { headers } = await requestOnce(LIMITED_APPLICATIONS[library](currentAdapters, store), '/')
    assert.equal(headers['x-ratelimit-remaining'], '6', `the limit of ${library}`)
  }
}

describe('an embedded store', { concurrency: 5 }, () => {
  for (const release of FIXTURES.store) {
    test(`${release}: continues a killed application`, async () => {
      const { directory, expected } = await unpack(release, 'store')
      await using(open(directory, 'killed'), async (store) => {
        assert.deepEqual(await contents(store), expected.killed)
        if (!isBefore(release, '0.2.0')) await useCountersAndKeyv(store)
        if (!isBefore(release, '0.6.0')) await continueVisits(store, expected.cookies)
        if (!isBefore(release, '0.4.0')) await runJobs(store)
        await (await store.lock('brief/lock')).release()
        await until(async () => (await store.range({ prefix: 'brief/' })).count === 0, { what: 'the brief keys to expire', ...PATIENT })
        await store.append('last', '!')
      })
      assert.match((await using(open(directory, 'killed'), (store) => store.get('last'))).text(), /.!$/)
    })

    test(`${release}: opens a closed directory, and restores its backup`, async () => {
      const { directory, expected } = await unpack(release, 'store')
      assert.deepEqual(await using(open(directory, 'closed'), contents), expected.closed)
      if (release === '0.1.0') return
      await restoreBackup(join(directory, 'backup'), join(directory, 'restored'))
      assert.deepEqual(await using(open(directory, 'restored'), contents), expected.closed)
    })
  }
})

test('0.9.0: continues a log of small segments with whole ones', async () => {
  const { directory } = await unpack('0.9.0', 'small-log')
  const dataDir = join(directory, 'data')
  const lastSegment = () => readdirSync(dataDir).findLast((name) => name.startsWith('wal-'))
  const lastSegmentKib = () => statSync(join(dataDir, lastSegment())).size / 1024
  assert.equal(lastSegmentKib(), 64)
  await using(open(directory, 'data'), (store) => store.append('key', 'x'.repeat(300_000)))
  assert.equal(lastSegmentKib(), 16 * 1024)
  assert.equal((await using(open(directory, 'data'), (store) => store.get('key'))).text(), `value${'x'.repeat(300_000)}`)
})

for (const name of ['written', 'merged'])
  test(`0.1.0: converts a file of 0.2.0 that it has ${name} after a rollback, although the digests are stale`, async () => {
    const { directory, expected } = await unpack('0.1.0', 'stale-digests')
    const dataDir = join(directory, name)
    assert.notEqual((await verifyTables(dataDir)).rebuiltDigests, null)
    await using(DiskBackend.open({ fileSystem: new NodeFileSystem(), directory: join(dataDir, 'tables') }), (backend) => {
      const entries = backend.page('current', { from: '', to: null }, 5000).map(({ key, value }) => `${key}=${Buffer.from(value)}`)
      assert.deepEqual({ appliedIndex: backend.appliedIndex, entries }, expected[name])
    })
  })
