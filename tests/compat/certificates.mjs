// @ts-check
/** Presents every certificate of the matrix to real etcd and to Balsa, as a client, server and peer certificate. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../support/local-cluster.mjs'
import { HOST, pickPorts } from '../support/ports.mjs'
import { CASES, issuerIn } from './certificates/matrix.mjs'
import { admits, rolesInBalsa, rolesOf, trustsServer } from './certificates/roles.mjs'
import { execute, Running } from './checks.mjs'
import { startEtcd } from './etcd-server.mjs'

export { prepare } from './etcd-server.mjs'

/** @typedef {import('./certificates/matrix.mjs').Files} Files */

export const size = 0

const QUICK = ['--heartbeat-interval=20', '--election-timeout=200', '--log-level=info', '--log-outputs=stdout', '--unsafe-no-fsync']
const flagsOf = (/** @type {Files} */ { ca, cert, key }, side = '') => [
  `--${side}cert-file=${cert}`,
  `--${side}key-file=${key}`,
  `--${side}trusted-ca-file=${ca}`,
]

/** @param {{ checks: import('./checks.mjs').Checks, directory: string }} context */
export async function run({ checks, directory }) {
  const issue = issuerIn(directory)
  const [own, data] = [issue({}), join(directory, 'data')]
  const members = await Promise.all(['a', 'b'].map(async (name) => ({ name, ...(await pickPorts()) })))
  const single = { name: 'single', ...(await pickPorts()) }
  const versions = await Promise.all([execute('etcd', ['--version']), execute('etcdctl', ['version'])])
  const isOld = versions.some(({ out }) => /^etcd\w* version: 3\.4\./i.test(out))
  for (const [name, { etcd, balsa = etcd, ...spec }] of Object.entries(CASES)) {
    if (isOld && spec.isRecent) {
      process.stdout.write(`  skip  certificates: ${name}: needs a current etcd and etcdctl\n`)
      continue
    }
    await checks.check(`${name}: ${etcd || 'refused'}${balsa === etcd ? '' : ` (Balsa: ${balsa})`}`, async () => {
      const files = issue(spec)
      const flags = [...QUICK, ...flagsOf({ ...own, ca: files.ca }), ...(spec.host ? [`--client-cert-allowed-hostname=${spec.host}`] : [])]
      await startEtcd(data, single, { scheme: 'https', flags }).until('serving client traffic')
      const client = await admits(single.client, files)
      const server = await trustsServer(files, (url) => {
        const etcdctl = new Running('etcdctl', [`--endpoints=${url}`, `--cacert=${files.ca}`, 'get', 'a'])
        return () => etcdctl.end('SIGKILL')
      })
      const peer = await electsLeader(data, members, files)
      assert.deepEqual({ etcd: rolesOf({ client, server, peer }), balsa: await rolesInBalsa(files, own, spec.host) }, { etcd, balsa })
    })
    for (const program of Running.all) await program.end('SIGKILL')
    rmSync(data, { recursive: true, force: true })
  }
}

/** @param {string} data @param {import('./etcd-server.mjs').EtcdMember[]} members @param {Files} files */
async function electsLeader(data, members, files) {
  const cluster = `--initial-cluster=${members.map(({ name, peer }) => `${name}=https://localhost:${peer}`).join()}`
  const running = members.map((member) => {
    const urls = [`--listen-peer-urls=https://${HOST}:${member.peer}`, `--initial-advertise-peer-urls=https://localhost:${member.peer}`]
    return startEtcd(data, member, { flags: [...QUICK, ...flagsOf(files, 'peer-'), ...urls, cluster] })
  })
  const verdict = () => /elected leader|rejected connection.*tls: /.exec(running.map(({ out }) => out).join())?.[0]
  return (await until(verdict, { what: 'an election or a rejection' })) === 'elected leader'
}
