/**
 * npm run bench -- catch-up [options]
 *
 * Measures how a member that has missed all data catches up by a snapshot, in three real processes of Balsa or etcd. The time runs from the
 * start of its process until it has applied what the leader has committed. The bytes are all that reach its host, with TCP/IP headers.
 * Each measurement has network namespaces of its own. Needs Linux, iproute2, and etcd on PATH or in ETCD_BIN.
 *
 *   --rates LIST       Mbit/s of the link to that member; 0 is unshaped (0,2,8,20)
 *   --mb N             megabytes of values for a shaped link (50)
 *   --unshaped-mb N    megabytes of values for an unshaped link (1000)
 *   --writes LIST      writes of 10 kB per second during the transfer (0,5)
 *   --callers N        callers that put small values at full speed, to show how much of their rate they keep during the transfer (0)
 *   --sides LIST       balsa, etcd, the previous release's number, or the path of another build's balsad.js (balsa,etcd)
 *   --limit SECONDS    gives up a transfer after this time (600)
 *   --together         measures all shaped links at the same time, which is fair because they need little CPU
 */
import { execFileSync } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { readFlags, refuse, wholeNumber } from '../scripts/usage.ts'
import { Running } from '../tests/compat/checks.mjs'
import { PREVIOUS, releasedBuild } from '../tests/release/released-build.mjs'
import { BALSAD, sleep } from '../tests/support/local-cluster.mjs'
import { privateNetwork, whyNoPrivateNetwork } from '../tests/support/private-network.mjs'
import type { Figures, Setting } from './load/lagging-member.ts'
import { ETCD } from './load/servers.ts'

const WORKER = join(import.meta.dirname, 'load/lagging-member.ts')
const FILL_LIMIT_MS = 1_200_000
/** The pause between the starts of two members, so that neither waits for the processor. */
const STAGGER_MS = 1500

const flags = readFlags(import.meta.filename, {
  rates: { type: 'string', default: '0,2,8,20' },
  mb: { type: 'string', default: '50' },
  'unshaped-mb': { type: 'string', default: '1000' },
  writes: { type: 'string', default: '0,5' },
  callers: { type: 'string', default: '0' },
  sides: { type: 'string', default: 'balsa,etcd' },
  limit: { type: 'string', default: '600' },
  together: { type: 'boolean', default: false },
})
const numbers = (name: 'rates' | 'writes') => flags[name].split(',').map((text) => wholeNumber(name, text))
const limitMs = 1000 * wholeNumber('limit', flags.limit, 1)
const callers = wholeNumber('callers', flags.callers)
const obstacle = await whyNoPrivateNetwork()
if (obstacle !== false) refuse(`This benchmark ${obstacle}`)

function programOf(side: string) {
  const balsad = side === 'balsa' ? BALSAD : side === PREVIOUS ? releasedBuild().balsad : resolve(side)
  const command = side === 'etcd' ? [ETCD] : [process.execPath, balsad]
  try {
    const [version = ''] = execFileSync(command[0] ?? '', [...command.slice(1), '--version'], { encoding: 'utf8' }).split('\n')
    return { name: version.replace('Version: ', ''), command, isEtcd: side === 'etcd' }
  } catch {
    return refuse(`--sides: cannot run ${command.join(' ')}`)
  }
}

const programs = flags.sides.split(',').map(programOf)
const settings = numbers('rates').flatMap((mbit) => {
  const megabytes = mbit === 0 ? wholeNumber('unshaped-mb', flags['unshaped-mb'], 1) : wholeNumber('mb', flags.mb, 1)
  return numbers('writes').flatMap((writes) => programs.map((program) => ({ ...program, mbit, megabytes, writes, callers, limitMs })))
})

/** Fills a cluster without one member. Returns a function that measures that member's return. */
async function prepare(given: (typeof settings)[number], parent: string) {
  const directory = await mkdtemp(join(parent, 'cluster-'))
  const { hub, hosts: [host] } = await privateNetwork(directory, ['lagging']) // biome-ignore format: one line
  const setting: Setting = { ...given, directory, hubIp: hub.ip, hostIp: host?.ip ?? '', hostPid: host?.pid ?? '' }
  const worker = hub.start([process.execPath, WORKER, JSON.stringify(setting)])
  await worker.until('filled\n', FILL_LIMIT_MS)
  return async () => {
    worker.type('go\n')
    if ((await worker.ended) !== 0) throw new Error(`${given.name} failed:\n${worker.err}`)
    return rowOf(given, JSON.parse(worker.out.slice('filled\n'.length)))
  }
}

function rowOf(
  { name, mbit, writes }: (typeof settings)[number],
  { ms, crossedBytes, stateBytes, writtenBytes, failedWrites, elections, snapshots, keptRate }: Figures,
) {
  const megabytes = [stateBytes, writtenBytes, crossedBytes].map((bytes) => (bytes / 1e6).toFixed(1))
  const time = ms === null ? `over ${limitMs / 1000}` : (ms / 1000).toFixed(1)
  const ratio = (crossedBytes / (stateBytes + writtenBytes)).toFixed(2)
  const counts = [snapshots, elections, failedWrites, keptRate?.toFixed(2) ?? '']
  return `| ${[mbit === 0 ? 'unshaped' : mbit, writes, name, time, ...megabytes, ratio, ...counts].join(' | ')} |`
}

const shared = flags.together ? settings.filter(({ mbit }) => mbit > 0) : []
const groups = [...settings.filter((setting) => !shared.includes(setting)).map((setting) => [setting]), shared]
const head =
  'Mbit/s | writes/s | server | time, s | state, MB | new writes, MB | crossed, MB | crossed / both | ' +
  "snapshots | elections | failed writes | callers' rate kept"
console.log(`| ${head} |\n|${'---|'.repeat(head.split('|').length)}`)
for (const group of groups) {
  const parent = await mkdtemp(join(tmpdir(), 'balsa-bench-'))
  try {
    const measures = []
    for (const setting of group) measures.push(await prepare(setting, parent))
    const rows = await Promise.all(measures.map((measure, at) => sleep(at * STAGGER_MS).then(measure)))
    for (const row of rows) console.log(row)
  } finally {
    await Promise.all([...Running.all].map((running) => running.end('SIGTERM')))
    await rm(parent, { recursive: true, force: true, maxRetries: 3 })
  }
}
