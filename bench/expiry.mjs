// @ts-check
/**
 * Measures the rates of expiring puts, touches and locks relative to plain puts, from one application with 64 callers. It covers `connect`
 * to three members, three embedded members, and a single node, and alternates between the call types. `--keys 1000000` spreads the writes
 * over a million plain and a million expiring keys.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { connect, openStore } from 'balsa'
import { LocalCluster } from '../tests/support/local-cluster.mjs'
import { pickPort } from '../tests/support/ports.mjs'
import { root } from '../scripts/processes.mjs'
import { median } from './load/median.mjs'

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '1' },
    rounds: { type: 'string', default: '5' },
    keys: { type: 'string', default: '2000' },
    only: { type: 'string' },
  },
})
const [turnMs, rounds, keys] = [1000 * Number(values.seconds), Number(values.rounds), Number(values.keys)]
const CALLERS = 64
const BATCH = 125
const ttlMs = 3_600_000
const value = new Uint8Array(256).fill(120)

/** @typedef {import('balsa').Store} Store */

const keyOf = (/** @type {string} */ kind, at = Math.floor(Math.random() * keys)) => `${kind}/${String(at).padStart(22, '0')}`

/** @type {Record<string, (store: Store, caller: number) => Promise<unknown>>} */
const CALLS = {
  put: (store) => store.put(keyOf('plain'), value),
  'put with ttlMs': (store) => store.put(keyOf('timed'), value, { ttlMs }),
  touch: (store) => store.touch(keyOf('timed'), ttlMs),
  'lock and release': async (store, caller) => (await store.lock(`lock/${caller}`)).release(),
}

/** @param {Store} store @param {string} kind @param {{ ttlMs?: number }} expiry */
async function fill(store, kind, expiry) {
  let next = 0
  const put = () => /** @type {const} */ ({ type: 'put', key: keyOf(kind, next++), value, ...expiry })
  const writer = async () => {
    while (next < keys)
      await store.transaction({ success: Array.from({ length: Math.min(BATCH, keys - next) }, put) }, { deadlineMs: 60_000 })
  }
  await Promise.all(Array.from({ length: 8 }, writer))
}

/** Measures each type of call once, and returns the rates in calls per second. @param {Store} store */
async function round(store) {
  const rates = []
  for (const call of Object.values(CALLS)) {
    const startMs = performance.now()
    let count = 0
    const caller = async (/** @type {number} */ number) => {
      for (; performance.now() - startMs < turnMs; count++) await call(store, number)
    }
    await Promise.all(Array.from({ length: CALLERS }, (_, number) => caller(number)))
    rates.push((1000 * count) / (performance.now() - startMs))
  }
  return rates
}

/** @param {string} name @param {Store} store */
async function measure(name, store) {
  await fill(store, 'plain', {})
  await fill(store, 'timed', { ttlMs })
  for (let warmUp = 0; warmUp < 2; warmUp++) await round(store)
  /** @type {number[][]} */
  const turns = []
  while (turns.length < rounds) turns.push(await round(store))
  for (const [at, call] of Object.keys(CALLS).entries()) {
    const shares = turns.map((rates) => (rates[at] ?? 0) / (rates[0] ?? 0))
    const share = `${median(shares).toFixed(2)} of put (${Math.min(...shares).toFixed(2)} to ${Math.max(...shares).toFixed(2)})`
    console.log(`  ${name}, ${call}: ${median(turns.map((rates) => rates[at] ?? 0)).toFixed(0)}/s${at === 0 ? '' : `, ${share}`}`)
  }
}

/** @param {string} directory */
async function connected(directory) {
  const cluster = await LocalCluster.start({ directory })
  try {
    const store = await connect({ endpoints: cluster.endpoints })
    try {
      await measure('connect', store)
    } finally {
      await store.close()
    }
  } finally {
    await cluster.destroy()
  }
}

/** Measures three members embedded in this process, each on its own thread. @param {string} directory */
async function embedded(directory) {
  const members = Object.fromEntries(await Promise.all(['a', 'b', 'c'].map(async (id) => [id, `127.0.0.1:${await pickPort()}`])))
  const open = (/** @type {string} */ id) => openStore({ dataDir: join(directory, id), id, members })
  const stores = await Promise.all([open('a'), open('b'), open('c')])
  try {
    await measure('embedded', stores[0])
  } finally {
    await Promise.all(stores.map((store) => store.close()))
  }
}

/** @param {string} dataDir */
async function single(dataDir) {
  const store = await openStore({ dataDir })
  try {
    await measure('single', store)
  } finally {
    await store.close()
  }
}

console.log(`expiry: ${keys} plain and ${keys} expiring keys, 256-byte values, median of ${rounds} turns of ${turnMs} ms`)
for (const [name, run] of Object.entries({ connect: connected, embedded, single })) {
  if ((values.only ?? name) !== name) continue
  // Keep the data in the checkout, because the system's temporary folder may be in memory, where fsync costs nothing.
  const directory = await mkdtemp(join(root, '.bench-'))
  try {
    await run(directory)
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}
