// @ts-check
/** Tests one member with the listeners, TLS options and tokens that etcd deployments use. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, readFileSync, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { hashSync } from 'bcryptjs'
import { connect } from '../../packages/balsa/dist/index.js'
import { TestAuthority } from '../support/certificates.mjs'
import { Running } from '../compat/checks.mjs'
import { sleep, until } from '../support/local-cluster.mjs'
import { balsad, call, credentials, freeUrl, http2Session, request, scratch, tlsFlags, writeEverywhere } from './deployment.mjs'

const ALONE = '--listen-peer-urls=http://localhost:0'
/** A PutRequest of k=v. */
const PUT = Buffer.from('\n\x01k\x12\x01v')

/** Returns the gRPC status of a put. @param {string} url @param {Buffer} compressed @param {import('./deployment.mjs').Tls} [tls] */
async function putGzip(url, compressed, tls = {}) {
  const prefix = Buffer.of(1, 0, 0, 0, 0)
  prefix.writeUInt32BE(compressed.length, 1)
  const headers = { 'content-type': 'application/grpc', 'grpc-encoding': 'gzip' }
  return (await request(url, '/etcdserverpb.KV/Put', { body: Buffer.concat([prefix, compressed]), headers, tls })).headers['grpc-status']
}

test('serves TCP, a Unix socket, an HTTP listener and a metrics listener, also after kill -9', async (t) => {
  const directory = scratch(t)
  const [tcp, http, metrics, unix] = [await freeUrl(), await freeUrl(), await freeUrl(), `unix://${directory}/client.sock`]
  const flags = [ALONE, `--listen-client-urls=${unix},${tcp}`, `--listen-client-http-urls=${http}`, `--listen-metrics-urls=${metrics}`]
  await (await balsad(directory, flags)).end('SIGKILL')
  await balsad(directory, [...flags, '--host-whitelist=localhost,127.0.0.1', '--max-concurrent-streams=7'])
  await writeEverywhere([tcp, unix])
  assert.deepEqual((await call(tcp, 'cluster/member/list', {})).members[0].clientURLs, [tcp, unix])
  assert.equal((await request(tcp, '/version', { headers: { ':authority': 'other.example' } })).status, 421)

  const range = { method: 'POST', body: '{"key":"AA=="}' }
  assert.deepEqual([(await fetch(`${http}/v3/kv/range`, range)).status, (await fetch(`${metrics}/v3/kv/range`, range)).status], [200, 404])
  for (const path of ['/status', '/console', '/readyz/unknown']) assert.equal((await fetch(metrics + path)).status, 404)
  await assert.rejects(putGzip(metrics, gzipSync(PUT)))

  const page = async (/** @type {string} */ path) => (await fetch(metrics + path)).text()
  assert.equal(await page('/livez?verbose'), '[+]serializable_read ok\nok\n')
  assert.equal(await page('/readyz/linearizable_read'), 'ok\n')

  const bodies = [gzipSync(PUT), gzipSync(Buffer.alloc(64 << 20)), gzipSync(PUT).subarray(0, 12)]
  assert.deepEqual(await Promise.all(bodies.map((body) => putGzip(tcp, body))), ['0', '8', '13'])
  assert.equal((await call(tcp, 'kv/range', { key: btoa('k') })).kvs[0].value, btoa('v'))
  for (const code of ['OK', 'ResourceExhausted', 'Internal'])
    assert.match(await page('/metrics'), new RegExp(`^grpc_server_handled_total{grpc_code="${code}",grpc_method="Put",.*} 1$`, 'm'))

  const session = http2Session(tcp)
  assert.equal((await once(session, 'remoteSettings'))[0].maxConcurrentStreams, 7)
  session.destroy()

  await call(tcp, 'maintenance/alarm', { action: 'ACTIVATE', alarm: 'CORRUPT' })
  assert.match(await page('/readyz?verbose'), /^\[-\]data_corruption failed: ALARM CORRUPT/)
  assert.equal(await page('/readyz?exclude=data_corruption'), 'ok\n')
})

test('the gateway streams over HTTP/2 with flow control, and cancels a watch when its client disconnects', async (t) => {
  const url = await freeUrl()
  await balsad(scratch(t), [ALONE, `--listen-client-urls=${url}`])
  const session = http2Session(url)
  const watch = session.request({ ':method': 'POST', ':path': '/v3/watch' })
  let seen = ''
  watch.on('data', (chunk) => (seen += chunk)).write(JSON.stringify({ create_request: { key: btoa('big') } }))
  await until(() => seen.includes('"created":true'), { what: 'the watch' })
  const value = btoa('x'.repeat(1 << 20))
  await call(url, 'kv/put', { key: btoa('big'), value })
  await until(() => seen.includes(value), { what: 'the event' })
  assert.equal((await call(url, 'kv/range', { key: btoa('big') })).kvs[0].value, value)
  session.destroy()
  await until(async () => (await request(url, '/metrics')).text.includes('watcher_total 0'), { what: 'the end of the watch' })
  assert.equal((await request(url, '/v3/kv/put', { body: '{' })).status, 400)
  assert.equal((await request(url, '/v3/none', { body: value, headers: { 'content-length': String(value.length) } })).status, 404)
  assert.equal((await request(url, '/console', { headers: { ':method': 'HEAD' } })).status, 200)
})

test('enforces cipher suites, allowed hosts and revocation, also on open connections', async (t) => {
  const directory = scratch(t)
  const authority = new TestAuthority(directory)
  const [good, revoked] = [credentials(authority.issue('good')), credentials(authority.issue('revoked'))]
  const elsewhere = credentials(authority.issue('elsewhere', { hosts: 'DNS:other.example' }))
  const url = await freeUrl('https')
  await balsad(directory, [
    ALONE,
    `--listen-client-urls=${url}`,
    ...tlsFlags(authority.issue('server', { usage: 'serverAuth' })),
    `--client-crl-file=${authority.revoke('revoked', 'DER')}`,
    '--client-cert-allowed-hostname=localhost',
    '--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256',
  ])
  const only = (/** @type {string} */ ciphers) => ({ ...good, ciphers, maxVersion: /** @type {const} */ ('TLSv1.2') })
  assert.equal(await putGzip(url, gzipSync(PUT), { ...good, minVersion: 'TLSv1.3' }), '0')
  await writeEverywhere([url], only('ECDHE-ECDSA-AES128-GCM-SHA256'))
  assert.equal((await request(url, '/v3/kv/range', { body: '{"key":"AA=="}', headers: { origin: url }, tls: good })).status, 200)
  for (const tls of [revoked, elsewhere, { ca: good.ca }, only('ECDHE-ECDSA-AES256-GCM-SHA384')])
    await assert.rejects(request(url, '/version', { tls }))

  const open = http2Session(url, good).on('error', () => undefined)
  await once(open, 'remoteSettings')
  authority.revoke('good', 'PEM')
  await until(() => open.destroyed, { what: 'the revoked connection to be closed' })
})

test('auto-TLS keeps its private certificate across restarts', async (t) => {
  const directory = scratch(t)
  const url = await freeUrl('https')
  const flags = [ALONE, `--listen-client-urls=${url}`, '--auto-tls']
  await (await balsad(directory, flags)).end()
  const file = join(directory, 'default.balsa/auto-tls-client.pem')
  const tls = { ca: readFileSync(file) }
  await balsad(directory, [...flags, '--enable-grpc-gateway=false'])
  assert.equal(await putGzip(url, gzipSync(PUT), tls), '0')
  assert.equal((await request(url, '/v3/kv/range', { body: '{}', tls })).status, 404)
  assert.equal(statSync(file).mode & 0o077, 0)
})

for (const [type, parts, flag] of /** @type {const} */ ([
  ['simple', 4, '--auth-token-ttl=3'],
  ['JWT', 3, '--auth-token=jwt,sign-method=ES256,priv-key=jwt.key,ttl=3s'],
]))
  test(`${type} tokens expire, and the client logs in again`, async (t) => {
    const directory = scratch(t)
    new TestAuthority(directory).issue('jwt')
    const url = await freeUrl()
    await balsad(directory, [ALONE, `--name=${'n'.repeat(200)}`, `--listen-client-urls=${url}`, flag])
    const root = { name: 'root', password: 'example' }
    await call(url, 'auth/user/add', type === 'JWT' ? root : { name: 'root', hashedPassword: btoa(hashSync(root.password, 4)) })
    await call(url, 'auth/user/grant', { user: 'root', role: 'root' })
    await call(url, 'auth/enable', {})
    const store = await connect({ endpoints: [url], login: { user: 'root', password: 'example' } })
    t.after(() => store.close())
    const { token } = await call(url, 'auth/authenticate', root)
    const use = async () => (await request(url, '/v3/kv/range', { body: '{"key":"AA=="}', headers: { authorization: token } })).status
    assert.deepEqual([token.split('.').length, await use()], [parts, 200])
    // Sleep instead of polling, because each use would renew the token.
    await sleep(4100)
    assert.equal(await use(), 401)
    const headers = { authorization: (await call(url, 'auth/authenticate', root)).token }
    assert.equal((await request(url, '/v3/auth/role/add', { body: '{"name":"r"}', headers })).status, 200)
    assert.equal(await store.get('absent'), null)
    await store.close()
  })

const SYSTEMD = `
import socket, struct
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind('notify')
s.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
print('listening', flush=True)
text, [(_, _, sender)], _, _ = s.recvmsg(100, 100)
print(text.decode(), 'from', struct.unpack('3i', sender)[0], flush=True)
`

test('notifies systemd from the main process, and logs to a file that can be rotated', async (t) => {
  const directory = scratch(t)
  const systemd = new Running('python3', ['-c', SYSTEMD], { cwd: directory })
  await systemd.until('listening')
  const flags = [ALONE, `--listen-client-urls=${await freeUrl()}`, '--log-outputs=log', '--enable-v2']
  const member = await balsad(directory, flags, { NOTIFY_SOCKET: join(directory, 'notify') })
  const pid = Number(/pid (\d+)/.exec(member.out)?.[1])
  await systemd.until(`READY=1 from ${pid}\n`)
  const log = join(directory, 'log')
  assert.match(readFileSync(log, 'utf8'), /--enable-v2 is ignored/)
  renameSync(log, `${log}.1`)
  process.kill(pid, 'SIGUSR1')
  assert.deepEqual([await member.end('SIGTERM'), member.err, existsSync(log)], [0, '', true])
})
