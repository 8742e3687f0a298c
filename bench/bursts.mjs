// @ts-check
/**
 * Measures how one client's burst of expensive commands delays another client, on three `balsad` processes. The second client sends one
 * request at a time. Its stale reads wait only for the member's event loop, and its puts also for the earlier log entries.
 */
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { connect } from '../packages/balsa/dist/index.js'
import { LocalCluster, sleep } from '../tests/support/local-cluster.mjs'
import { root } from '../scripts/processes.mjs'

const KEYS = 200_000
const PUTS_PER_TRANSACTION = 100
const VALUE = new Uint8Array(100)
/** The clients' deadline. It is long, so that slow calls are measured instead of timing out. */
const DEADLINE_MS = 60_000
const LEASE_MS = 3_600_000
/** How long to keep measuring after a burst. Later commands still have to remove the old revisions that the burst created. */
const AFTER_BURST_MS = 500

const keyOf = (/** @type {number} */ at) => `key/${String(at).padStart(9, '0')}`
let failed = 0
const countFailure = () => void failed++
/** @param {number} length @param {(at: number) => Promise<unknown>} call */
const atOnce = (length, call) => Promise.all(Array.from({ length }, (_, at) => call(at).catch(countFailure)))

const cluster = await LocalCluster.start({ directory: await mkdtemp(join(root, '.bench-')) })
const options = { endpoints: cluster.endpoints, deadlineMs: DEADLINE_MS }
const [store, other, ...clients] = await Promise.all([
  connect(options),
  connect(options),
  ...Array.from({ length: 20 }, () => connect(options)),
])
const overEtcd = await connect({ ...options, protocol: 'etcd' })

/** @param {import('@balsa/kv').KeyValueStore} client @param {readonly bigint[]} leases the keys are spread evenly over these */
const fill = (client, leases = [0n]) =>
  atOnce(KEYS / PUTS_PER_TRANSACTION, (at) =>
    client.transaction({
      success: Array.from({ length: PUTS_PER_TRANSACTION }, (_, step) => ({
        type: 'put',
        key: keyOf(at * PUTS_PER_TRANSACTION + step),
        value: VALUE,
        lease: leases[at % leases.length] ?? 0n,
      })),
    }),
  )

const deleteBy = (/** @type {number} */ keys) =>
  atOnce(KEYS / keys, (at) => store.delete({ from: keyOf(at * keys), to: keyOf((at + 1) * keys) }))

async function term() {
  await store.put('settled', VALUE)
  const all = await Promise.all(cluster.members.map((member) => cluster.status(member)))
  return Math.max(...all.map((status) => status?.term ?? 0))
}

/** @param {string} what @param {() => Promise<unknown>} burst */
async function measure(what, burst) {
  const termBefore = await term()
  failed = 0
  let isOver = false
  const longestOf = async (/** @type {() => Promise<unknown>} */ call) => {
    let longestMs = 0
    while (!isOver) {
      const startMs = performance.now()
      await call().catch(countFailure)
      longestMs = Math.max(longestMs, performance.now() - startMs)
      await sleep(5)
    }
    return longestMs
  }
  const startMs = performance.now()
  const done = burst()
  // Yield before measuring, because submitting the burst blocks this process, and that must not count as the member's delay.
  await sleep(0)
  const waits = Promise.all([longestOf(() => other.get('other', { consistency: 'stale' })), longestOf(() => other.put('other', VALUE))])
  await done
  const tookMs = performance.now() - startMs
  await sleep(AFTER_BURST_MS)
  isOver = true
  const figures = [tookMs, ...(await waits), (await term()) - termBefore, failed]
  row(what, figures.map(Math.round))
}

/** @param {string} what @param {readonly (string | number)[]} cells */
function row(what, cells) {
  console.log(`  ${what.padEnd(44)}${cells.map((cell) => String(cell).padStart(15)).join('')}`)
}

try {
  console.log(`bursts: ${KEYS} keys; the longest waits of a concurrent client`)
  row('at once', ['takes ms', 'stale read ms', 'put ms', 'elections', 'failed calls'])
  await other.put('other', VALUE)
  await measure('2,000 transactions of 100 puts', () => fill(store))
  await measure('the same over the etcd API', () => fill(overEtcd))
  await measure('20 clients with 5,000 puts each', () =>
    Promise.all(clients.map((client, at) => atOnce(5000, (step) => client.put(`put/${at}/${step}`, VALUE)))),
  )
  await measure('20 transactions that compare all keys', () =>
    atOnce(20, () =>
      store.transaction({
        compare: [{ key: { prefix: 'key/' }, version: 0, is: '>' }],
        success: [{ type: 'put', key: 'same', value: VALUE }],
      }),
    ),
  )
  await measure('200 deletes of 1,000 keys', () => deleteBy(1000))
  const leases = await Promise.all(Array.from({ length: 1000 }, async () => (await store.grantLease(LEASE_MS)).id))
  await fill(store, leases)
  await measure('1,000 leases with 200 keys each are revoked', () =>
    Promise.all(leases.map((lease) => store.revokeLease(lease).catch(countFailure))),
  )
} finally {
  await Promise.allSettled([store, other, overEtcd, ...clients].map((client) => client.close()))
  await cluster.destroy()
}
