/**
 * The peak resident memory of a whole process while its store fills with expiring keys: `balsad`, or with `--embedded` an application with
 * its member. The keys have random names, which is the worst case for the engine's cache. Linux only.
 */
import { randomBytes, randomUUID } from 'node:crypto'
import { mkdtempDisposableSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { connect, openStore } from 'balsa'
import { LocalCluster } from '../tests/support/local-cluster.mjs'
import { HOST, pickPort } from '../tests/support/ports.mjs'

const REPORTED_KEYS = [0, 100_000, 500_000, 1_000_000]
const KEYS_PER_WRITE = 100
const WRITES_AT_ONCE = 10
const deadlineMs = 120_000
const value = randomBytes(500)

async function daemon(directory: string) {
  const cluster = await LocalCluster.start({ directory, size: 1 })
  return { store: await connect({ endpoints: cluster.endpoints, deadlineMs }), pid: cluster.members[0]?.child?.pid, cluster }
}

async function embedded(dataDir: string) {
  const members = { a: `${HOST}:${await pickPort()}` }
  return { store: await openStore({ dataDir, id: 'a', members, secret: randomBytes(32), deadlineMs }), pid: process.pid, cluster: null }
}

const { values: flags } = parseArgs({ options: { embedded: { type: 'boolean' } } })
using scratch = mkdtempDisposableSync(join(tmpdir(), 'balsa-memory-'))
const folder = scratch.path
const { store, pid, cluster } = await (flags.embedded === true ? embedded : daemon)(folder)
const peakMiB = () => Math.round(Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024)
const put = () => ({ type: 'put', key: randomUUID(), value, ttlMs: 86_400_000 }) as const
const write = () => store.transaction({ success: Array.from({ length: KEYS_PER_WRITE }, put) })
try {
  let keys = 0
  for (const target of REPORTED_KEYS) {
    for (; keys < target; keys += WRITES_AT_ONCE * KEYS_PER_WRITE) await Promise.all(Array.from({ length: WRITES_AT_ONCE }, write))
    console.log(`${keys} keys: ${peakMiB()} MiB`)
  }
} finally {
  await store.close()
  await cluster?.destroy()
}
