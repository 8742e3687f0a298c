// @ts-check
/**
 * Checks that the `balsactl` commands in docs/backup.md work on a real member. Each command runs as documented, but with this test's paths,
 * and with added flags such as the member list.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { connect } from '../../packages/balsa/dist/index.js'
import { LocalCluster, until } from '../support/local-cluster.mjs'
import { root } from '../../scripts/processes.mjs'
import { codeOf } from '../docs/blocks.mjs'

const directory = mkdtempSync(join(tmpdir(), 'balsa-backup-'))
// With a retention, the history does not give way to the quota.
const flags = ['--quota-backend-bytes', '8000000', '--auto-compaction-retention', '1h']
const cluster = await LocalCluster.start({ directory, size: 1, flags })
const member = cluster.member('n1')
const initialCluster = ['--initial-cluster', `n1=http://127.0.0.1:${member.peerPort}`]
const lines =
  [
    codeOf('docs/backup.md#back-up', 'sh', 0),
    codeOf('docs/backup.md#restore', 'sh', 0),
    codeOf('docs/backup.md#recover-from-a-lost-quorum', 'sh', 0),
    codeOf('docs/backup.md#restore-a-snapshot-of-etcd', 'sh', 0),
  ]
    .join('')
    .replaceAll('\\\n', '')
    .match(/^ *balsactl .*/gm) ?? []

after(async () => {
  await cluster.close()
  rmSync(directory, { recursive: true, force: true })
})

/** @param {string} part selects the documented command @param {string[]} more */
async function documented(part, ...more) {
  const words = (lines.find((line) => `${line}\n`.includes(part)) ?? assert.fail(part)).trim().split(/ +/).slice(1)
  const args = words.map((word) =>
    word.endsWith('.balsa') ? member.dataDir : /\.(snapshot|db)$/.test(word) ? join(directory, word) : word,
  )
  const { code, err } = await cluster.balsactl([...args, ...more])
  assert.equal(code, 0, err)
}

/** @param {string} path @param {object} body @param {string} [token] */
async function call(path, body, token) {
  const headers = { connection: 'close', ...(token === undefined ? {} : { authorization: token }) }
  const response = await fetch(`http://${member.endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body), headers })
  return { ok: response.ok, ...JSON.parse(await response.text()) }
}

async function start() {
  await cluster.start(member)
  await cluster.ready(member)
}

/** The revision that docs/backup.md gives for this moment. */
const clockRevision = () => (Date.now() - Date.UTC(2026, 0)) * 100

/** Checks the revision at which the member has started, and returns the next. @param {number} least @param {number} most */
async function expectBumped(least, most) {
  const revision = Number((await call('maintenance/status', {})).header.revision) + 1
  assert.ok(revision > least && revision <= most + 1, `revision ${revision} follows one from ${least} to ${most}`)
  const store = await connect({ endpoints: cluster.endpoints })
  try {
    assert.equal((await store.get('a'))?.modRevision, 2)
    await assert.rejects(store.get('a', { revision: revision - 2 }), { code: 'COMPACTED' })
    assert.equal((await store.put('b', '1')).revision, revision)
    return revision
  } finally {
    await store.close()
  }
}

test('restore and recover raise the revision, and treat earlier revisions as compacted', async () => {
  await call('kv/put', { key: btoa('a') })
  await documented('snapshot save')
  await documented('snapshot status')
  await cluster.kill(member)
  rmSync(member.dataDir, { recursive: true })
  const beforeRestore = clockRevision()
  await documented('restore backup.snapshot', ...initialCluster)
  await start()
  const restored = await expectBumped(beforeRestore, clockRevision())
  const { clusterId } = await cluster.status(member)
  await cluster.kill(member)
  await documented('--dry-run', '--force')
  await documented('n3.balsa\n', '--force', '--yes', clusterId)
  await start()
  await expectBumped(restored + 1_000_000, Math.max(restored + 1_000_000, clockRevision()))
})

test('a TTL request for a lease adds nothing to the log', async () => {
  const { ID } = await call('lease/grant', { TTL: 600 })
  const ttl = async () => Number((await call('lease/timetolive', { ID })).TTL)
  await cluster.settledLeader()
  const { raftIndex } = await call('maintenance/status', {})
  const first = await ttl()
  await until(async () => (await ttl()) < first, { what: 'the TTL to count down' })
  assert.equal((await call('maintenance/status', {})).raftIndex, raftIndex)
})

test('a write succeeds right after compacting, defragmenting and clearing the quota alarm', async () => {
  const put = () => call('kv/put', { key: btoa('large'), value: btoa('x'.repeat(500_000)) })
  await until(async () => !(await put()).ok, { what: 'the quota to be exceeded' })
  const { header, alarms } = await call('maintenance/alarm', {})
  assert.ok((await call('kv/compaction', { revision: header.revision })).ok)
  assert.ok((await call('maintenance/defragment', {})).ok)
  assert.ok((await call('maintenance/alarm', { ...alarms[0], action: 'DEACTIVATE' })).ok)
  assert.ok((await put()).ok)
})

test('the users of an etcd snapshot log in and keep their permissions', async () => {
  await cluster.kill(member)
  rmSync(member.dataDir, { recursive: true })
  writeFileSync(join(directory, 'etcd.db'), gunzipSync(readFileSync(join(root, 'packages/node/src/restore/testdata/etcd.db.gz'))))
  const beforeRestore = clockRevision()
  await documented('restore etcd.db', ...initialCluster)
  await start()
  for (const login of [
    { name: 'app', password: 'password' },
    { name: 'certified', password: '' },
  ])
    assert.match((await call('auth/authenticate', login)).message, /authentication failed/)
  const { token } = await call('auth/authenticate', { name: 'app', password: 'pässword' })
  const { header, prev_kv } = await call('kv/put', { key: btoa('app/a'), prev_kv: true }, token)
  assert.ok(Number(header.revision) > beforeRestore && Number(header.revision) <= clockRevision(), header.revision)
  assert.deepEqual([prev_kv.mod_revision, prev_kv.version], ['7', '3'])
  assert.match((await call('kv/put', { key: btoa('large') }, token)).message, /permission denied/)
  const rotated = await cluster.balsactl(['auth', 'enable', '--user', 'root:root-password'])
  assert.equal(rotated.code, 0, rotated.err)
  assert.equal((await call('kv/put', { key: btoa('app/a') }, token)).ok, false)
})
