/** Starts a Balsa or etcd cluster with default settings and mutual TLS, and puts it under load with etcd's Go client. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { execute } from '../../tests/compat/checks.mjs'
import { sleep, until } from '../../tests/support/local-cluster.mjs'
import { HOST, pickPorts } from '../../tests/support/ports.mjs'
import { root } from '../../scripts/processes.mjs'
import { cpuMsOf } from './servers.ts'

/** The wait after a load before CPU time is read, so that deferred work, such as a flush, counts toward that load. */
const SETTLE_MS = 1000

export interface Turn {
  rate: number
  p99: number
  cpuUs: number
  errors: number
  memoryMiB: number
}

/** Puts the certificates and the compiled load generator into `directory`. */
export function prepareLoad(directory: string) {
  for (const [name, source] of Object.entries({ 'ca.pem': 'ca.pem', 'cert.pem': 'server.pem', 'key.pem': 'server.key' }))
    copyFileSync(join(root, 'packages/host/src/testdata/tls', source), join(directory, name))
  try {
    const env = { ...process.env, GO111MODULE: 'off', GOPATH: '/usr/share/gocode' }
    execFileSync('go', ['build', '-o', join(directory, 'load'), join(root, 'bench/load/etcd-load.go')], { env })
  } catch (cause) {
    throw new Error('cannot build the load generator: apt-get install golang-go golang-etcd-server-dev', { cause })
  }
}

const anonymousMiB = (pid: number) => Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024

interface Deployment {
  name: string
  command: readonly string[]
  directory: string
  size: number
  keys: number
  valuePercent?: number
  keyPadding?: number
}

export async function deployCluster({ name, command, directory: cwd, size, keys, valuePercent = 100, keyPadding = 0 }: Deployment) {
  const [program = '', ...args] = command
  const data = ['-k', String(keys), '-v', String(valuePercent), '-p', String(keyPadding)]
  const members = []
  for (let at = 0; at < size; at++) {
    const { client, peer } = await pickPorts()
    members.push({ id: `${name}${at}`, client: `https://${HOST}:${client}`, peer: `https://${HOST}:${peer}` })
  }
  const tls = ['cert-file=cert.pem', 'key-file=key.pem', 'trusted-ca-file=ca.pem', 'client-cert-auth']
  const common = [
    ...tls.flatMap((flag) => [`--${flag}`, `--peer-${flag}`]),
    `--initial-cluster=${members.map(({ id, peer }) => `${id}=${peer}`).join(',')}`,
    '--log-level=error',
  ]
  const children = members.map(({ id, client, peer }) => {
    const urls = [`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`, `--listen-peer-urls=${peer}`]
    const flags = [`--name=${id}`, `--data-dir=${id}`, ...urls, `--initial-advertise-peer-urls=${peer}`, ...common]
    return spawn(program, [...args, ...flags], { cwd, stdio: ['ignore', 'ignore', 'inherit'], env: { PATH: process.env['PATH'] } })
  })
  const exited = Promise.all(children.map((child) => once(child, 'close')))
  const pids = children.map(({ pid }) => pid ?? 0)
  const endpoints = members.map(({ client }) => client)
  const cpuMs = () => pids.reduce((sum, pid) => sum + cpuMsOf(pid), 0)
  const curl = ['--fail', '--cacert', 'ca.pem', '--cert', 'cert.pem', '--key', 'key.pem']
  return {
    cpuMs,
    /** Bytes that the members have sent to the disk. */
    writtenBytes: () =>
      pids.reduce((sum, pid) => sum + Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]), 0),
    /** Scrapes the first member. */
    async metrics() {
      const { out } = await execute('curl', [...curl, `${endpoints[0]}/metrics`], { cwd })
      return (metric: string) => Number(new RegExp(`^${metric} (\\S+)`, 'm').exec(out)?.[1])
    },
    /** Suspends the members and flushes their dirty pages, so that they use no CPU or disk while another cluster is measured. */
    pause() {
      for (const child of children) child.kill('SIGSTOP')
      execFileSync('sync', ['--file-system', cwd])
    },
    resume() {
      for (const child of children) child.kill('SIGCONT')
    },
    async ready() {
      for (const url of endpoints)
        await until(async () => (await execute('curl', [...curl, `${url}/health`], { cwd })).code === 0, { what: name, intervalMs: 200 })
    },
    /**
     * Runs a load until `seconds` have passed and each caller has made `calls`.
     * @param workload `name:callers`
     */
    async load(workload: string, seconds: number, calls = 0): Promise<Turn> {
      const [work = '', callers = '1'] = workload.split(':')
      const before = cpuMs()
      const length = ['-s', String(seconds), '-n', String(calls)]
      const flags = ['-e', endpoints.join(','), '-w', work, '-c', callers, ...length, ...data, '-tls', '.']
      const { code, out, err } = await execute(join(cwd, 'load'), flags, { cwd, timeoutMs: 400_000 + 1000 * seconds })
      if (code !== 0) throw new Error(`${workload} failed on ${name}: ${err.slice(-1000)}`)
      const { ops, seconds: took, p99, errors } = JSON.parse(out)
      if (errors > 0) console.error(`${workload} on ${name}: ${err.slice(-1000).trim()}`)
      await sleep(SETTLE_MS)
      return { rate: ops / took, p99, errors, cpuUs: (1000 * (cpuMs() - before)) / ops, memoryMiB: Math.max(...pids.map(anonymousMiB)) }
    },
    close() {
      for (const child of children) child.kill('SIGKILL')
      return exited
    },
  }
}
