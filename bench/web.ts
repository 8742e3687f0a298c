/**
 * npm run bench -- web [options]
 *
 * Runs one Express application on three instances, with Balsa's adapters or with the Redis packages on Valkey. Each page has a rate limit,
 * a session and a cached read, and a tenth of the pages change the session. The setups ("sides") are measured in rotation, and are idle in
 * between. Needs Linux, and valkey-server on PATH or in VALKEY_BIN. It installs the frameworks and the Redis packages from npm.
 *
 *   --only LIST    loads, such as page:96,chat@300: WORK:N has N callers at full speed, and WORK@N offers N calls a second;
 *                  page is a request of a user who is logged in, and visit one of a new visitor who logs in and sees four pages;
 *                  flood is a request of one client that is over its limit, and besieged is a page while 96 callers flood;
 *                  chat is a Socket.IO broadcast, until the six sockets of its room have it
 *   --sides LIST   any of balsa (its defaults), blocks (Balsa with blocks of 10 hits, and a mirror of the cache), durable (Valkey with
 *                  two replicas, an fsync for each write, and WAITAOF) and default (Valkey);
 *                  on request also shared (three instances on one directory), and one instance: shared-alone, single (an unshared
 *                  single node) or durable-alone (Valkey with an fsync for each write); Balsa's sides are compared with the later ones
 *   --beside DIR   add another built checkout, with its defaults; as a single node if single is listed
 *   --rounds N     turns for each load and side (5)
 *   --seconds N    the length of a turn (2)
 *   --warm-up N    calls of warm-up for each side, for pages and for broadcasts; other work gets a fifth (20000)
 *   --users N      the users who are logged in (1000)
 */
import { execFileSync, fork, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtempDisposable } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { root } from '../scripts/processes.mjs'
import { readFlags, refuse, wholeNumber } from '../scripts/usage.ts'
import { freePorts, HOST } from '../tests/support/ports.mjs'
import { median, withRange } from './load/median.ts'
import { offer, type Pace } from './load/offered-load.ts'
import { cpuMsOf } from './load/servers.ts'
import { startValkey, VALKEY } from './load/valkey.ts'
import type { WebApp } from './load/web-app.ts'
import { visitorsOf } from './load/web-visitors.ts'

interface Side {
  name: string
  apps: ChildProcess[]
  pids: number[]
  calls: Awaited<ReturnType<typeof visitorsOf>>
}

interface Load {
  name: string
  work: string
  pace: Pace
}

type Turn = Awaited<ReturnType<typeof turn>>

const LOADS = 'page:96,page@300,visit:96,flood:96,besieged@50,chat:96,chat@300'
const SIDES = 'balsa,blocks,durable,default'
const ALL_SIDES = `${SIDES},shared,shared-alone,single,durable-alone`
const ON_VALKEY = ['durable', 'default', 'durable-alone']
const FRAMEWORKS = ['express@5.3.0', 'express-session@1.19.0', 'express-rate-limit@8.7.6', 'socket.io@4.8.4']
const REDIS_PACKAGES = ['redis@6.4.0', 'connect-redis@11.0.0', 'rate-limit-redis@6.0.2', '@socket.io/redis-adapter@8.3.0']
const IDS = ['a', 'b', 'c']
const BLOCK_SIZE = 10
const FLOOD = { callers: 96 }
/** A warm-up is split into this many turns, each of at most WARM_UP_TURN_SECONDS. */
const WARM_UP_TURNS = 4
const WARM_UP_TURN_SECONDS = 20
/** The unmeasured start of a turn, in which a side that was idle gets going. */
const LEAD_IN_SECONDS = 0.3
const START_MS = 120_000

const flags = readFlags(import.meta.filename, {
  only: { type: 'string', default: LOADS },
  sides: { type: 'string', default: SIDES },
  beside: { type: 'string' },
  rounds: { type: 'string', default: '5' },
  seconds: { type: 'string', default: '2' },
  'warm-up': { type: 'string', default: '20000' },
  users: { type: 'string', default: '1000' },
})
const [rounds, seconds] = [wholeNumber('rounds', flags.rounds, 1), wholeNumber('seconds', flags.seconds, 1)]
const [warmUpCalls, users] = [wholeNumber('warm-up', flags['warm-up']), wholeNumber('users', flags.users, 1)]
const loads = flags.only.split(',').map(parseLoad)
const names = [...new Set(flags.sides.split(','))]
if (!names.every((name) => ALL_SIDES.split(',').includes(name))) refuse(`--sides takes some of ${ALL_SIDES}`)
if (names.some((name) => ON_VALKEY.includes(name))) printValkeyVersion()
if (flags.beside !== undefined) names.push('beside')

function parseLoad(name: string): Load {
  const [, work, kind, number] = /^(page|visit|flood|besieged|chat)([:@])([1-9]\d{0,3})$/.exec(name) ?? []
  if (work === undefined) refuse(`--only takes loads such as ${LOADS}, with numbers below 10,000`)
  return { name, work, pace: kind === ':' ? { callers: Number(number) } : { perSecond: Number(number) } }
}

function printValkeyVersion() {
  try {
    console.log(execFileSync(VALKEY, ['--version'], { encoding: 'utf8' }).trim())
  } catch {
    refuse(`cannot run ${VALKEY}: install it from Debian or conda-forge, set VALKEY_BIN, or leave it out with --sides`)
  }
}

const libraries = join(root, 'node_modules/.cache/balsa-bench-web')
await mkdir(libraries, { recursive: true })
const quietly = ['--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund']
execFileSync('npm', ['install', '--prefix', libraries, ...quietly, ...FRAMEWORKS, ...REDIS_PACKAGES])
// Keep the data in the checkout, because the system's temporary folder may be in memory, where fsync costs nothing.
await using scratch = await mkdtempDisposable(join(root, '.bench-'))
const directory = scratch.path
const closers: (() => Promise<unknown>)[] = []
/** The processes of each side's Valkey. */
const serverPids = new Map<string, number[]>()
/** Aborted when an application ends, or by a signal. */
const interruption = new AbortController()
const interrupted = once(interruption.signal, 'abort').then(() => interruption.signal.throwIfAborted())
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interruption.abort(new Error(`stopped by ${signal}`)))

/** Starts a side's servers, and returns the backend of each instance. */
async function deploy(name: string): Promise<WebApp['backend'][]> {
  if (ON_VALKEY.includes(name)) {
    const isDurable = name === 'durable'
    const valkey = await startValkey(directory, name !== 'default', isDurable ? 2 : 0)
    closers.push(() => valkey.close())
    serverPids.set(name, valkey.pids)
    return IDS.slice(name === 'durable-alone' ? -1 : 0).map(() => ({ kind: 'valkey', endpoint: valkey.endpoint, isDurable }))
  }
  const dataDir = join(directory, name)
  const from = name === 'beside' ? resolve(flags.beside ?? '') : root
  if (name === 'single' || (name === 'beside' && names.includes('single'))) return [{ kind: 'balsa', from, options: { dataDir } }]
  if (name === 'shared' || name === 'shared-alone')
    return IDS.slice(name === 'shared' ? 0 : -1).map(() => ({ kind: 'balsa', from: root, options: { dataDir, shared: true } }))
  const members = Object.fromEntries((await freePorts(IDS.length)).map((port, at) => [IDS[at], `${HOST}:${port}`]))
  return IDS.map((id) => ({
    kind: 'balsa',
    from,
    options: { dataDir: join(directory, `${name}-${id}`), id, members, insecure: true, openTimeoutMs: START_MS },
    ...(name === 'blocks' && { blockSize: BLOCK_SIZE, hasMirror: true }),
  }))
}

const reportOf = async (app: ChildProcess): Promise<{ lastIndex: number | null; rss: number }> =>
  (await once(app, 'message', { signal: AbortSignal.timeout(START_MS) }))[0]

async function start(name: string): Promise<Side> {
  const backends = await deploy(name)
  const ports = await freePorts(backends.length)
  // Stop here if the benchmark was interrupted meanwhile, so that no process starts after the clean-up.
  interruption.signal.throwIfAborted()
  // The checkout of a release has no frameworks, which its adapters load.
  const env = { ...process.env, NODE_PATH: join(libraries, 'node_modules') }
  const apps = backends.map((backend, at) =>
    fork(join(root, 'bench/load/web-app.ts'), [JSON.stringify({ backend, libraries, port: ports[at] })], { env }),
  )
  for (const app of apps) {
    const exited = once(app, 'exit').then(() => interruption.abort(new Error(`an application of ${name} has ended`)))
    closers.unshift(() => (app.kill('SIGKILL'), exited))
  }
  await Promise.all(apps.map(reportOf))
  const pids = [...apps.map(({ pid = 0 }) => pid), ...(serverPids.get(name) ?? [])]
  return { name, apps, pids, calls: await visitorsOf(ports, users) }
}

/** The CPU time of a side's applications and servers so far, and the length of its log, which is NaN for Valkey. */
async function usageOf({ apps, pids }: Side) {
  for (const app of apps) app.send('report')
  const reports = await Promise.all(apps.map(reportOf))
  return {
    entries: Math.max(...reports.map(({ lastIndex }) => lastIndex ?? Number.NaN)),
    memoryMb: reports.reduce((sum, { rss }) => sum + rss, 0) / 1e6,
    cpuMs: pids.reduce((sum, pid) => sum + cpuMsOf(pid), 0),
  }
}

/** @param length in seconds */
async function run({ calls }: Side, work: string, pace: Pace, length: number, count?: number) {
  const callOf = (name: string) => calls[name] as () => Promise<unknown>
  if (work !== 'besieged') return offer(callOf(work), pace, length, count)
  const [pages] = await Promise.all([offer(callOf('page'), pace, length), offer(callOf('flood'), FLOOD, length)])
  return pages
}

async function turn(side: Side, { work, pace }: Load) {
  await run(side, work, pace, LEAD_IN_SECONDS)
  const before = await usageOf(side)
  const { durations, rate } = await run(side, work, pace, seconds)
  const after = await usageOf(side)
  const percentile = (share: number) => durations[Math.floor(share * durations.length)] ?? Number.NaN
  // The flood's costs cannot be told from those of the pages beside it.
  const calls = work === 'besieged' ? Number.NaN : durations.length
  return {
    rate,
    memoryMb: after.memoryMb,
    p50: percentile(0.5),
    p99: percentile(0.99),
    cpuUs: (1000 * (after.cpuMs - before.cpuMs)) / calls,
    entries: (after.entries - before.entries) / calls,
  }
}

/**
 * Warms up by a number of calls, after which V8 optimizes, and in rotation. Some calls run nearly alone, because those take other paths.
 */
async function warmUp(sides: readonly Side[]) {
  for (const work of new Set(loads.flatMap((load) => (load.work === 'besieged' ? ['page', 'flood'] : load.work)))) {
    const count = warmUpCalls / WARM_UP_TURNS / (work === 'page' || work === 'chat' ? 1 : 5)
    for (let done = 0; done < WARM_UP_TURNS; done++)
      for (const side of sides) {
        await run(side, work, { callers: 48 }, WARM_UP_TURN_SECONDS, 0.9 * count)
        await run(side, work, { callers: 3 }, WARM_UP_TURN_SECONDS, 0.1 * count)
      }
  }
}

const format = (value: number) => (Number.isNaN(value) ? '-' : value.toFixed(value >= 100 ? 0 : value >= 10 ? 1 : 2))

/** Prints the medians of each side, and the ratios of the turns: of CPU time, and of rates at full speed or else of latencies. */
function print({ name, work, pace }: Load, turns: Map<string, Turn[]>) {
  const figures = ['rate', 'p50', 'p99', 'cpuUs', 'entries', 'memoryMb'] as const
  console.log(`\n| ${name} | calls/s | p50 ms | p99 ms | CPU of all processes, µs per call | log entries per call | applications, MB |`)
  console.log(`|${'---|'.repeat(figures.length + 1)}`)
  for (const [side, own] of turns)
    console.log(`| ${[side, ...figures.map((figure) => format(median(own.map((each) => each[figure]))))].join(' | ')} |`)
  const [figure, label] = 'callers' in pace ? (['rate', 'calls/s'] as const) : (['p50', 'p50'] as const)
  for (const [at, [side, own]] of [...turns].entries()) {
    if (ON_VALKEY.includes(side)) continue
    for (const [other, theirs] of [...turns].slice(at + 1)) {
      const ratioOf = (of: keyof Turn) => withRange(own.map((each, round) => each[of] / (theirs[round]?.[of] ?? Number.NaN)))
      console.log(`${side} / ${other}: ${label} ${ratioOf(figure)}${work === 'besieged' ? '' : `, CPU time ${ratioOf('cpuUs')}`}`)
    }
  }
}

async function measure() {
  const sides: Side[] = []
  for (const name of names) sides.push(await start(name))
  await warmUp(sides)
  console.log(`Medians of ${rounds} turns of ${seconds} s. Ratios have their range over the turns.`)
  for (const load of loads) {
    const turns = new Map(sides.map(({ name }) => [name, [] as Turn[]]))
    for (let round = 0; round < rounds; round++) for (const side of sides) turns.get(side.name)?.push(await turn(side, load))
    print(load, turns)
  }
}

try {
  await Promise.race([measure(), interrupted])
} finally {
  for (const close of closers) await close()
}
