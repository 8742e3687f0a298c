// @ts-check
/** The smoke test that runtimes.mjs runs on each runtime: `runtime-smoke.mjs DATA_DIR ENDPOINT ...`. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect, openStore } from 'balsa'
import { pickPort } from '../support/ports.mjs'

/** Enough keys to make the storage engine split tree nodes. */
const KEYS = 6000
const BATCH = 200
const [dataDir = '', ...endpoints] = process.argv.slice(2)

for (const open of [() => connect({ endpoints }), () => openStore({ dataDir })]) {
  const store = await open()
  await store.put('greeting', 'hello')
  await store.append('greeting', ', world')
  for (let at = 0; at < KEYS; at += BATCH) await Promise.all(Array.from({ length: BATCH }, (_, n) => store.put(`key/${at + n}`, dataDir)))
  await store.close()
  const again = await open()
  assert.equal((await again.get('greeting'))?.text(), 'hello, world')
  assert.equal((await again.get(`key/${KEYS - 1}`))?.text(), dataDir)
  await again.close()
}

const shared = { dataDir, shared: true, deadlineMs: 60_000 }
const [host, guest] = [await openStore(shared), await openStore(shared)]
assert.equal(await guest.increment('shared'), 1)
await guest.backup(`${dataDir}.snapshot`)
await host.close()
assert.equal(await guest.increment('shared'), 2)
await guest.close()

const members = { a: `127.0.0.1:${await pickPort()}`, b: `127.0.0.1:${await pickPort()}` }
const pem = (/** @type {string} */ name) => readFileSync(new URL(`../../packages/host/src/testdata/tls/${name}`, import.meta.url), 'utf8')

/** @param {string} name @param {Partial<import('balsa').OpenStoreOptions>} security */
async function replicates(name, security) {
  const open = (/** @type {string} */ id) => openStore({ dataDir: `${dataDir}-${name}-${id}`, id, members, ...security })
  const [a, b] = await Promise.all([open('a'), open('b')])
  assert.deepEqual([await a.increment('n'), await b.increment('n')], [1, 2])
  await Promise.all([a.close(), b.close()])
}

await replicates('tls', { tls: { ca: pem('ca.pem'), cert: pem('server.pem'), key: pem('server.key') } })
const withSecret = replicates('secret', { secret: 's'.repeat(32) })
await ('Bun' in globalThis || 'Deno' in globalThis ? assert.rejects(withSecret, { code: 'CONFIG', hint: /tls/ }) : withSecret)
console.log('passed')
