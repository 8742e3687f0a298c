/**
 * npm run bench -- groups [options]
 *
 * Runs many groups on three hosts, which are processes on loopback with a secret, exactlyOnce and a state machine that counts bytes.
 * Then compares one busy group among the idle ones with a lone Replica that has the same options, and a group's follower with a fourth host
 * that has no member of it. It needs Linux.
 *
 *   --groups N       the number of groups (300)
 *   --busy           run only the comparisons, with 41 turns by default
 *   --typed          measure a typed program instead: an idle tenant's heap, a busy one beside a lone replicate, and many timers
 *   --only LIST      loads of the busy group, as BYTES:CALLERS
 *   --rounds N       turns for each load and side (11)
 *   --turn-ms N      the length of a turn (350)
 *   --warm-up-ms N   the warm-up for each load and side (2000)
 */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { readFlags, refuse, wholeNumber } from '../scripts/usage.ts'
import { clusterOf, IDS, type Member, settledLeaders } from './load/group-cluster.ts'
import { compare, type Side } from './load/rotation.ts'
import { cpuMsOf } from './load/servers.ts'
import { measureTenants } from './load/tenant-runs.ts'

const QUIET_MS = 3000
const IDLE_MS = 5000
const flags = readFlags(import.meta.filename, {
  groups: { type: 'string', default: '300' },
  busy: { type: 'boolean', default: false },
  typed: { type: 'boolean', default: false },
  only: { type: 'string', default: '256:1,256:64' },
  rounds: { type: 'string' },
  'turn-ms': { type: 'string', default: '350' },
  'warm-up-ms': { type: 'string', default: '2000' },
})
if (!flags.only.split(',').every((load) => /^[1-9]\d{0,5}:[1-9]\d{0,3}$/.test(load))) refuse('--only takes loads such as 256:1,256:64')
const names = Array.from({ length: wholeNumber('groups', flags.groups, 1) }, (_, at) => `tenant-${at}`)
const turns = { ...flags, rounds: flags.rounds ?? (flags.busy ? '41' : '11') }
if (flags.typed) await measureTenants(names, turns).then(() => process.exit())

const report = (what: string, measured: string, target = '') => console.log(`| ${what} | ${measured} | ${target} |`)
const since = (startMs: number) => `${((performance.now() - startMs) / 1000).toFixed(1)} s`
const descriptorsOf = ({ pid }: Member) => readdirSync(`/proc/${pid}/fd`).length
/** Counts allocated blocks. */
const diskKibOf = ({ dataDir }: Member) => Number.parseInt(execFileSync('du', ['-sk', dataDir], { encoding: 'utf8' }), 10)
const residentMibOf = ({ pid }: Member) => Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024

async function reportIdle(when: string, members: readonly Member[]) {
  await sleep(QUIET_MS)
  const before = members.map(({ pid }) => cpuMsOf(pid))
  await sleep(IDLE_MS)
  const cores = members.map(({ pid }, at) => (cpuMsOf(pid) - (before[at] ?? 0)) / IDLE_MS)
  report(`CPU time of each idle host, ${when}`, `${cores.map((share) => share.toFixed(3)).join(', ')} cores`, '0.1')
  report(`Memory of each idle host, ${when}`, `${members.map((member) => residentMibOf(member).toFixed(0)).join(', ')} MiB`, '300 MiB')
}

const sideOf =
  (members: readonly Member[]): Side =>
  async (load, ms) =>
    Math.max(...(await Promise.all(members.map(({ ask }) => ask<number>('rate', names[0], load, ms)))))

const startHost = await clusterOf('host')
const [a, b, c] = await Promise.all([startHost('a'), startHost('b'), startHost('c')])

async function createAll() {
  await a.ask('create', names)
  for (const { ask } of [b, c]) await ask('open', names)
}

/** Returns the hosts that run afterwards. */
async function measureHosts() {
  console.log(`| ${names.length} groups on three hosts | Measured | Target |\n|---|---|---|`)

  const empty = { diskKib: diskKibOf(a), descriptors: descriptorsOf(a) }
  let startMs = performance.now()
  await createAll()
  report('Create all', since(startMs))
  await reportIdle('after the creation', [a, b, c])
  report('Disk of an empty group', `${((diskKibOf(a) - empty.diskKib) / names.length).toFixed(0)} KiB`, '1 MiB')
  report('Descriptors of an empty group', ((descriptorsOf(a) - empty.descriptors) / names.length).toFixed(1), '4')
  report('Leaders on each host', await settledLeaders(a), 'even')

  startMs = performance.now()
  c.child.kill('SIGKILL')
  await once(c.child, 'exit')
  await a.ask('write', names)
  report('From kill -9 of a host until all groups have written', since(startMs), '5 s')

  startMs = performance.now()
  const restarted = await startHost('c')
  await restarted.ask('open', names)
  report('From its start until all groups are open', since(startMs), '5 s')
  await restarted.ask('write', names)
  report('From its start until it has written to all groups', since(startMs))
  report('Leaders on each host after its return', `${await settledLeaders(a)} after ${since(startMs)}`, 'even')
  await reportIdle('after the restart', [a, b, restarted])
  return [a, b, restarted]
}

if (flags.busy) await createAll().then(() => settledLeaders(a))
const hosts = flags.busy ? [a, b, c] : await measureHosts()
const lone = sideOf(await Promise.all(IDS.map(await clusterOf('lone'))))
while ((await lone('1:1', 10)) === 0) await sleep(100)
console.log('\nOne busy group beside the idle ones. The target is 0.9.\n')
const sides = new Map([
  ['group', sideOf(hosts)],
  ['lone', lone],
])
await compare(sides, [['group', 'lone']], turns)

const startFour = await clusterOf('host', [...IDS, 'd'])
const [first, second, , fourth] = await Promise.all([startFour('a'), startFour('b'), startFour('c'), startFour('d')])
await first.ask('createOn', 'routed', IDS)
await settledLeaders(first)
const follower = (await first.ask<{ leader: string }[]>('list'))[0]?.leader === 'a' ? second : first
const through =
  ({ ask }: Member): Side =>
  (load, ms) =>
    ask<number>('forwardedRate', 'routed', load, ms)
console.log('\nCalls through a host without a member. The target is 0.7 for concurrent calls.\n')
const routes = new Map([
  ['client', through(fourth)],
  ['follower', through(follower)],
])
await compare(routes, [['client', 'follower']], turns)
process.exit()
