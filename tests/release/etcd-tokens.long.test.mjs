// @ts-check
/**
 * Tests JWTs after release 0.2.0 has restored an etcd snapshot. That restore resets the auth revision to 1, which is lower than the
 * revision in any JWT that etcd issued.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHmac, randomBytes } from 'node:crypto'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { BALSAD, until } from '../support/local-cluster.mjs'
import { HOST } from '../support/ports.mjs'
import { root } from '../../scripts/processes.mjs'
import { releasedBuild } from './released-build.mjs'
import { startCluster } from './support.mjs'

const SNAPSHOT = join(root, 'packages/node/src/restore/testdata/etcd.db.gz')
/** The auth revision of etcd when it saved the snapshot. */
const ETCD_REVISION = 9

/** A JWT with etcd's claims. @param {string} key @param {string} username @param {number} revision */
function etcdToken(key, username, revision) {
  const claims = { username, revision, exp: Math.floor(Date.now() / 1000) + 3600 }
  const body = [{ alg: 'HS256', typ: 'JWT' }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return `${body}.${createHmac('sha256', key).update(body).digest('base64url')}`
}

test("a password change revokes etcd's JWTs in a store that 0.2.0 restored", { timeout: 150_000 }, async (t) => {
  const release = releasedBuild('0.2.0')
  const cluster = await startCluster(t, { size: 1, program: release.balsad })
  const member = cluster.member('n1')
  const [snapshot, keyFile] = [join(dirname(member.dataDir), 'etcd.db'), join(dirname(member.dataDir), 'jwt.key')]
  const key = randomBytes(32).toString('hex')
  writeFileSync(keyFile, key)
  writeFileSync(snapshot, gunzipSync(readFileSync(SNAPSHOT)))
  member.flags = [`--auth-token=jwt,sign-method=HS256,priv-key=${keyFile}`]

  await cluster.stop(member)
  rmSync(member.dataDir, { recursive: true })
  const place = ['--name=n1', `--data-dir=${member.dataDir}`, `--initial-cluster=n1=http://${HOST}:${member.peerPort}`]
  execFileSync(process.execPath, [release.balsactl, 'snapshot', 'restore', snapshot, ...place], { stdio: 'pipe' })

  /** @param {string} program */
  const run = async (program) => {
    await cluster.start(Object.assign(member, { program }))
    await cluster.ready(member)
  }
  /** @param {string} path @param {object} body */
  const post = (path, body, token = '') =>
    fetch(`http://${member.endpoint}/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
      headers: token === '' ? {} : { Authorization: token },
    })
  const put = async (/** @type {string} */ token) => (await post('kv/put', { key: btoa('app/a'), value: btoa('4') }, token)).status
  /** @param {string} name @param {string} password @returns {Promise<string>} */
  const login = async (name, password) => /** @type {any} */ (await (await post('auth/authenticate', { name, password })).json()).token

  // Three tokens from etcd: one revoked before the snapshot, one current at the snapshot, and one issued after it.
  const earlier = [ETCD_REVISION - 1, ETCD_REVISION, ETCD_REVISION + 100].map((revision) => etcdToken(key, 'app', revision))
  await run(release.balsad)
  earlier.push(await login('app', 'pässword'))
  assert.deepEqual(await Promise.all(earlier.map(put)), [200, 200, 200, 200])

  await cluster.stop(member)
  await run(BALSAD)
  await until(async () => (await cluster.status(member))?.clusterVersion >= 4, { what: 'cluster version 4' })
  const rootToken = etcdToken(key, 'root', ETCD_REVISION)
  assert.equal((await post('auth/user/changepw', { name: 'app', password: 'new' }, rootToken)).status, 200)

  const check = async () => {
    assert.deepEqual(await Promise.all(earlier.map(put)), [401, 401, 401, 401])
    assert.deepEqual([await put(await login('app', 'new')), await put(rootToken)], [200, 200])
  }
  await check()
  await cluster.stop(member)
  await run(BALSAD)
  await check()
})
