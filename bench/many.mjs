// @ts-check
/**
 * Compares the server CPU time per call (Linux) of Balsa and etcd with many keys and leases. CPU time is more stable than wall time on a
 * shared machine. Each server is one member, called through etcd's API by the same client. Finally it measures how late keys are deleted
 * when many leases expire together. Flags: `--keys 100000`, `--leases 20000`.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { connect } from '../packages/balsa/dist/index.js'
import { LocalCluster, sleep } from '../tests/support/local-cluster.mjs'
import { forEach, PUTS_PER_TRANSACTION, putAll } from './load/put-all.mjs'
import { cpuMsOf, startEtcd } from './load/servers.mjs'

const { values: flags } = parseArgs({
  options: { keys: { type: 'string', default: '100000' }, leases: { type: 'string', default: '20000' } },
})
const KEYS = Number(flags.keys)
const LEASES = Number(flags.leases)
const PAGE = 500
const COUNTS = 20
const JOBS = 2000
const AT_ONCE = 64
const TTL_MS = 600_000
const VALUE = 'v'.repeat(200)

/** @typedef {import('../packages/balsa/dist/index.js').KeyValueStore} Store */
/** @typedef {{ name: string, pid: number, endpoint: string, close: () => Promise<unknown> }} Server */

const keyOf = (/** @type {number} */ at) => `many/${String(at).padStart(9, '0')}`

/** @type {bigint[]} */
let leases = []

/**
 * The workloads. `run` returns the number of calls that it made.
 * @type {readonly { what: string, prepare?: (store: Store) => Promise<unknown>, run: (store: Store) => Promise<number> }[]}
 */
const WORKS = [
  {
    what: `put ${PUTS_PER_TRANSACTION} of ${KEYS.toLocaleString('en')} keys`,
    run: (store) => putAll(store, { keys: KEYS, keyOf, value: VALUE, atOnce: AT_ONCE }),
  },
  {
    what: `read a page of ${PAGE}, all at one revision`,
    run: async (store) => {
      let pages = 0
      /** @type {string | Uint8Array} */
      let from = 'many/'
      let revision = 0
      for (let more = true; more; pages++) {
        const page = await store.range({ from, to: 'many0' }, { limit: PAGE, ...(revision === 0 ? {} : { revision }) })
        revision ||= page.revision
        from = Buffer.concat([page.entries.at(-1)?.key ?? Buffer.alloc(0), Buffer.alloc(1)])
        more = page.more
      }
      return pages
    },
  },
  {
    what: 'count them, after a put',
    run: async (store) => {
      for (let at = 0; at < COUNTS; at++) {
        await store.put('other', String(at))
        await store.range({ prefix: 'many/' }, { countOnly: true })
      }
      return COUNTS
    },
  },
  {
    what: 'find the first and delete it',
    run: async (store) => {
      for (let at = 0; at < JOBS; at++) {
        for await (const { key } of store.entries({ prefix: 'many/' }, { limit: 1 })) await store.delete(key)
      }
      return JOBS
    },
  },
  {
    what: `renew one of ${LEASES.toLocaleString('en')} leases`,
    prepare: async (store) => {
      leases = []
      await forEach(LEASES, AT_ONCE, async () => leases.push((await store.grantLease(TTL_MS)).id))
    },
    run: async (store) => {
      await forEach(leases.length, AT_ONCE, (at) => store.keepLeaseAlive(leases[at] ?? 0n))
      return leases.length
    },
  },
]

/** Times the expiry of many one-key leases that all expire within one second (etcd's TTLs are whole seconds). @param {Store} store */
async function endTogether(store) {
  const endMs = performance.now() + 5000 + LEASES
  await forEach(LEASES, AT_ONCE, async (at) => {
    const { id } = await store.grantLease(1000 * Math.floor((endMs - performance.now()) / 1000))
    await store.put(`ending/${at}`, '', { lease: id })
  })
  await sleep(endMs - 1000 - performance.now())
  let slowestPutMs = 0
  while ((await store.range({ prefix: 'ending/' }, { countOnly: true })).count > 0) {
    // Write rarely, because each put also expires some leases and would thus speed up the expiry being measured.
    await sleep(100)
    const startMs = performance.now()
    await store.put('other', '')
    slowestPutMs = Math.max(slowestPutMs, performance.now() - startMs)
  }
  return [performance.now() - endMs, slowestPutMs]
}

/** @param {string} directory @returns {Promise<Server>} */
async function startBalsa(directory) {
  const cluster = await LocalCluster.start({ directory, size: 1, flags: ['--log-level', 'error'] })
  const [member] = cluster.members
  if (member?.child?.pid === undefined) throw new Error('no member')
  return { name: 'balsa', pid: member.child.pid, endpoint: member.endpoint, close: () => cluster.close() }
}

/** @param {string} directory @returns {Promise<Server | null>} */
async function startOther(directory) {
  const etcd = await startEtcd(directory, 1)
  return etcd === null ? null : { name: etcd.name, pid: etcd.pids[0] ?? 0, endpoint: await etcd.leader(), close: etcd.close }
}

/** Returns the CPU time per call of each workload, and the times of `endTogether`, in ms. @param {Server} server */
async function measure({ pid, endpoint }) {
  const store = await connect({ endpoints: [endpoint], protocol: 'etcd', deadlineMs: 60_000 })
  const costs = []
  for (const { prepare, run } of WORKS) {
    await prepare?.(store)
    const before = cpuMsOf(pid)
    const calls = await run(store)
    costs.push((cpuMsOf(pid) - before) / calls)
  }
  const ending = await endTogether(store)
  await store.close()
  return { costs, ending }
}

const directory = await mkdtemp(join(tmpdir(), 'balsa-bench-many-'))
try {
  console.log('CPU time of the server for each call, in ms')
  /** @type {{ name: string, costs: readonly number[], ending: readonly number[] }[]} */
  const all = []
  for (const start of [startBalsa, startOther]) {
    const server = await start(join(directory, start.name))
    if (server === null) continue
    try {
      all.push({ name: server.name, ...(await measure(server)) })
    } finally {
      await server.close()
    }
  }
  for (const [at, { what }] of WORKS.entries())
    console.log(`${what.padEnd(48)} ${all.map(({ name, costs }) => `${name} ${costs[at]?.toFixed(3).padStart(9)}`).join('   ')}`)
  console.log(`Elapsed time when ${LEASES.toLocaleString('en')} leases expire together, in ms`)
  for (const [at, what] of ['until the last of their keys is gone', 'the slowest concurrent put'].entries())
    console.log(`${what.padEnd(48)} ${all.map(({ name, ending }) => `${name} ${ending[at]?.toFixed(0).padStart(9)}`).join('   ')}`)
} finally {
  await rm(directory, { recursive: true, force: true })
}
