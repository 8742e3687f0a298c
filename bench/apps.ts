/**
 * npm run bench -- apps [options]
 *
 * Compares Balsa with etcd and Valkey, as a Node.js application would use them. Each setup (a "side") has three application processes
 * that send at once, on loopback without TLS. The sides are measured in rotation, and are idle in between.
 * Needs etcd on PATH or in ETCD_BIN, and valkey-server on PATH or in VALKEY_BIN. It installs their clients from npm.
 *
 *   --only LIST    workloads, such as put:1,lock:32 (name:callers in each process); mixed is gets with 10 % puts, on 100,000 expiring keys;
 *                  limit counts in a window, session reads and renews a session, and message publishes to all three processes;
 *                  busy updates one shared key and one other in a transaction
 *   --sides LIST   any of openStore, connect, raft, etcd, durable (Valkey) and default (Valkey); the first is compared with the others;
 *                  raft is a Replica with an empty state machine, and runs only put and get
 *   --clients N    add a side whose three members only serve N clients with the secret, which three more processes share;
 *                  its callers are per client, so compare put:1 with --clients 50 to put:17 without
 *   --beside DIR   add the openStore of another built checkout as a side
 *   --rounds N     measurements of 1.5 s for each workload and side (3)
 *   --warm-up N    seconds of warm-up for each concurrent workload and side (10); single callers warm up for 10,000 calls
 */
import { execFileSync, fork, type ChildProcess } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, mkdtempDisposable } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { LocalCluster } from '../tests/support/local-cluster.mjs'
import { freePorts, HOST } from '../tests/support/ports.mjs'
import { root } from '../scripts/processes.mjs'
import { readFlags, refuse, wholeNumber } from '../scripts/usage.ts'
import type { App, Load } from './load/app-calls.ts'
import { median, summary, withRange } from './load/median.ts'
import { ETCD, startEtcd } from './load/servers.ts'
import { startValkey, VALKEY } from './load/valkey.ts'
import { SEQUENTIAL_WARM_UP_CALLS } from './load/warm-up.ts'

interface Side {
  name: string
  isBalsa: boolean
  apps: ChildProcess[]
}

const ALL = 'put:1,put:32,get:1,get:32,ttl:32,lock:1,lock:32,mixed:32,busy:32,mirror:1'
const OF_ADAPTERS = 'limit:32,session:32,message:32'
const SIDES = 'openStore,connect,raft,etcd,durable,default'
const CLIENTS = ['etcd3@1.1.2', 'ioredis@6.2.0']
const TURN_SECONDS = 1.5
/** A warm-up by calls is split into this many turns. */
const WARM_UP_TURNS = 5
const IDS = ['a', 'b', 'c']

const flags = readFlags(import.meta.filename, {
  only: { type: 'string' },
  sides: { type: 'string', default: SIDES },
  clients: { type: 'string' },
  beside: { type: 'string' },
  rounds: { type: 'string', default: '3' },
  'warm-up': { type: 'string', default: '10' },
})
const [rounds, warmUpSeconds] = [wholeNumber('rounds', flags.rounds, 1), wholeNumber('warm-up', flags['warm-up'], 1)]
const clientCount = flags.clients === undefined ? 0 : wholeNumber('clients', flags.clients, IDS.length)
const [workloads, names] = [(flags.only ?? `${ALL},${OF_ADAPTERS}`).split(','), flags.sides.split(',')]
if (!workloads.every((workload) => /^(put|get|ttl|lock|mixed|busy|mirror|limit|session|message):[1-9]\d*$/.test(workload)))
  refuse(`--only takes workloads such as ${ALL},${OF_ADAPTERS}`)
if (!names.every((name) => SIDES.split(',').includes(name))) refuse(`--sides takes some of ${SIDES}`)
if (names[0] === 'raft' && !workloads.every(isForRaft)) refuse('raft runs only put and get: name those with --only, or another side first')
if (names.includes('etcd')) printVersion(ETCD, 'ETCD_BIN')
if (names.includes('durable') || names.includes('default')) printVersion(VALKEY, 'VALKEY_BIN')

function isForRaft(workload: string) {
  return /^(put|get):/.test(workload)
}

function printVersion(program: string, setting: string) {
  try {
    console.log(execFileSync(program, ['--version'], { encoding: 'utf8' }).split('\n')[0])
  } catch {
    refuse(`cannot run ${program}: install it from Debian or conda-forge, set ${setting}, or leave it out with --sides`)
  }
}

const clients = join(root, 'node_modules/.cache/balsa-bench')
if (names.some((name) => ['etcd', 'durable', 'default'].includes(name))) {
  await mkdir(clients, { recursive: true })
  execFileSync('npm', ['install', '--prefix', clients, '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund', ...CLIENTS])
}
// Keep the data in the checkout, because the system's temporary folder may be in memory, where fsync costs nothing.
await using scratch = await mkdtempDisposable(join(root, '.bench-'))
const directory = scratch.path
const closers: (() => Promise<unknown>)[] = []
const failed = new AbortController()

const freeMembers = async () => Object.fromEntries((await freePorts(IDS.length)).map((port, at) => [IDS[at], `${HOST}:${port}`]))

/** Starts a setup's servers, and returns its applications' options. */
async function deploy(name: string): Promise<Omit<App, 'number'>[]> {
  if (name === 'openStore' || name === 'beside' || name === 'raft') {
    const members = await freeMembers()
    const from = name === 'beside' ? resolve(flags.beside ?? '') : root
    const client = name === 'raft' ? 'raft' : 'balsa'
    return IDS.map((id) => ({ client, from, options: { dataDir: join(directory, `${name}-${id}`), id, members, insecure: true } }))
  }
  if (name === 'clients') {
    const [members, secret] = [await freeMembers(), randomUUID()]
    const each = { client: 'balsa', from: root } as const
    await start(
      'their members',
      IDS.map((id) => ({ ...each, options: { dataDir: join(directory, `${name}-${id}`), id, members, secret } })),
    )
    return IDS.map((_, at) => ({
      ...each,
      stores: Math.ceil((clientCount - at) / IDS.length),
      options: { members, secret, clientIfUnlisted: true },
    }))
  }
  if (name === 'connect') {
    const cluster = await LocalCluster.start({ directory })
    closers.push(() => cluster.close())
    return IDS.map(() => ({ client: 'balsa', from: root, options: { endpoints: cluster.endpoints } }))
  }
  if (name === 'etcd') {
    const etcd = await startEtcd(directory, IDS.length)
    if (etcd === null) throw new Error(`cannot find ${ETCD}`)
    closers.push(etcd.close)
    return IDS.map(() => ({ client: 'etcd', from: clients, options: { endpoints: etcd.endpoints } }))
  }
  const isDurable = name === 'durable'
  const valkey = await startValkey(directory, isDurable)
  closers.push(() => valkey.close())
  return IDS.map(() => ({ client: 'valkey', from: clients, options: { endpoint: valkey.endpoint, isDurable } }))
}

async function start(name: string, described: Omit<App, 'number'>[]): Promise<Side> {
  const apps = described.map((app, number) => fork(join(root, 'bench/load/app-calls.ts'), [JSON.stringify({ ...app, number })]))
  for (const app of apps) {
    const exited = once(app, 'exit').then(() => failed.abort())
    closers.unshift(() => (app.kill('SIGKILL'), exited))
  }
  const side = { name, isBalsa: described[0]?.client === 'balsa', apps }
  console.log(`${name}: ${(await turn(side)).memoryMiB.toFixed(0)} MiB resident in each application after the start`)
  return side
}

/** Runs a load on all applications at once. Without `load`, it only waits until they have started. */
async function turn({ apps }: Side, load?: Load) {
  if (load !== undefined) for (const app of apps) app.send(load)
  const reports = await Promise.all(apps.map(async (app) => (await once(app, 'message', { signal: failed.signal }))[0]))
  const sum = (field: string) => reports.reduce((total, report) => total + report[field], 0)
  return { rate: sum('rate'), cpuUs: sum('cpuUs') / sum('calls'), memoryMiB: sum('rss') / apps.length / 2 ** 20 }
}

function loadOf({ isBalsa }: Side, workload: string): Load {
  const [work = '', callers] = workload.split(':')
  // etcd and Valkey have no equivalent of Balsa's in-process mirror, so they run their fastest alternative: concurrent gets.
  if (work === 'mirror' && !isBalsa) return { work: 'get', callers: 32, seconds: TURN_SECONDS }
  return { work, callers: Number(callers), seconds: TURN_SECONDS }
}

/** Warms up in rotation. Otherwise the first side idles, and gives back its memory, while all others warm up. */
async function warmUp(sides: readonly Side[], workload: string) {
  const isSequential = workload.endsWith(':1') && workload !== 'mirror:1'
  const length = isSequential ? { seconds: 0, calls: SEQUENTIAL_WARM_UP_CALLS / WARM_UP_TURNS / IDS.length } : {}
  const turns = isSequential ? WARM_UP_TURNS : Math.ceil(warmUpSeconds / TURN_SECONDS)
  for (let done = 0; done < turns; done++) for (const side of sides) await turn(side, { ...loadOf(side, workload), ...length })
}

/** Prints a row, and returns the first setup's rate divided by each other's, or null for one that lacks the workload. */
async function measure(sides: readonly Side[], workload: string) {
  const able = sides.filter(({ name }) => name !== 'raft' || isForRaft(workload))
  await warmUp(able, workload)
  const reports = new Map(able.map((side) => [side, [] as Awaited<ReturnType<typeof turn>>[]]))
  for (let round = 0; round < rounds; round++) for (const side of able) reports.get(side)?.push(await turn(side, loadOf(side, workload)))
  const turns = sides.map((side) => reports.get(side))
  const [first = [], ...others] = turns
  const ratios = others.map((other) => other?.map(({ rate }, round) => (first[round]?.rate ?? 0) / rate))
  const medians = (figure: 'rate' | 'cpuUs' | 'memoryMiB', digits: number) =>
    turns.map((each) => (each ? median(each.map((report) => report[figure])).toFixed(digits) : '-'))
  const compared = ratios.map((each) => (each ? withRange(each) : '-'))
  const costs = [medians('cpuUs', 1).join(' / '), medians('memoryMiB', 0).join(' / ')]
  console.log(`| ${[workload, ...medians('rate', 0), ...compared, ...costs].join(' | ')} |`)
  return ratios.map((each) => (each ? median(each) : null))
}

try {
  const sides: Side[] = []
  const added = (['clients', 'beside'] as const).filter((name) => flags[name] !== undefined)
  for (const name of [...names, ...added]) sides.push(await start(name, await deploy(name)))
  const pairs = sides.slice(1).map(({ name }) => `${names[0]} / ${name}`)
  const columns = ['calls/s', ...sides.map(({ name }) => name), ...pairs, 'CPU of the applications, µs per call', 'resident MiB of each']
  console.log(`| ${columns.join(' | ')} |\n|${'---|'.repeat(columns.length)}`)
  const rows: (number | null)[][] = []
  for (const workload of workloads) {
    const ratios = await measure(sides, workload)
    if (!/^(mirror|mixed|busy|limit|session|message)/.test(workload)) rows.push(ratios)
  }
  for (const [at, pair] of pairs.entries()) {
    const ratios = rows.flatMap((row) => row[at] ?? [])
    if (ratios.length > 0) console.log(`${pair}, over its put, get, ttl and lock workloads: ${summary(ratios)}`)
  }
} finally {
  for (const close of closers) await close()
}
