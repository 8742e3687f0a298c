// @ts-check
/** One side of bench/single.mjs. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { serveTurns } from './rotation.mjs'

const VALUE_BYTES = 256
const FILL_BATCH = 1000
const [kind, from = '', place = '', count] = process.argv.slice(2)
const keys = Number(count)
const load = createRequire(join(from, 'package.json'))

/** @returns {Promise<{ put(key: string, value: string): unknown, get(key: string): any, exec?(sql: string): void }>} */
async function open() {
  if (kind === 'balsa' || kind === 'shared') {
    const store = await load('balsa').openStore({ dataDir: place, shared: kind === 'shared' })
    return { put: (key, value) => store.put(key, value), get: async (key) => (await store.get(key)).text() }
  }
  if (kind === 'sqlite') {
    const database = new (load('node:sqlite').DatabaseSync)(place)
    database.exec('pragma journal_mode = wal; pragma synchronous = full; create table t (k text primary key, v) without rowid')
    const [put, get] = [database.prepare('replace into t values (?, ?)'), database.prepare('select v from t where k = ?')]
    return { put: (key, value) => put.run(key, value), get: (key) => get.get(key).v, exec: (sql) => database.exec(sql) }
  }
  // Ignore connection errors: the client reconnects until the server listens, and a later failure rejects a call.
  const client = new (load('ioredis'))(place, { enableAutoPipelining: true }).on('error', () => undefined)
  return { put: (key, value) => client.set(key, value), get: (key) => client.get(key) }
}

const store = await open()
let version = 0
/** Each value is new, because SQLite skips the write of a row that has not changed. @param {number} at */
const put = (at) => store.put(`key/${at}`, String(version++).padEnd(VALUE_BYTES, 'x'))
const anyKey = () => Math.floor(Math.random() * keys)

async function get() {
  if ((await store.get(`key/${anyKey()}`)).length !== VALUE_BYTES) throw new Error('a get has returned a wrong value')
}

store.exec?.('begin')
for (let first = 0; first < keys; first += FILL_BATCH)
  await Promise.all(Array.from({ length: Math.min(FILL_BATCH, keys - first) }, (_, at) => put(first + at)))
store.exec?.('commit')
await serveTurns((work) => (work === 'get' ? get : () => put(anyKey())))
