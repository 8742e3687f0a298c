import { type ChildProcess, spawn } from 'node:child_process'
import { realpathSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { EXIT, type Io } from '../io.js'
import { type CommonFlags, commonOptions } from '../options.js'
import { UsageError } from '../text.js'

const HOST = '127.0.0.1'
const MAX_PORT = 65_535
const RESTART_DELAY_MS = 2000
const LOG_TAIL_CHARACTERS = 2000
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

interface DevMember {
  readonly name: string
  readonly endpoint: string
  readonly peer: string
  process: ChildProcess | null
}

interface DevCluster {
  readonly members: readonly DevMember[]
  readonly dataDir: string
  readonly signal: AbortSignal
}

/** `balsactl dev`: runs three `balsad` processes in a temporary directory until a signal arrives or a member fails. */
export async function dev(flags: CommonFlags & { readonly port?: string }, io: Io): Promise<number> {
  const { output } = commonOptions(flags, { ...io, environment: {} })
  const members = await assignPorts(flags.port ?? '2379')
  const stopping = new AbortController()
  const stop = (): void => stopping.abort()
  // Use `on`, not `once`: under npx, one Ctrl-C delivers two signals, and the second must not interrupt the cleanup.
  for (const name of STOP_SIGNALS) process.on(name, stop)
  const cluster = { members, dataDir: await mkdtemp(join(tmpdir(), 'balsa-dev-')), signal: stopping.signal }
  const starting = new Set(members)
  const onReady = (member: DevMember): void => {
    if (!starting.delete(member)) io.err(`${member.name} restarted, pid ${member.process?.pid}\n`)
    else if (starting.size === 0) void io.out(describe(cluster, output === 'json'))
  }
  const results = await Promise.all(members.map((member) => supervise(cluster, member, io, onReady).finally(stop)))
  await rm(cluster.dataDir, { recursive: true, force: true })
  for (const name of STOP_SIGNALS) process.off(name, stop)
  return results.every(Boolean) ? EXIT.ok : EXIT.failed
}

async function assignPorts(first: string): Promise<readonly DevMember[]> {
  let port = /^\d+$/.test(first) ? Number(first) : 0
  if (port < 1 || port > MAX_PORT) throw new UsageError(`--port must be a number from 1 to ${MAX_PORT}, not ${JSON.stringify(first)}`)
  const next = async (): Promise<string> => {
    for (; port <= MAX_PORT; port++) if (await isFree(port)) return `${HOST}:${port++}`
    throw new UsageError(`--port ${first}: fewer than six ports are free from there; choose a lower one`)
  }
  const members: DevMember[] = []
  for (const name of ['n1', 'n2', 'n3']) members.push({ name, endpoint: await next(), peer: await next(), process: null })
  return members
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false))
    server.listen(port, HOST, () => server.close(() => resolve(true)))
  })
}

/** Runs one member, and restarts it if it is killed, until the cluster stops. Resolves with false if it exits with an error. */
async function supervise(cluster: DevCluster, member: DevMember, io: Io, onReady: (member: DevMember) => void): Promise<boolean> {
  const { signal } = cluster
  const balsad = join(dirname(realpathSync(process.argv[1] ?? '.')), 'balsad.js')
  // Drop the BALSA_* and ETCD_* variables, which are meant for a real cluster.
  const env = Object.fromEntries(Object.entries(io.environment).filter(([name]) => !/^(BALSA|ETCD)_/.test(name)))
  while (!signal.aborted) {
    // Stop the member with SIGKILL: its data is about to be deleted, so a graceful shutdown is pointless.
    const child = spawn(process.execPath, [balsad, ...flagsOf(cluster, member)], { env, signal, killSignal: 'SIGKILL' })
    member.process = child
    let log = ''
    const record = (text: unknown): void => void (log = (log + String(text)).slice(-LOG_TAIL_CHARACTERS))
    child.on('error', record).stderr.on('data', record)
    child.stdout.once('data', () => onReady(member))
    const code = await new Promise<number | null>((resolve) => child.once('close', resolve))
    if (signal.aborted) break
    if (code !== null && code !== 0) {
      io.err(`balsactl dev: member ${member.name} exited with code ${code}. Its log ends with:\n${log}`)
      return false
    }
    await sleep(RESTART_DELAY_MS, undefined, { signal }).catch(() => undefined)
  }
  return true
}

const flagsOf = ({ members, dataDir }: DevCluster, member: DevMember): readonly string[] => [
  `--name=${member.name}`,
  `--data-dir=${join(dataDir, member.name)}`,
  `--listen-client-urls=http://${member.endpoint}`,
  `--listen-peer-urls=http://${member.peer}`,
  `--initial-cluster=${members.map(({ name, peer }) => `${name}=http://${peer}`).join(',')}`,
  '--log-level=warn',
]

function describe({ members, dataDir }: DevCluster, json: boolean): string {
  const endpoints = members.map(({ endpoint }) => endpoint)
  const url = `http://${endpoints[0]}/`
  const processes = members.map((member) => ({ name: member.name, endpoint: member.endpoint, pid: member.process?.pid }))
  if (json) return `${JSON.stringify({ endpoints, console: url, dataDir, members: processes })}\n`
  return `A three-member cluster is running. Ctrl-C stops it and deletes its data.

${processes.map(({ name, endpoint, pid }) => `  ${name}       ${endpoint}  pid ${pid}`).join('\n')}
  console  ${url}

In another terminal:

  export BALSA_ENDPOINTS=${endpoints.join(',')}
  npx --no-install balsactl put greeting hello
`
}
