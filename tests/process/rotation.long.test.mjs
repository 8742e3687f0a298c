// @ts-check
/** Certificates, CAs and the peer secret change while clusters keep serving, at every entry point. */
import assert from 'node:assert/strict'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect, openStore, replicate } from 'balsa'
import { issuerIn } from '../compat/certificates/matrix.mjs'
import { admits } from '../compat/certificates/roles.mjs'
import { execute } from '../compat/checks.mjs'
import { until } from '../support/local-cluster.mjs'
import { HOST, pickPort } from '../support/ports.mjs'
import { balsad, freeUrl, scratch, writeEverywhere } from './deployment.mjs'

const skip = await execute('openssl', ['version']).then(
  () => false,
  () => 'openssl is not installed',
)
const [OLD, NEW] = ['a'.repeat(32), 'b'.repeat(32)]
const contents = (/** @type {any} */ { ca, cert, key }) => ({ ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) })

/** @type {Record<'openStore' | 'replicate', (options: any) => Promise<{ write(): Promise<unknown>, close(): Promise<unknown> }>>} */
const ENTRY_POINTS = {
  async openStore(options) {
    const store = await openStore({ ...options, deadlineMs: 60_000 })
    return { write: () => store.put('a', '1'), close: () => store.close() }
  },
  async replicate(options) {
    const counter = await replicate({
      ...options,
      timeoutMs: 60_000,
      version: 1,
      initial: { count: 0 },
      commands: { add: (/** @type {any} */ state) => ++state.count },
    })
    return { write: () => /** @type {any} */ (counter).commands.add(), close: () => counter.close() }
  },
}

/** Two members, so that every write needs the connection between them. @param {import('node:test').TestContext} t */
async function pairOf(t, open = ENTRY_POINTS.openStore) {
  const running = new Map()
  t.after(() => Promise.all([...running.values()].map((member) => member.close())))
  const [directory, port] = [scratch(t), await pickPort()]
  const members = { a: `${HOST}:${port}`, b: `${HOST}:${await pickPort()}` }
  /** @param {string} id @param {object} options */
  const restart = async (id, options) => {
    await running.get(id)?.close()
    running.set(id, await open({ id, members, dataDir: join(directory, id), ...options }))
    await running.get(id).write()
  }
  return { directory, port, restart }
}

/** Returns TLS files from one intermediate CA, and a function that replaces them with files from another CA. @param {string} directory */
function renewable(directory) {
  const issue = issuerIn(directory)
  const [tlsFiles, next] = [issue({ by: 'issuing', trust: 'issuing' }), issue({ by: 'sibling', trust: 'sibling' })]
  const renew = () => /** @type {const} */ (['ca', 'cert', 'key']).forEach((name) => copyFileSync(next[name], tlsFiles[name]))
  return { tlsFiles, renew }
}

for (const [name, open] of Object.entries(ENTRY_POINTS)) {
  test(`${name} changes its secret in two rolling restarts`, async (t) => {
    const { restart } = await pairOf(t, open)
    await Promise.all(['a', 'b'].map((id) => restart(id, { secret: OLD })))
    for (const options of [{ secret: NEW, previousSecret: OLD }, { secret: NEW }])
      for (const id of 'ab') await assert.doesNotReject(restart(id, options))
  })

  test(`${name} reloads a new CA and certificate while it runs`, { skip }, async (t) => {
    const { directory, port, restart } = await pairOf(t, open)
    const { tlsFiles, renew } = renewable(directory)
    await Promise.all(['a', 'b'].map((id) => restart(id, { tlsFiles })))
    renew()
    await until(() => admits(port, tlsFiles), { what: 'the reload', timeoutMs: 60_000, intervalMs: 500 })
    await assert.doesNotReject(restart('b', { tlsFiles }))
  })
}

test('connect reads renewed files when it reconnects', { skip }, async (t) => {
  const directory = scratch(t)
  const { tlsFiles, renew } = renewable(directory)
  const options = { dataDir: join(directory, 'data'), clientAddress: `${HOST}:${await pickPort()}`, clientTlsFiles: tlsFiles }
  let store = await openStore(options)
  const protocols = /** @type {const} */ (['balsa', 'etcd'])
  const clients = await Promise.all(
    protocols.map((protocol) => connect({ endpoints: [`https://${options.clientAddress}`], tlsFiles, protocol })),
  )
  try {
    await store.close()
    renew()
    store = await openStore(options)
    for (const client of clients) assert.equal(await client.get('a'), null)
  } finally {
    for (const each of [...clients, store]) await each.close()
  }
})

test('an expired certificate is named in warnings and errors, on both sides', { skip }, async (t) => {
  const { directory, port, restart } = await pairOf(t)
  const issue = issuerIn(directory)
  const [good, expired] = [issue({}), issue({ days: 0 })]
  const warnings = t.mock.method(process, 'emitWarning', () => undefined)
  await Promise.all(['a', 'b'].map((id) => restart(id, { tls: contents(good) })))
  await assert.rejects(restart('b', { tlsFiles: expired }), { code: 'CONFIG', message: /it has expired on/ })
  await assert.rejects(restart('b', { tls: contents(expired), openTimeoutMs: 300 }), { code: 'DEADLINE', message: /it has expired on/ })
  assert.match(warnings.mock.calls.map((each) => each.arguments[0]).join(), /tls: renew the certificate/)
  await assert.rejects(connect({ endpoints: [`https://${HOST}:${port}`], tlsFiles: expired, deadlineMs: 300 }), /it has expired on/)
  const stop = new AbortController()
  const waiting = restart('b', { tls: contents(expired), signal: stop.signal, openTimeoutMs: Infinity }).catch(() => undefined)
  const named = () =>
    restart('a', { tlsFiles: good, openTimeoutMs: 300 }).catch((error) => /b: certificate has expired/.test(error.message))
  await until(named, { what: "the peer's expiry in the error", timeoutMs: 60_000 }).finally(() => stop.abort())
  await waiting
})

test('balsad with a new and the previous secret joins a member that has only the old one', async (t) => {
  const cwd = scratch(t)
  for (const secret of [OLD, NEW]) writeFileSync(join(cwd, secret), secret)
  const [peers, clients] = [
    [await freeUrl(), await freeUrl()],
    [await freeUrl(), await freeUrl()],
  ]
  const common = (/** @type {number} */ at) => [
    `--name=n${at}`,
    `--listen-peer-urls=${peers[at]}`,
    `--listen-client-urls=${clients[at]}`,
    `--initial-cluster=n0=${peers[0]},n1=${peers[1]}`,
  ]
  await Promise.all([
    balsad(cwd, [...common(0), `--peer-secret-file=${OLD}`]),
    balsad(cwd, [...common(1), `--peer-secret-file=${NEW}`, `--peer-previous-secret-file=${OLD}`]),
  ])
  await writeEverywhere(clients)
})
