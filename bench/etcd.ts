/**
 * npm run bench -- etcd [options]
 *
 * Compares Balsa with etcd in a realistic deployment: default settings, mutual TLS, a filled store, and etcd's Go client balanced over
 * all members. One cluster is paused while the other is measured. A workload's first turn is reported separately. Both clusters then
 * warm up, because V8 compiles for up to 20 s, and etcd also gets faster. A single caller warms up for 10,000 calls instead.
 * Needs Linux, curl, Debian's golang-go and golang-etcd-server-dev, and etcd on PATH or in ETCD_BIN.
 *
 *   --members N    members in each cluster (3)
 *   --keys N       keys with 1 KiB values to write first (100000)
 *   --rounds N     turns for each workload and cluster (3)
 *   --turn-ms N    the length of a turn (3000)
 *   --warm-up N    seconds before a concurrent workload is measured, with its first turn (20)
 *   --values N     the size of all values, in percent of the usual 1 KiB, 4 KiB and 100 KB (100)
 *   --pad-keys N   bytes to add to every key (0)
 *   --only LIST    workloads, such as put:1,batch:4 (name:callers)
 *   --beside FILE  compare with another build's balsad.js instead of etcd
 */
import { execFileSync } from 'node:child_process'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { BALSAD, sleep } from '../tests/support/local-cluster.mjs'
import { readFlags, refuse, wholeNumber } from '../scripts/usage.ts'
import { deployCluster, prepareLoad, type Turn } from './load/deployed-cluster.ts'
import { median, summary, withRange } from './load/median.ts'
import { ETCD } from './load/servers.ts'
import { SEQUENTIAL_WARM_UP_CALLS } from './load/warm-up.ts'

const ALL = 'put:1,put:64,get:1,get:64,update:1,update:64,list:4,lease:64,watched:8,batch:4,big:8'
const IDLE_MS = 10_000

const flags = readFlags(import.meta.filename, {
  members: { type: 'string', default: '3' },
  keys: { type: 'string', default: '100000' },
  rounds: { type: 'string', default: '3' },
  'turn-ms': { type: 'string', default: '3000' },
  'warm-up': { type: 'string', default: '20' },
  values: { type: 'string', default: '100' },
  'pad-keys': { type: 'string', default: '0' },
  only: { type: 'string', default: ALL },
  beside: { type: 'string' },
})
const [size, keys, rounds] = [
  wholeNumber('members', flags.members, 1),
  wholeNumber('keys', flags.keys, 1000),
  wholeNumber('rounds', flags.rounds, 1),
]
const turnSeconds = wholeNumber('turn-ms', flags['turn-ms'], 100) / 1000
const warmUpSeconds = Math.max(turnSeconds, wholeNumber('warm-up', flags['warm-up']) - turnSeconds)
const data = { keys, valuePercent: wholeNumber('values', flags.values, 1), keyPadding: wholeNumber('pad-keys', flags['pad-keys']) }
const workloads = flags.only.split(',')
const unknown = workloads.find((workload) => !/^(put|get|update|list|lease|watched|batch|big):[1-9]\d*$/.test(workload))
if (unknown !== undefined) refuse(`--only: ${unknown} is not a workload such as these: ${ALL}`)
// Raise etcd's quota, because etcd keeps all history by default and would reach its default quota during the benchmark.
const rival = flags.beside ? [process.execPath, resolve(flags.beside)] : [ETCD, '--quota-backend-bytes=8500000000']
const [version] = execFileSync(rival[0] ?? '', [...rival.slice(1), '--version'], { encoding: 'utf8' }).split('\n')
console.log(`Balsa / ${version}: ${size} members, ${keys} keys`)

await using scratch = await mkdtempDisposable(join(tmpdir(), 'balsa-bench-'))
const directory = scratch.path
prepareLoad(directory)
const balsa = await deployCluster({ name: 'balsa', command: [process.execPath, BALSAD], directory, size, ...data })
const other = await deployCluster({ name: 'other', command: rival, directory, size, ...data })

async function measureIdle() {
  await sleep(IDLE_MS / 2)
  const shares = [balsa, other].map(async ({ cpuMs }) => {
    const before = cpuMs()
    await sleep(IDLE_MS)
    return ((100 * (cpuMs() - before)) / IDLE_MS).toFixed(1)
  })
  console.log(`idle cluster, % of a core: ${(await Promise.all(shares)).join(' / ')}`)
}

/** Resumes the cluster, runs `work`, and pauses it again. */
async function alone<T>(cluster: typeof balsa, work: () => Promise<T>) {
  cluster.resume()
  // Wait until the cluster is healthy, because the pause may have caused an election.
  await cluster.ready()
  return work().finally(() => cluster.pause())
}

const turn = (cluster: typeof balsa, name: string) => alone(cluster, () => cluster.load(name, turnSeconds))

async function measure(name: string) {
  const coldRatio = (await turn(balsa, name)).rate / (await turn(other, name)).rate
  const [seconds, calls] = name.endsWith(':1') ? [0, SEQUENTIAL_WARM_UP_CALLS] : [warmUpSeconds, 0]
  for (const cluster of [balsa, other]) await alone(cluster, () => cluster.load(name, seconds, calls))
  const turns: [Turn, Turn][] = []
  for (let round = 0; round < rounds; round++) turns.push([await turn(balsa, name), await turn(other, name)])
  const ratios = turns.map(([ours, theirs]) => ours.rate / theirs.rate)
  const pair = (figure: keyof Turn, digits = 0, summarize: (values: number[]) => number = median) =>
    [turns.map(([ours]) => ours[figure]), turns.map(([, theirs]) => theirs[figure])]
      .map((values) => summarize(values).toFixed(digits))
      .join(' / ')
  const errors = pair('errors', 0, (values) => values.reduce((sum, value) => sum + value))
  console.log(
    `| ${[name, withRange(ratios), coldRatio.toFixed(2), pair('rate'), pair('p99', 1), pair('cpuUs'), pair('memoryMiB'), errors].join(' | ')} |`,
  )
  return { coldRatio, ratio: median(ratios) }
}

try {
  await Promise.all([balsa.ready(), other.ready()])
  if (flags.only === ALL) await measureIdle()
  other.pause()
  for (const cluster of [balsa, other]) await alone(cluster, () => cluster.load('fill', 0))
  console.log(
    `| workload | rate ratio | in the first turn | ops/s | p99, ms | server CPU, µs/op | memory, MiB | errors |\n|${'---|'.repeat(8)}`,
  )
  const rows = []
  for (const workload of workloads) rows.push(await measure(workload))
  console.log(`warmed up: ${summary(rows.map(({ ratio }) => ratio))}`)
  console.log(`in the first turn: ${summary(rows.map(({ coldRatio }) => coldRatio))}`)
} finally {
  await Promise.all([balsa.close(), other.close()])
}
