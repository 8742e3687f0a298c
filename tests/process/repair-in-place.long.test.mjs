// @ts-check
/** Tests that repairs on real members keep whichever of the log and the state is intact, and that a cluster survives a rollback. */
import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../packages/balsa/dist/index.js'
import { LocalCluster, until } from '../support/local-cluster.mjs'

/** @typedef {import('../support/local-cluster.mjs').LocalMember} LocalMember */

const TIMEOUT_MS = 90_000
const VALUE = '<the only value>'

/** @param {import('node:test').TestContext} context @param {number} size */
async function started(context, size) {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-in-place-'))
  const cluster = await LocalCluster.start({ directory, size, flags: ['--max-log-bytes', '1000000'] })
  const store = await connect({ endpoints: cluster.endpoints, deadlineMs: TIMEOUT_MS })
  context.after(async () => {
    await store.close()
    await cluster.close()
    rmSync(directory, { recursive: true, force: true })
  })
  await store.put('key', VALUE)
  return { cluster, store, stopAll: () => Promise.all(cluster.members.map((member) => cluster.stop(member, TIMEOUT_MS))) }
}

/** Flips a bit of the value in the log, or in all files except the log. @param {LocalMember} member @param {'log' | 'state'} part */
function damage({ dataDir }, part) {
  let flips = 0
  for (const name of readdirSync(dataDir, { recursive: true, encoding: 'utf8' })) {
    const path = join(dataDir, name)
    if (name.startsWith('wal-') !== (part === 'log') || !statSync(path).isFile()) continue
    const bytes = readFileSync(path)
    for (let at = bytes.indexOf(VALUE); at >= 0; at = bytes.indexOf(VALUE, at)) flips += bytes.write('=', at)
    writeFileSync(path, bytes)
  }
  assert.ok(flips > 0, `the value is in the ${part}`)
}

/** A linearizable read from the member's own state. @param {LocalMember} member @param {string} key */
async function readAt({ endpoint, name }, key) {
  const read = async () => {
    const response = await fetch(`http://${endpoint}/v3/kv/range`, { method: 'POST', body: JSON.stringify({ key: btoa(key) }) })
    return response.ok ? response.text() : null
  }
  const body = await until(() => read().catch(() => null), { what: `a read at ${name}`, timeoutMs: TIMEOUT_MS, intervalMs: 200 })
  return atob(JSON.parse(body).kvs?.[0].value ?? '')
}

/** @param {LocalMember} member @param {string} text */
const logged = ({ logFile }, text) => until(() => readFileSync(logFile, 'utf8').includes(text), { what: text, timeoutMs: TIMEOUT_MS })

test('one member with an intact state repairs the others, although they have the longer logs', async (context) => {
  const { cluster, store, stopAll } = await started(context, 3)
  const isCompacted = () =>
    cluster.members.every(({ dataDir }) => !readdirSync(dataDir).some((name) => name.startsWith('wal-0000000000000001.')))
  await until(() => store.put('large', Buffer.alloc(512 * 1024)).then(isCompacted), { what: 'log compaction', timeoutMs: TIMEOUT_MS })
  const good = cluster.member('n1')
  const damaged = cluster.members.filter((member) => member !== good)
  await readAt(good, 'key')
  await cluster.stop(good, TIMEOUT_MS)
  await store.put('late', 'only in two logs')
  await stopAll()
  for (const member of damaged) damage(member, 'state')
  const advice = await cluster.balsactl(['recover', '--dry-run', ...cluster.members.flatMap(({ dataDir }) => ['--data-dir', dataDir])])
  assert.match(advice.err, /can repair[^]*Start/)
  await cluster.start(good)
  for (const member of damaged) {
    await cluster.start(member)
    assert.deepEqual([await readAt(member, 'key'), await readAt(good, 'late')], [VALUE, 'only in two logs'])
    await logged(member, 'storage is corrupt')
    assert.ok(!readdirSync(member.dataDir).some((name) => /^wal-.*\.damaged$/.test(name)), `${member.name} has kept its log`)
  }
})

test('a single node opens with a warning if an applied log entry is damaged', async (context) => {
  const { cluster, store, stopAll } = await started(context, 1)
  const member = cluster.member('n1')
  await stopAll()
  damage(member, 'log')
  assert.match((await cluster.balsactl(['doctor', '--data-dir', member.dataDir])).out, /CORRUPT[^]*from its own files/)
  await cluster.start(member)
  await logged(member, 'dropped damaged log entries')
  await store.put('later', 'too')
  await cluster.kill(member)
  await cluster.start(member)
  assert.deepEqual([await readAt(member, 'key'), await readAt(member, 'later')], [VALUE, 'too'])
})

test('a cluster starts in place from volume snapshots taken at different times', async (context) => {
  const { cluster, store, stopAll } = await started(context, 3)
  for (const member of cluster.members) {
    await store.put('newest', member.name)
    await readAt(member, 'newest')
    await cluster.stop(member, TIMEOUT_MS)
    cpSync(member.dataDir, `${member.dataDir}.copy`, { recursive: true })
    await cluster.start(member)
    await cluster.ready(member, TIMEOUT_MS)
  }
  await store.put('newest', 'after the last snapshot')
  await store.close()
  await stopAll()
  for (const { dataDir } of cluster.members) {
    rmSync(dataDir, { recursive: true })
    cpSync(`${dataDir}.copy`, dataDir, { recursive: true })
  }
  /** @param {LocalMember} member @param {string[]} flags */
  const accept = ({ dataDir }, ...flags) => cluster.balsactl(['recover', '--accept-rollback', '--data-dir', dataDir, ...flags])
  const first = cluster.member('n1')
  const identity = readFileSync(join(first.dataDir, 'identity'))
  assert.equal((await accept(first, '--bump-revision', '5')).code, 2)
  assert.equal(JSON.parse((await accept(first, '--dry-run', '-o', 'json')).out).accepted, false)
  assert.deepEqual(readFileSync(join(first.dataDir, 'identity')), identity)
  for (const member of cluster.members) assert.match((await accept(member)).out, /^Accepted the rollback/)
  for (const member of cluster.members) await cluster.start(member)
  for (const member of cluster.members) {
    assert.equal(await readAt(member, 'newest'), 'n3')
    assert.doesNotMatch(readFileSync(member.logFile, 'utf8'), /storage is corrupt/)
  }
})
