/** Tests that data written by the real programs of each release opens without loss. */
import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect, openStore } from 'balsa'
import { succeed } from '../compat/checks.mjs'
import { BALSAD, until } from '../support/local-cluster.mjs'
import { RELEASES, releasedBuild } from './released-build.mjs'
import { startCluster } from './support.mjs'

const builds = await Promise.all(
  RELEASES.map(async (name) => ({ name, ...releasedBuild(name), old: await import(releasedBuild(name).index) })),
)
const login = { user: 'root', password: 'secret' }
const keyOf = (number) => `app/${String(number).padStart(5, '0')}`

async function using(opening, work) {
  const store = await opening
  try {
    return await work(store)
  } finally {
    await store.close()
  }
}

async function putAll(store, numbers, value) {
  for (let at = 0; at < numbers.length; at += 200)
    await Promise.all(numbers.slice(at, at + 200).map((number) => store.put(keyOf(number), value)))
}

async function fill(store, keys = 300) {
  await putAll(
    store,
    Array.from({ length: keys }, (_, number) => number),
    'first',
  )
  await store.append(keyOf(1), ', appended')
  await store.delete(keyOf(2))
  await store.put(Uint8Array.of(0, 255), Buffer.alloc(100_000, 7))
  await store.put(`long/${'k'.repeat(3000)}`, '')
  await store.put('leased', 'x', { lease: (await store.grantLease(3_600_000)).id })
}

/** Returns the leases, and all keys with their metadata, both now and at an old revision. */
async function contents(store) {
  const entries = []
  for (const options of [{}, { revision: 100 }]) {
    for await (const { key, value, createRevision, modRevision, version, lease } of store.entries({ prefix: '' }, options))
      entries.push([Buffer.from(key).toString('hex'), Buffer.from(value).toString('hex'), createRevision, modRevision, version, lease])
  }
  assert.ok(entries.length > 300)
  return { entries, leases: await store.leases() }
}

async function oldMemberWithUsers(t, { old, ...release }) {
  const cluster = await startCluster(t, { size: 1, program: release.balsad })
  const { endpoints } = cluster
  const expected = await using(old.connect({ endpoints }), async (store) => (await fill(store), contents(store)))
  for (const { path, ...message } of [
    { path: 'user/add', name: 'root', password: 'secret' },
    { path: 'user/grant', user: 'root', role: 'root' },
    { path: 'user/add', name: 'app', password: 'other' },
    { path: 'role/add', name: 'reader' },
    { path: 'role/grant', name: 'reader', perm: { permType: 'READ', key: btoa('app/'), range_end: btoa('app0') } },
    { path: 'user/grant', user: 'app', role: 'reader' },
    { path: 'enable' },
  ]) {
    const response = await fetch(`http://${endpoints[0]}/v3/auth/${path}`, { method: 'POST', body: JSON.stringify(message) })
    assert.equal(response.status, 200, await response.text())
  }
  return { cluster, member: cluster.members[0], expected }
}

async function startWith(cluster, program) {
  const [member] = cluster.members
  member.program = program
  await cluster.start(member)
  await cluster.ready(member)
}

async function verifyWithUsers(cluster, expected) {
  const { endpoints } = cluster
  await startWith(cluster, BALSAD)
  await using(connect({ endpoints, login }), async (store) => {
    assert.deepEqual(await contents(store), expected)
    // A 0.1.0 client lists leases when it connects, so the member must allow that. The current client is denied the same call.
    const app = { endpoints, protocol: 'etcd', login: { user: 'app', password: 'other' } }
    const { id } = await store.grantLease(60_000)
    assert.deepEqual(await using(builds[0].old.connect(app), (client) => client.leases()), [id])
    await using(connect(app), (client) => assert.rejects(client.leases(), { code: 'PERMISSION_DENIED' }))
    await store.revokeLease(expected.leases[0])
    assert.equal(await store.get('leased'), null)
  })
  await using(connect({ endpoints, login: { user: 'app', password: 'other' } }), async (store) => {
    assert.equal((await store.get(keyOf(1))).text(), 'first, appended')
    await assert.rejects(store.put(keyOf(1), 'x'), { code: 'PERMISSION_DENIED' })
  })
}

for (const release of builds) {
  for (const ending of ['stop', 'kill']) {
    test(`${release.name}: opens a data directory with users and leases after a ${ending}`, async (t) => {
      const { cluster, member, expected } = await oldMemberWithUsers(t, release)
      await cluster[ending](member)
      await verifyWithUsers(cluster, expected)
    })
  }

  test(`${release.name}: restores a backup with users and leases`, async (t) => {
    const { cluster, member, expected } = await oldMemberWithUsers(t, release)
    const file = `${member.dataDir}.snapshot`
    await succeed([process.execPath, release.balsactl, '--endpoints', member.endpoint, '--user', 'root:secret', 'snapshot', 'save', file])
    await cluster.kill(member)
    await rm(member.dataDir, { recursive: true })
    const members = `n1=http://127.0.0.1:${member.peerPort}`
    const { code, err } = await cluster.balsactl([
      'snapshot',
      'restore',
      file,
      '--name',
      'n1',
      '--data-dir',
      member.dataDir,
      '--initial-cluster',
      members,
    ])
    assert.equal(code, 0, err)
    await verifyWithUsers(cluster, expected)
  })

  test(`${release.name}: opens the directory of an embedded store`, async (t) => {
    const dataDir = await mkdtemp(join(tmpdir(), 'balsa-release-'))
    t.after(() => rm(dataDir, { recursive: true, force: true }))
    const expected = await using(release.old.openStore({ dataDir }), async (store) => (await fill(store), contents(store)))
    assert.deepEqual(await using(openStore({ dataDir }), contents), expected)
  })
}

test('0.3.0: expiring keys keep their leases and their remaining time', async (t) => {
  const dataDir = await mkdtemp(join(tmpdir(), 'balsa-release-'))
  t.after(() => rm(dataDir, { recursive: true, force: true }))
  const { old } = builds.find(({ name }) => name === '0.3.0')
  const lease = await using(old.openStore({ dataDir }), async (store) => {
    await store.put('lasting', 'v', { ttlMs: 3_600_000 })
    await store.put('brief', 'v', { ttlMs: 2000 })
    return (await store.get('lasting')).lease
  })
  await using(openStore({ dataDir }), async (store) => {
    await until(async () => (await store.get('brief')) === null, { what: 'the key to expire' })
    assert.equal((await store.get('lasting')).lease, lease)
    const { ttlMs, remainingMs } = await store.leaseInfo(lease)
    assert.ok(ttlMs === 3_600_000 && remainingMs > 3_000_000 && remainingMs < ttlMs - 1000, `${remainingMs} of ${ttlMs} ms`)
    assert.equal(await store.touch('lasting', 60_000), true)
  })
})

test('0.1.0: opens a data directory with a non-empty change buffer', async (t) => {
  const [{ old, ...release }] = builds
  const cluster = await startCluster(t, { size: 1, program: release.balsad })
  const { endpoints } = cluster
  const [member] = cluster.members
  await using(old.connect({ endpoints }), (store) => fill(store, 5000))
  await cluster.stop(member)

  // Lower the thresholds, so that hundreds of writes fill the change buffer instead of millions. They do not affect the file format.
  const host = join(release.root, 'packages/host/dist')
  const eager = `${member.dataDir}-balsad.mjs`
  await writeFile(
    eager,
    `import { THRESHOLDS } from ${JSON.stringify(join(host, 'lmdb/lmdb-options.js'))}
THRESHOLDS.threadChanges = 10
Object.assign(THRESHOLDS.buffer, { heavyChanges: 10, scatteredKeys: 4, runChanges: 32 })
await import(${JSON.stringify(join(release.root, 'packages/balsa/dist/bin/balsad.js'))})`,
  )
  await startWith(cluster, eager)
  const expected = await using(old.connect({ endpoints }), async (store) => {
    await putAll(
      store,
      Array.from({ length: 250 }, (_, at) => 20 * at),
      'second',
    )
    await store.delete(keyOf(1010))
    return contents(store)
  })
  await cluster.stop(member)
  const { LmdbBackend, NodeFileSystem } = await import(join(host, 'index.js'))
  const tables = await LmdbBackend.open({ fileSystem: new NodeFileSystem(), directory: join(member.dataDir, 'tables') })
  const { bufferedChanges } = tables
  await tables.close({ flush: false })
  assert.ok(bufferedChanges > 0, 'the change buffer is in use')

  await startWith(cluster, BALSAD)
  assert.deepEqual(await using(connect({ endpoints }), contents), expected)
})
