/**
 * One measurement of bench/catch-up.ts. It runs on the hub of a private network, as do two members. The third runs on the hub's only host.
 * It prints `filled`, waits for a line of input, and prints its figures as JSON. Both servers are called through etcd's JSON gateway.
 */
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { sleep, until } from '../../tests/support/local-cluster.mjs'

export interface Setting {
  command: string[]
  isEtcd: boolean
  mbit: number
  megabytes: number
  writes: number
  callers: number
  limitMs: number
  directory: string
  hubIp: string
  hostIp: string
  hostPid: string
}

export interface Figures {
  ms: number | null
  crossedBytes: number
  stateBytes: number
  writtenBytes: number
  failedWrites: number
  elections: number
  snapshots: number
  keptRate: number | null
}

const VALUE_BYTES = 10_000
const VALUES_PER_MEGABYTE = 1e6 / VALUE_BYTES
/** etcd keeps 5,000 entries below a snapshot, so a member must miss more than that to need one. */
const SMALL_WRITES = 6500
/** How long the callers warm up, and then how long their usual rate is measured. */
const USUAL_RATE_MS = 2000
/** The hub's end of the link to the host. */
const LINK = 'to0'

const { command, isEtcd, mbit, megabytes, writes, callers, limitMs, directory, hubIp, hostIp, hostPid }: Setting = JSON.parse(
  process.argv[2] ?? '',
)
const memberAt = (name: string, ip: string, port: number) => ({
  name,
  client: `http://${ip}:${port}`,
  peer: `http://${ip}:${port + 1}`,
})
const [first, second, lagging] = [memberAt('a', hubIp, 2379), memberAt('b', hubIp, 2381), memberAt('c', hostIp, 2379)]
const members = [first, second, lagging]
/** Both servers compact their logs earlier than by default, or they would send a small state as entries. Neither uses TLS. */
const ownFlags = isEtcd
  ? ['--snapshot-count=1000', '--quota-backend-bytes=8500000000', '--logger=zap']
  : ['--insecure', `--max-log-bytes=${Math.min(64 * 2 ** 20, (megabytes * 1e6) / 8)}`]

function start(member: typeof first) {
  const { name, client, peer } = member
  const urls = [`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`, `--listen-peer-urls=${peer}`]
  const cluster = [
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=${members.map((each) => `${each.name}=${each.peer}`).join()}`,
  ]
  const [program = '', ...args] = member === lagging ? ['nsenter', '--target', hostPid, '--net', ...command] : command
  const flags = [`--name=${name}`, `--data-dir=${directory}/${name}`, '--log-level=error', ...urls, ...cluster, ...ownFlags]
  const child = spawn(program, [...args, ...flags], { stdio: ['ignore', 'ignore', 'inherit'], env: { PATH: process.env['PATH'] } })
  process.on('exit', () => child.kill('SIGKILL'))
  return child
}

/** Returns the response, or null after any failure. */
async function call<Result>({ client }: typeof first, path: string, body = {}): Promise<Result | null> {
  const request = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(10_000) }
  try {
    const response = await fetch(`${client}/v3/${path}`, request)
    const result = (await response.json()) as Result
    return response.ok ? result : null
  } catch {
    return null
  }
}

const statusOf = (member: typeof first) =>
  call<Record<'raftTerm' | 'raftAppliedIndex' | 'dbSizeInUse', string>>(member, 'maintenance/status')
let keys = 0
const newKey = (bytes: number) => ({ key: btoa(`key/${keys++}`), value: randomBytes(bytes).toString('base64') })

async function repeat(count: number, callers: number, path: string, bodyOf: () => object) {
  let left = count
  const caller = async () => {
    while (left-- > 0) {
      const body = bodyOf()
      await until(() => call(first, path, body), { what: path, timeoutMs: 60_000 })
    }
  }
  await Promise.all(Array.from({ length: callers }, caller))
}

async function fill() {
  const [, , child] = members.map(start)
  for (const member of members) await until(() => call(member, 'kv/put', newKey(1)), { what: `member ${member.name}`, timeoutMs: 60_000 })
  if (child?.kill('SIGTERM')) await once(child, 'close')
  await repeat(SMALL_WRITES, 32, 'kv/put', () => newKey(1))
  const values = () => Array.from({ length: VALUES_PER_MEGABYTE }, () => ({ requestPut: newKey(VALUE_BYTES) }))
  await repeat(megabytes, 2, 'kv/txn', () => ({ success: values() }))
  execFileSync('sync', ['--file-system', directory])
}

const sentBytes = () => Number(new RegExp(`${LINK}:(?: *\\d+){9}`).exec(readFileSync('/proc/net/dev', 'utf8'))?.[0].split(/[ :]+/).at(-1))

/** Resolves to the time that the member needed, or to null at the limit. */
async function catchUp() {
  const startMs = performance.now()
  start(lagging)
  while (performance.now() - startMs < limitMs) {
    const applied = Number((await statusOf(first))?.raftAppliedIndex)
    await sleep(mbit === 0 ? 50 : 200)
    if (Number((await statusOf(lagging))?.raftAppliedIndex) >= applied) return performance.now() - startMs
  }
  return null
}

/** How many snapshots the member has received. 0 would mean that it has caught up by entries. */
async function snapshotsReceived() {
  const metrics = await (await fetch(`${lagging.client}/metrics`)).text()
  const name = isEtcd ? 'etcd_network_snapshot_receive_success' : 'balsa_snapshots_installed_total'
  return [...metrics.matchAll(new RegExp(`^${name}\\S* (\\d+)`, 'gm'))].reduce((sum, [, count]) => sum + Number(count), 0)
}

/** Starts the callers, and measures their usual rate. Returns a function that gives their rate since then, as a share of that. */
async function startCallers() {
  if (callers === 0) return () => null
  let [calls, sinceMs] = [0, 0]
  const takeRate = () => {
    const rate = calls / (performance.now() - sinceMs)
    calls = 0
    sinceMs = performance.now()
    return rate
  }
  const caller = async () => {
    for (;;) if ((await call(first, 'kv/put', newKey(100))) !== null) calls++
  }
  for (let count = 0; count < callers; count++) void caller()
  await sleep(USUAL_RATE_MS).then(takeRate)
  const usual = await sleep(USUAL_RATE_MS).then(takeRate)
  return () => takeRate() / usual
}

async function measure(): Promise<Figures> {
  const tbf = ['rate', `${mbit}mbit`, 'burst', '32kb', 'latency', '100ms']
  if (mbit > 0) execFileSync('tc', ['qdisc', 'add', 'dev', LINK, 'root', 'tbf', ...tbf])
  const keptRate = await startCallers()
  const [before, bytesBefore] = [await statusOf(first), sentBytes()]
  const load = { writtenBytes: 0, failedWrites: 0 }
  const write = async () => {
    if ((await call(first, 'kv/put', newKey(VALUE_BYTES))) === null) load.failedWrites++
    else load.writtenBytes += VALUE_BYTES
  }
  if (writes > 0) setInterval(() => void write(), 1000 / writes)
  const ms = await catchUp()
  const figures = { ms, keptRate: keptRate(), crossedBytes: sentBytes() - bytesBefore, stateBytes: Number(before?.dbSizeInUse), ...load }
  const elections = Number((await statusOf(first))?.raftTerm) - Number(before?.raftTerm)
  return { ...figures, elections, snapshots: ms === null ? 0 : await snapshotsReceived() }
}

process.on('SIGTERM', () => process.exit(1))
process.on('SIGINT', () => process.exit(1))
process.stdin.on('end', () => process.exit(1))
const go = once(process.stdin, 'data')
await fill()
console.log('filled')
await go
process.stdout.write(JSON.stringify(await measure()), () => process.exit(0))
