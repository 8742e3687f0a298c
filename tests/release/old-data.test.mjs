/** The directories, backups and exports of each release's `balsad` open without loss. */
import assert from 'node:assert/strict'
import { createHmac, randomBytes } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { crc32, NodeFileSystem } from '@balsa/host'
import { formatId } from '@balsa/raft'
import { surveyStore } from '@balsa/raft/internal'
import { connect } from 'balsa'
import { until } from '../support/local-cluster.mjs'
import { HOST } from '../support/ports.mjs'
import { contents, keyOf, LASTING_MS, listing, READER, ROOT, using } from './fixture-programs.mjs'
import { FIXTURES, unpack } from './fixtures.mjs'
import { releasesSince } from './released-build.mjs'
import { clusterOn, startCluster, startUpgraded } from './support.mjs'

const deadlineMs = 60_000

async function memberOn(t, release, fixture, dataDir = 'n1') {
  const { directory, expected } = await unpack(release, fixture)
  const cluster = await clusterOn(t, directory, { size: 1 })
  const member = Object.assign(cluster.members[0], { dataDir: join(directory, dataDir) })
  return { directory, expected, cluster, member, endpoints: cluster.endpoints }
}

async function succeed(cluster, ...args) {
  const { code, err } = await cluster.balsactl(args)
  assert.equal(code, 0, err)
}

async function useWithUsers({ endpoints }, expected) {
  await using(connect({ endpoints, deadlineMs, login: ROOT }), async (store) => {
    assert.deepEqual(await contents(store), expected)
    const { lease } = await store.get('leased')
    assert.equal((await store.leaseInfo(lease)).ttlMs, LASTING_MS)
    await store.revokeLease(lease)
    assert.equal(await store.get('leased'), null)
    await store.append(keyOf(1), ' twice')
  })
  await using(connect({ endpoints, deadlineMs, login: READER }), async (store) => {
    assert.equal((await store.get(keyOf(1))).text(), 'first, appended twice')
    await assert.rejects(store.put(keyOf(1), 'x'), { code: 'PERMISSION_DENIED' })
  })
}

describe('a member with users and leases', { concurrency: 2 }, () => {
  for (const release of FIXTURES.member) {
    for (const ending of ['stopped', 'killed'])
      test(`${release}: opens the directory of a ${ending} member`, async (t) => {
        const { cluster, expected, member } = await memberOn(t, release, 'member', ending)
        await startUpgraded(cluster)
        await useWithUsers(cluster, expected[ending])
        const lmdbFiles = () => readdirSync(join(member.dataDir, 'tables')).filter((name) => /^state-0*[1-9].*\.mdb/.test(name))
        await until(() => lmdbFiles().length === 0, { what: 'the converted LMDB file to be removed' })
      })

    test(`${release}: restores a backup`, async (t) => {
      const { cluster, directory, expected, member } = await memberOn(t, release, 'member')
      const place = ['--name=n1', `--data-dir=${member.dataDir}`, `--initial-cluster=n1=http://${HOST}:${member.peerPort}`]
      await succeed(cluster, 'snapshot', 'restore', join(directory, 'backup'), '--bump-revision=0', ...place)
      await startUpgraded(cluster)
      await useWithUsers(cluster, expected.stopped)
    })
  }
})

for (const release of ['0.2.0', '0.3.0']) {
  test(`${release}: salvage reads a directory that still has its old file names`, async (t) => {
    const { cluster, directory, member } = await memberOn(t, release, 'member', 'killed')
    await succeed(cluster, 'salvage', join(directory, 'salvaged'), '--data-dir', member.dataDir)
    assert.ok(readFileSync(join(directory, 'salvaged')).includes('only the log has this value'))
  })

  test(`${release}: recover keeps the log of a directory that still has its old file names`, async (t) => {
    const { cluster, expected, member } = await memberOn(t, release, 'member', 'killed')
    const { identity } = await surveyStore({ fileSystem: new NodeFileSystem(), directory: member.dataDir, crc32 })
    await succeed(cluster, 'recover', '--bump-revision=0', '--force', '--data-dir', member.dataDir, '--yes', formatId(identity.clusterId))
    await startUpgraded(cluster)
    await useWithUsers(cluster, expected.killed)
  })
}

test('imports the export of each release', async (t) => {
  const cluster = await startCluster(t, { size: 1 })
  const pairs = (lines) => lines.map((line) => line.replace(/ created .*/, ''))
  await using(connect({ endpoints: cluster.endpoints, deadlineMs }), async (store) => {
    for (const release of releasesSince('0.2.0')) {
      const { directory, expected } = await unpack(release, 'member')
      await store.delete({ prefix: '' })
      await succeed(cluster, 'import', '--timeout=60s', join(directory, 'export.jsonl'))
      assert.deepEqual(pairs(await listing(store)), pairs(expected.stopped.current), release)
      assert.ok((await store.getWithTtl('leased')).remainingMs > LASTING_MS / 2, release)
    }
  })
})

for (const release of FIXTURES['wal-dir'])
  test(`${release}: opens a killed member whose log has its own directory`, async (t) => {
    const { cluster, directory, expected, member, endpoints } = await memberOn(t, release, 'wal-dir')
    member.flags = ['--wal-dir', join(directory, 'wal')]
    await startUpgraded(cluster)
    await using(connect({ endpoints, deadlineMs }), (store) => store.put('brief/new', 'v'))
    await cluster.kill(member)
    await startUpgraded(cluster)
    await using(connect({ endpoints, deadlineMs }), async (store) => {
      assert.deepEqual(await contents(store), expected)
      assert.equal((await store.get('brief/new')).text(), 'v')
    })
  })

test('0.1.0: opens a directory with a non-empty change buffer', async (t) => {
  const { cluster, expected, endpoints } = await memberOn(t, '0.1.0', 'change-buffer')
  await startUpgraded(cluster)
  assert.deepEqual(await using(connect({ endpoints, deadlineMs }), contents), expected)
})

/** The auth revision of etcd when it saved the snapshot that 0.2.0 restored. That restore reset it to 1. */
const ETCD_REVISION = 9

/** A JWT with etcd's claims. */
function etcdToken(key, username, revision) {
  const claims = { username, revision, exp: Math.floor(Date.now() / 1000) + 3600 }
  const body = [{ alg: 'HS256', typ: 'JWT' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return `${body}.${createHmac('sha256', key).update(body).digest('base64url')}`
}

test("0.2.0: a password change revokes etcd's JWTs in a store that was restored from etcd", async (t) => {
  const { cluster, directory, member } = await memberOn(t, '0.2.0', 'etcd-restore')
  const [key, keyFile] = [randomBytes(32).toString('hex'), join(directory, 'jwt.key')]
  writeFileSync(keyFile, key)
  member.flags = [`--auth-token=jwt,sign-method=HS256,priv-key=${keyFile}`]
  const post = (path, body, headers = {}) =>
    fetch(`http://${member.endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body), headers })
  const put = async (token) => (await post('kv/put', { key: btoa('app/a'), value: btoa('4') }, { Authorization: token })).status
  const login = async (name, password) => (await (await post('auth/authenticate', { name, password })).json()).token

  // A token of 0.2.0, and three from etcd: one revoked before the snapshot, one current at the snapshot, and one issued after it.
  const earlier = [1, ETCD_REVISION - 1, ETCD_REVISION, ETCD_REVISION + 100].map((revision) => etcdToken(key, 'app', revision))
  const rootToken = etcdToken(key, 'root', ETCD_REVISION)
  await startUpgraded(cluster)
  assert.equal(await put(earlier[2]), 200)
  assert.equal((await post('auth/user/changepw', { name: 'app', password: 'new' }, { Authorization: rootToken })).status, 200)
  for (let starts = 0; starts < 2; starts++) {
    await startUpgraded(cluster)
    for (const token of earlier) assert.equal(await put(token), 401)
    assert.equal(await put(await login('app', 'new')), 200)
    assert.equal(await put(rootToken), 200)
    await cluster.stop(member)
  }
})
