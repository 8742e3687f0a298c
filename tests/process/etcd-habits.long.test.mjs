// @ts-check
/** Procedures that etcd operators use work with the same flags and give the same result. */
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from 'balsa'
import { execute } from '../compat/checks.mjs'
import { BALSACTL, until } from '../support/local-cluster.mjs'
import { root } from '../../scripts/processes.mjs'
import { balsad, call, credentials, freeUrl, request, scratch, tlsFlags, writeEverywhere } from './deployment.mjs'

/** @param {string} cwd @param {...string} flags */
async function single(cwd, ...flags) {
  const [url, peer] = [await freeUrl(), await freeUrl()]
  const running = await balsad(cwd, [`--listen-client-urls=${url}`, `--listen-peer-urls=${peer}`, ...flags])
  const ctl = (/** @type {string} */ line, input = '') =>
    execute(process.execPath, [BALSACTL, ...line.split(' '), '--timeout=50s'], { cwd, input, env: { BALSA_ENDPOINTS: url } })
  return { url, peer, running, ctl }
}

test("a backup in etcd's format, restored without a name, starts under the deployment's flags", async (t) => {
  const cwd = scratch(t)
  const { ctl, url, running } = await single(cwd, '--snapshot-format=etcd')
  await ctl('put a 1')
  await call(url, 'auth/user/add', { name: 'root', password: 'pw' })
  await call(url, 'auth/user/grant', { user: 'root', role: 'root' })
  assert.equal((await ctl('snapshot save backup')).err, '')
  assert.match(readFileSync(join(cwd, 'backup'), 'latin1'), /\$2a\$10\$.*authUsers/s)
  assert.equal((await ctl('--data-dir new snapshot restore backup --wal-dir wal --initial-memory-map-size 0 -w simple')).err, '')
  const restored = await single(cwd, '--name=m', '--data-dir=new', '--wal-dir=wal', `--initial-cluster-token=${'t'.repeat(300)}`)
  assert.equal((await restored.ctl('get a')).out, '1\n')
  const listed = async () => (await call(restored.url, 'cluster/member/list', {})).members[0]
  await until(async () => (await listed()).name === 'm', { what: 'the new name' })
  assert.deepEqual((await listed()).peerURLs, [restored.peer])
  assert.match((await ctl('snapshot restore backup --data-dir other --wal-dir wal')).err, /wal is not empty/)

  void running.end('SIGHUP')
  await call(url, 'auth/enable', {})
  const migrated = await ctl(`migrate --from ${url} --from-user root:pw --to ${restored.url} --force --once --finish`)
  assert.match(migrated.err + migrated.out, /the source has authentication, but the target has none.*both are equal/s)
})

test('a member accepts a new name and peer URL only after a member update', async (t) => {
  const cwd = scratch(t)
  const place = async (/** @type {string} */ name) => ({ name, dataDir: name, url: await freeUrl(), peer: await freeUrl() })
  const [a, b, c] = [await place('a'), await place('b'), await place('c')]
  const moved = { ...(await place('d')), dataDir: 'c' }
  const start = (/** @type {typeof a} */ { name, dataDir, url, peer }, third = c) =>
    balsad(cwd, [
      ...[`--name=${name}`, `--data-dir=${dataDir}`, `--listen-client-urls=${url}`, `--listen-peer-urls=${peer}`],
      `--initial-cluster=${[a, b, third].map((member) => `${member.name}=${member.peer}`).join()}`,
    ])
  const [, , third] = await Promise.all([start(a), start(b), start(c)])
  /** @returns {Promise<{ ID: string, name: string }[]>} */
  const members = async () => (await call(a.url, 'cluster/member/list', {})).members
  const ID = (await members()).find(({ name }) => name === 'c')?.ID
  await third.end()
  await assert.rejects(start(moved, moved), /belongs to member c, this is member d/)
  const update = () => call(a.url, 'cluster/member/update', { ID, peerURLs: [moved.peer] }).catch(() => false)
  await until(update, { what: 'the member update', intervalMs: 200 })
  await start(moved, moved)
  await until(async () => (await members()).find((member) => member.ID === ID)?.name === 'd', { what: 'the new name' })
})

test('the gateway reports the effective limit when --max-request-bytes exceeds the maximum', async (t) => {
  const { url } = await single(scratch(t), '--max-request-bytes=33554432')
  const body = JSON.stringify({ key: btoa('k'), value: Buffer.alloc(11e6).toString('base64') })
  const response = await fetch(`${url}/v3/kv/put`, { method: 'POST', body })
  assert.match(await response.text(), /request is too large \(the limit is 10485760 bytes/)
})

test("balsad refuses to create an empty store when etcd's default data directory exists", async (t) => {
  const cwd = scratch(t)
  mkdirSync(join(cwd, 'default.etcd/member/wal'), { recursive: true })
  await assert.rejects(single(cwd), /default\.etcd holds the data of etcd.*balsactl snapshot restore/)
  assert.deepEqual(readdirSync(cwd), ['default.etcd'])
  await (await single(cwd, '--data-dir=default.balsa')).running.end()
  assert.match((await single(cwd)).running.err, /the store in default\.balsa is used/)
})

test('one port serves http and https, and the metrics count what it served', async (t) => {
  const pem = (/** @type {string} */ name) => join(root, 'packages/host/src/testdata/tls', name)
  const files = { ca: pem('ca.pem'), cert: pem('client.pem'), key: pem('client.key') }
  const plain = await freeUrl()
  const secure = plain.replace('http', 'https')
  await single(scratch(t), `--listen-client-urls=${secure},${plain}`, ...tlsFlags(files))
  await writeEverywhere([plain, secure], credentials(files))
  await assert.rejects(request(secure, '/health', { tls: { ca: readFileSync(files.ca) } }))
  await call(plain, 'kv/txn', { success: [{ request_delete_range: { key: 'YQ==' } }] })
  assert.deepEqual([(await request(plain, '/health')).status, (await request(plain, '/health', { body: '' })).status], [200, 405])
  const { text } = await request(plain, '/metrics')
  assert.deepEqual(text.match(/(?<=^etcd_mvcc_)\w+_total .*/gm), ['put_total 2', 'delete_total 1', 'range_total 2', 'txn_total 1'])
  for (const line of [/^etcd_server_health_success 1$/m, /^process_open_fds [1-9]/m, /^etcd_server_slow_apply_total \d/m])
    assert.match(text, line)
})

test('raised request limits apply to every shape of transaction, and to balsactl', async (t) => {
  const cwd = scratch(t)
  const { url, ctl } = await single(cwd, '--max-txn-ops=999999', '--max-request-bytes=33554432', '--election-timeout=5000')
  const keys = (/** @type {number} */ count) => Array.from({ length: count }, (_, at) => btoa(`k${at}`))
  const puts = (/** @type {number} */ count) => keys(count).map((key) => ({ request_put: { key, value: key } }))
  const gets = (/** @type {number} */ count) => keys(count).map((key) => ({ request_range: { key } }))
  for (const txn of [
    { compare: keys(400).map((key) => ({ key })), success: puts(400), failure: gets(400) },
    { success: [...gets(1100), ...puts(1)] },
    { success: puts(6000).map((put) => ({ request_txn: { success: [put] } })) },
  ])
    assert.equal((await call(url, 'kv/txn', txn)).responses.length, txn.success.length)
  const store = await connect({ endpoints: [url], protocol: 'etcd', deadlineMs: 60_000 })
  t.after(() => store.close())
  const write = (/** @type {number} */ count) =>
    store.transaction({ success: keys(count).map((key) => ({ type: 'put', key, value: 'v' })) })
  await write(13_000)
  await assert.rejects(call(url, 'kv/txn', { success: puts(17_000) }), /the limit is 16384/)
  await assert.rejects(call(url, 'kv/put', { key: btoa('k'.repeat(9216)) }), /the limit is 8192/)

  const value = 'x'.repeat(8_000_000)
  assert.equal((await ctl('put big/1 -', value)).err, '')
  writeFileSync(join(cwd, 'lines'), ['small', value, value].map((each, at) => `{"key":"big/${at + 2}","value":"${each}"}\n`).join(''))
  assert.equal((await ctl('import lines')).out, 'imported 3 keys\n')
  assert.ok((await ctl('export --prefix big/')).out.length > 3 * value.length)
  await assert.rejects(store.delete({ prefix: 'big/' }, { previous: true }), { code: 'TOO_LARGE', message: /a response of 20971520 bytes/ })
  const usual = await single(cwd, '--name=usual')
  assert.match((await usual.ctl('import lines')).err, /"big\/3".*--max-request-bytes/)
  assert.equal((await usual.ctl('get big/2')).out, '')
})
