// @ts-check
/**
 * npm run bench -- overwrite [options]
 *
 * Overwrites random keys continuously, so that the result includes the cost of checkpoints, compaction and space reclamation. It uses
 * the setup of `bench -- etcd`, with 30 s of history. Needs Linux, curl, and Debian's golang-go and golang-etcd-server-dev.
 *
 *   --seconds N    duration of the load (600)
 *   --keys N       keys with 1 KiB values to write first (100000)
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { BALSAD, sleep } from '../tests/support/local-cluster.mjs'
import { readFlags, wholeNumber } from '../scripts/usage.mjs'
import { deployCluster, prepareLoad } from './load/deployed-cluster.mjs'

const MEMBERS = 3
const VALUE_BYTES = 1024
const SAMPLE_MS = 1000
const MiB = 2 ** 20

const flags = readFlags(import.meta.url, { seconds: { type: 'string', default: '600' }, keys: { type: 'string', default: '100000' } })
const [seconds, keys] = [wholeNumber('seconds', flags.seconds, 1), wholeNumber('keys', flags.keys, 1000)]
const directory = await mkdtemp(join(tmpdir(), 'balsa-bench-'))
prepareLoad(directory)
const command = [process.execPath, BALSAD, '--auto-compaction-mode=periodic', '--auto-compaction-retention=30s']
const cluster = await deployCluster({ name: 'balsa', command, directory, size: MEMBERS, keys })

async function peakSizes() {
  const peak = { files: 0, used: 0 }
  for (const untilMs = performance.now() + 1000 * seconds; performance.now() < untilMs; await sleep(SAMPLE_MS)) {
    const metric = await cluster.metrics()
    peak.files = Math.max(peak.files, metric('etcd_mvcc_db_total_size_in_bytes'))
    peak.used = Math.max(peak.used, metric('etcd_mvcc_db_total_size_in_use_in_bytes'))
  }
  return peak
}

try {
  await cluster.ready()
  await cluster.load('fill', 0)
  const writtenBefore = cluster.writtenBytes()
  const [{ rate, p99, errors, memoryMiB }, peak] = await Promise.all([cluster.load('put:64', seconds), peakSizes()])
  const amplification = (cluster.writtenBytes() - writtenBefore) / (MEMBERS * rate * seconds * VALUE_BYTES)
  console.log(`${rate.toFixed(0)} puts/s, p99 ${p99.toFixed(1)} ms, ${errors} errors, ${memoryMiB.toFixed(0)} MiB of anonymous memory`)
  console.log(`data files at most ${(peak.files / MiB).toFixed(0)} MiB, for at most ${(peak.used / MiB).toFixed(0)} MiB in use`)
  console.log(`${amplification.toFixed(1)} bytes written per byte stored, log included`)
} finally {
  await cluster.close()
  await rm(directory, { recursive: true, force: true })
}
