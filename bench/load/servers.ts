/** Starts etcd for comparisons, and reads a server's CPU time. */
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { execute } from '../../tests/compat/checks.mjs'
import { etcdFlags, type EtcdMember } from '../../tests/compat/etcd-server.mjs'
import { until } from '../../tests/support/local-cluster.mjs'
import { HOST, pickPorts } from '../../tests/support/ports.mjs'

export const ETCD = process.env['ETCD_BIN'] ?? 'etcd'

interface Status {
  leader?: string
  header: { member_id: string }
}

/** The unit of CPU time in /proc. */
const TICK_MS = 10

/** User and system time of a process, in ms (Linux). */
export function cpuMsOf(pid: number) {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? []
  return (Number(fields[11]) + Number(fields[12])) * TICK_MS
}

/** Starts an etcd cluster and waits for a leader. Returns null if etcd is not installed. */
export async function startEtcd(directory: string, size: number) {
  if ((await execute('sh', ['-c', 'command -v "$0"', ETCD])).code !== 0) return null
  const members: EtcdMember[] = []
  for (let at = 0; at < size; at++) members.push({ name: `e${at}`, ...(await pickPorts()) })
  const children = members.map((member) => spawn(ETCD, etcdFlags(directory, member, { cluster: members }), { stdio: 'ignore' }))
  const ended = children.map((child) => new Promise((resolve) => child.once('close', resolve)))
  const leader = () =>
    until(
      async () => {
        for (const { client } of members) {
          const url = `http://${HOST}:${client}/v3/maintenance/status`
          const status = fetch(url, { method: 'POST', body: '{}' }).then((response) => response.json() as Promise<Status>)
          const answer = await status.catch(() => null)
          if (answer?.leader !== undefined && answer.leader === answer.header.member_id) return `${HOST}:${client}`
        }
        return null
      },
      { what: 'an etcd leader' },
    )
  await leader()
  return {
    name: 'etcd',
    pids: children.map(({ pid }) => pid ?? 0),
    endpoints: members.map(({ client }) => `${HOST}:${client}`),
    leader,
    close: () => {
      for (const child of children) child.kill('SIGKILL')
      return Promise.all(ended)
    },
  }
}
