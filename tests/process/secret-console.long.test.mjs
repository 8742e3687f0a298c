/** Tests `balsactl console` against three members in this process, which have only peer ports. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { request } from 'node:http'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, test } from 'node:test'
import { openStore } from 'balsa'
import { execute, Running } from '../compat/checks.mjs'
import { BALSACTL, until } from '../support/local-cluster.mjs'
import { HOST, pickPort } from '../support/ports.mjs'

const secret = '0123456789abcdef'.repeat(4)
const directory = mkdtempSync(join(tmpdir(), 'balsa-console-'))
const members = { a: `${HOST}:${await pickPort()}`, b: `${HOST}:${await pickPort()}`, c: `${HOST}:${await pickPort()}` }
const [a, b, c] = await Promise.all(
  Object.keys(members).map((id) => openStore({ id, members, secret, dataDir: join(directory, id), openTimeoutMs: 120_000 })),
)
const endpoints = Object.values(members)
  .map((address) => `peer://${address}`)
  .join(',')
const env = { BALSA_SECRET: secret, BALSA_ENDPOINTS: endpoints }
after(async () => {
  await Promise.all([...Running.all].map((program) => program.end('SIGKILL')))
  await Promise.all([a, b, c].map((store) => store.close()))
  rmSync(directory, { recursive: true })
})

const balsactl = (args, options) => execute(process.execPath, [BALSACTL, ...args], { env, ...options })

async function startConsole(...args) {
  const program = new Running(process.execPath, [BALSACTL, 'console', '-o', 'json', ...args], { env })
  await program.until('\n', 60_000)
  return { program, url: JSON.parse(program.out).url }
}

/** Unlike `fetch`, this sends any `Host` header. */
async function post(url, body, headers = {}) {
  const [response] = await once(request(url, { method: 'POST', headers, agent: false }).end(JSON.stringify(body)), 'response')
  return { status: response.statusCode, body: await text(response) }
}

const put = (url, key, headers) => post(`${url}v3/kv/put`, { key: btoa(key), value: btoa('1') }, headers)
const { url } = await startConsole()

test('the page keeps its security policy, and learns the endpoints', async () => {
  const response = await fetch(url, { headers: { accept: 'text/html' } })
  assert.match(response.headers.get('content-security-policy'), /frame-ancestors 'none'/)
  assert.equal(response.headers.get('referrer-policy'), 'no-referrer')
  assert.ok((await response.text()).includes(`<meta name="balsa-endpoints" content="${endpoints}">`))
})

test('a request without the key is refused, also with the key of another run', async () => {
  const { origin, hostname, pathname } = new URL(url)
  assert.equal(hostname, '127.0.0.1')
  const other = await startConsole()
  for (const path of ['/', new URL(other.url).pathname, `${pathname.slice(0, -2)}/`, `/x${pathname}`, `/${'é'.repeat(48)}/`]) {
    const { status, body } = await put(origin + path, 'forbidden')
    assert.deepEqual([status, body.includes(pathname)], [403, false], path)
  }
  for (const path of ['/', '/console', '/console/cluster', '/metrics', '/status']) assert.equal((await fetch(origin + path)).status, 403)
  assert.ok(!(await b.get('forbidden')))
  await other.program.end()
})

test("another site's request is refused, even with the key", async () => {
  const { port } = new URL(url)
  for (const headers of [
    { origin: 'https://other.example' },
    { origin: 'null' },
    { origin: 'http://127.0.0.1:1' },
    { host: `other.example:${port}` },
    { host: `127.0.0.1.other.example:${port}`, origin: `http://127.0.0.1.other.example:${port}` },
  ])
    assert.equal((await put(url, 'forbidden', headers)).status, 403, JSON.stringify(headers))
  assert.ok(!(await b.get('forbidden')))
  assert.equal((await put(url, 'tunnelled', { host: 'localhost:8000', origin: 'http://localhost:8000' })).status, 200)
})

test('a wrong secret, a client port and a port in use are reported at the start', async () => {
  for (const [args, variables, code, message] of [
    [[], { BALSA_SECRET: 'x'.repeat(32) }, 4, /did not accept the secret/],
    [[], { BALSA_SECRET: '' }, 2, /set BALSA_SECRET/],
    [['--endpoints', members.a], {}, 2, /serves the console itself/],
    [['--port', new URL(url).port], {}, 2, /choose another port/],
    [['--port', '65536'], {}, 2, /--port must be/],
  ]) {
    const ran = await balsactl(['console', ...args], { env: { ...env, ...variables } })
    assert.deepEqual([ran.code, ran.out], [code, ''], ran.err)
    assert.match(ran.err, message)
  }
})

test('a member that does not respond is skipped, and Ctrl-C ends an open watch', async (t) => {
  const port = await pickPort()
  const silent = createServer((socket) => socket.on('error', () => undefined).resume()).listen(port, HOST)
  t.after(() => silent.close())
  const served = await startConsole('--endpoints', `peer://${HOST}:${port},${endpoints}`, '--timeout', '2s')
  const watch = await fetch(`${served.url}v3/watch`, { method: 'POST', body: JSON.stringify({ create_request: { key: btoa('k') } }) })
  assert.equal(watch.status, 200)
  assert.equal(await served.program.end('SIGINT'), 0)
  await assert.rejects(watch.text())
})

test('the secret needs no login when authentication is enabled', async () => {
  for (const line of ['user add root', 'user grant-role root root', 'auth enable'])
    assert.equal((await balsactl(line.split(' '), { input: 'password\n' })).code, 0, line)
  assert.equal((await put(url, 'as-root')).status, 200)
})

test('the console moves to another member, and says when none is left', async () => {
  await a.close()
  await until(async () => (await put(url, 'moved')).status === 200, { what: 'a write through another member' })
  await Promise.all([b.close(), c.close()])
  const { status, body } = await put(url, 'lost')
  assert.equal(status, 502)
  for (const address of Object.values(members)) assert.ok(body.includes(address), body)
})
