/** Fixtures of a single `balsad`. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { root } from '../../../scripts/processes.mjs'
import { LocalCluster } from '../../support/local-cluster.mjs'
import { contents, keyOf, LASTING_MS, READER, ROOT, using } from '../fixture-programs.mjs'
import { assertUnapplied, fill, UNAPPLIED } from './keys.mjs'

/** Below the ports of the tests, so that an address in a fixture is never that of a test's member. */
export const BASE_PORT = 11_000

export async function startOld({ balsad }, options) {
  const flags = ['--heartbeat-interval=100', '--election-timeout=1000', ...(options.flags ?? [])]
  const cluster = await LocalCluster.start({ directory: resolve(), program: balsad, basePort: BASE_PORT, ...options, flags })
  process.once('exit', () => void cluster.close())
  return cluster
}

export const balsactl = (old, ...args) => execFileSync(process.execPath, [old.balsactl, ...args], { maxBuffer: 2 ** 26 })

export async function restart(cluster, member) {
  await cluster.start(member)
  await cluster.ready(member, 120_000)
}

async function addUsers(endpoint) {
  for (const { path, ...message } of [
    { path: 'user/add', name: ROOT.user, password: ROOT.password },
    { path: 'user/grant', user: ROOT.user, role: 'root' },
    { path: 'user/add', name: READER.user, password: READER.password },
    { path: 'role/add', name: 'reader' },
    { path: 'role/grant', name: 'reader', perm: { permType: 'READ', key: btoa('app/'), range_end: btoa('app0') } },
    { path: 'user/grant', user: READER.user, role: 'reader' },
    { path: 'enable' },
  ]) {
    const response = await fetch(`http://${endpoint}/v3/auth/${path}`, { method: 'POST', body: JSON.stringify(message) })
    assert.equal(response.status, 200, await response.text())
  }
}

/** A member with users: its directory after a stop, a backup and an export of it, and the directory after more writes and a kill. */
export async function member(old) {
  const cluster = await startOld(old, { size: 1 })
  const [[n1], { endpoints }] = [cluster.members, cluster]
  await using(old.balsa.connect({ endpoints }), async (store) => {
    await fill(store)
    if (old.isAtLeast('0.3.0')) await store.put('lasting', 'v', { ttlMs: LASTING_MS })
  })
  await addUsers(n1.endpoint)
  const stopped = await using(old.balsa.connect({ endpoints, login: ROOT }), contents)
  const asRoot = ['--endpoints', n1.endpoint, '--user', `${ROOT.user}:${ROOT.password}`, '--timeout', '60s']
  balsactl(old, ...asRoot, 'snapshot', 'save', 'backup')
  if (old.isAtLeast('0.2.0')) writeFileSync('export.jsonl', balsactl(old, ...asRoot, 'export'))
  await cluster.stop(n1, 60_000)
  execFileSync('cp', ['-a', 'n1', 'stopped'])

  await restart(cluster, n1)
  const store = await old.balsa.connect({ endpoints, login: ROOT })
  await store.put(keyOf(3), 'second')
  await store.delete(keyOf(4))
  await store.put('last', UNAPPLIED)
  const [killed, { stateHash, stateHashIndex }] = await Promise.all([contents(store), cluster.status(n1)])
  await cluster.kill(n1)
  assertUnapplied('n1')
  renameSync('n1', 'killed')
  return { stopped, killed, stateHash, stateHashIndex }
}

/** A killed member whose log is in the directory `wal`. */
export async function walDir(old) {
  const cluster = await startOld(old, { size: 1, flags: ['--wal-dir', 'wal'] })
  const store = await old.balsa.connect({ endpoints: cluster.endpoints })
  await fill(store)
  await store.put('last', UNAPPLIED)
  const expected = await contents(store)
  await cluster.kill(cluster.members[0])
  assertUnapplied('n1', 'wal')
  return expected
}

/** A stopped member that was restored from etcd's snapshot, which set the auth revision to 1. */
export async function etcdRestore(old) {
  const cluster = await startOld(old, { size: 1 })
  const [n1] = cluster.members
  await cluster.stop(n1, 60_000)
  rmSync('n1', { recursive: true })
  writeFileSync('etcd.db', gunzipSync(readFileSync(join(root, 'packages/node/src/restore/testdata/etcd.db.gz'))))
  balsactl(old, 'snapshot', 'restore', 'etcd.db', '--name=n1', '--data-dir=n1', `--initial-cluster=n1=http://127.0.0.1:${n1.peerPort}`)
  rmSync('etcd.db')
  await restart(cluster, n1)
  await cluster.stop(n1, 60_000)
}
