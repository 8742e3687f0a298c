// @ts-check
/** Restores Balsa's backup (in etcd's format) on real etcd, and then etcd's backup on Balsa. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { BALSACTL, BALSAD } from '../support/local-cluster.mjs'
import { HOST, pickPorts } from '../support/ports.mjs'
import { Running, succeed } from './checks.mjs'
import { etcdFlags, startEtcd } from './etcd-server.mjs'
import { currentEtcd, requireEtcdutl } from './programs.mjs'

export const size = 0
export const prepare = () => currentEtcd().then(requireEtcdutl)

/** @param {string} name */
async function memberNamed(name) {
  const ports = await pickPorts()
  const url = `http://${HOST}:${ports.client}`
  const ctl = (/** @type {string} */ line, input = '') =>
    succeed(['etcdctl', `--endpoints=${url}`, '--dial-timeout=1m', '--command-timeout=1m', '--user=root:pw', ...line.split(' ')], { input })
  /** @param {string} path @param {object} body */
  const post = (path, body, headers = {}) => fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body), headers })
  const login = async (/** @type {string} */ password) =>
    /** @type {any} */ (await (await post('auth/authenticate', { name: 'app', password })).json()).token
  const accepts = async (/** @type {string} */ authorization, key = 'k1') =>
    (await post('kv/put', { key: btoa(key) }, { authorization })).ok
  const dump = async (revision = 0) => {
    const { header, kvs } = JSON.parse(await ctl(`get --from-key a --rev=${revision} -w json`))
    return [header.revision, kvs]
  }
  return { name, ...ports, ctl, login, accepts, dump }
}

/** Writes users, and enough keys for a three-level B+ tree, then compacts. @param {Awaited<ReturnType<typeof memberNamed>>} member */
async function fill({ ctl }) {
  for (const count of [12_000, 700])
    await ctl('txn', `\n${Array.from({ length: count }, (_, at) => `put k${at} ${'v'.repeat(at % 300)}${count}\n`).join('')}\n\n`)
  await ctl('put large', 'x'.repeat(1_000_000))
  const lease = (await ctl('lease grant 900')).split(' ')[1]
  const lines = `del --prefix k2;put leased x --lease=${lease};put large small;del --prefix k3;compact 5;user add root:pw;user grant-role root root`
  const auth =
    'user add app:one;user add bare --no-password;role add app;role grant-permission app readwrite --prefix k;user grant-role app app;auth enable'
  for (const line of `${lines};${auth}`.split(';')) await ctl(line)
  return lease
}

/** @param {{ checks: import('./checks.mjs').Checks, directory: string }} context */
export async function run({ checks, directory }) {
  const at = (/** @type {string} */ name) => join(directory, name)
  const [balsa, etcd, again] = [await memberNamed('balsa'), await memberNamed('etcd'), await memberNamed('again')]
  writeFileSync(at('jwt'), randomUUID())
  const flags = [`--auth-token=jwt,sign-method=HS256,priv-key=${at('jwt')},ttl=1h`, '--max-txn-ops=16000', '--max-request-bytes=9000000']
  const startBalsa = (/** @type {typeof balsa} */ member) =>
    new Running(process.execPath, [BALSAD, ...etcdFlags(directory, member, { flags }), '--snapshot-format=etcd']).until('ready: ', 60_000)
  await startBalsa(balsa)
  const lease = await fill(balsa)
  await checks.check('etcdutl verifies and restores what etcdctl snapshot save gets', async () => {
    await balsa.ctl(`snapshot save ${at('out.db')}`)
    assert.equal(JSON.parse(await succeed(['etcdutl', 'snapshot', 'status', at('out.db'), '-w', 'json'])).revision, 8)
    await succeed(['etcdutl', 'snapshot', 'restore', at('out.db'), '--data-dir', at('etcd')])
  })
  startEtcd(directory, etcd, { flags })
  await checks.check('etcd has the same history and leases', async () => {
    for (const revision of [5, 6, 7, 8]) assert.deepEqual(await etcd.dump(revision), await balsa.dump(revision))
    await assert.rejects(etcd.dump(4), /compacted/)
    assert.match(await etcd.ctl(`lease timetolive --keys ${lease}`), /TTL\(900s\).*\[leased\]/)
  })
  await checks.check('etcd has the same users, passwords and permissions', async () => {
    for (const line of ['user list', 'user get app --detail']) assert.equal(await etcd.ctl(line), await balsa.ctl(line))
    const token = await etcd.login('one')
    assert.deepEqual([await etcd.accepts(token), await etcd.accepts(token, 'other'), await etcd.login('wrong')], [true, false, undefined])
  })
  await checks.check('etcd deletes, compacts and defragments in that file', async () => {
    for (const line of ['del k1 k9', 'compact --physical 10', `snapshot save ${at('compacted.db')}`, 'defrag']) await etcd.ctl(line)
    await succeed(['etcdutl', 'snapshot', 'status', at('compacted.db')])
  })
  await checks.check('back on Balsa a revoked JWT stays revoked, and a password change ends the others', async () => {
    const revoked = await etcd.login('one')
    await etcd.ctl('user passwd app --interactive=false', 'two\n')
    await etcd.ctl(`snapshot save ${at('in.db')}`)
    for (const role of ['a', 'b']) await etcd.ctl(`role add ${role}`)
    const later = await etcd.login('two')
    await succeed([process.execPath, BALSACTL, 'snapshot', 'restore', at('in.db'), '--data-dir', at('again'), '--bump-revision=0'])
    await startBalsa(again)
    assert.deepEqual(await again.dump(), await etcd.dump())
    assert.deepEqual([await again.accepts(revoked), await again.accepts(later)], [false, true])
    await again.ctl('user passwd app --interactive=false', 'three\n')
    assert.equal(await again.accepts(later), false)
  })
}
