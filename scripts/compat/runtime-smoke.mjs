// @ts-check
/** What runtimes.mjs runs on each runtime: `runtime-smoke.mjs DATA_DIR ENDPOINT ...`. */
import assert from 'node:assert/strict'
import { connect, openStore } from 'balsa'

/** Enough for the storage engine to split nodes. */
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
console.log('passed')
