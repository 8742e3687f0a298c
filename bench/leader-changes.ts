/**
 * npm run bench -- leader-changes [options]
 *
 * Counts the elections of three balsad that share one core under full load, on this build and on the previous release. Each member has a
 * client with 64 callers, which mix writes of 256 bytes, 16 KiB and 512 KiB with reads. Needs Linux and taskset.
 *
 *   --seconds N     the length of each build's run (600)
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { connect } from 'balsa'
import { readFlags, wholeNumber } from '../scripts/usage.ts'
import { PREVIOUS, releasedBuild } from '../tests/release/released-build.mjs'
import { BALSAD, LocalCluster, until } from '../tests/support/local-cluster.mjs'
import { scratchDirectory } from './load/rotation.ts'

const CALLERS = 64
const flags = readFlags(import.meta.filename, { seconds: { type: 'string', default: '600' } })
const seconds = wholeNumber('--seconds', flags.seconds)
const builds = { 'this build': BALSAD, [PREVIOUS]: releasedBuild().balsad }
const directory = scratchDirectory()
// The members inherit this.
execFileSync('taskset', ['--all-tasks', '--cpu-list', '--pid', '0', String(process.pid)])

const [small, medium, large] = [new Uint8Array(256), new Uint8Array(16 * 1024), new Uint8Array(512 * 1024)]
const valueOf = (call: number) => (call % 1000 === 999 ? large : call % 50 === 49 ? medium : small)

async function termOf(cluster: LocalCluster): Promise<number> {
  const leader = await until(() => cluster.leader(), { what: 'a leader' })
  return (await until(() => cluster.status(leader), { what: 'its status' })).term
}

for (const [name, program] of Object.entries(builds)) {
  const cluster = await LocalCluster.start({ directory: join(directory, name), program })
  try {
    const clients = await Promise.all(cluster.endpoints.map((endpoint) => connect({ endpoints: [endpoint] })))
    const before = await termOf(cluster)
    const endMs = performance.now() + 1000 * seconds
    const counts = { calls: 0, failed: 0 }
    const repeat = async (client: (typeof clients)[number], key: string) => {
      while (performance.now() < endMs) {
        const call = counts.calls++
        await (call % 4 === 0 ? client.get(key) : client.put(key, valueOf(call))).catch(() => counts.failed++)
      }
    }
    await Promise.all(clients.flatMap((client, at) => Array.from({ length: CALLERS }, (_, caller) => repeat(client, `${at}/${caller}`))))
    console.log(`${name}: ${(await termOf(cluster)) - before} elections in ${seconds} s; ${counts.calls} calls, ${counts.failed} failed`)
    await Promise.all(clients.map((client) => client.close()))
  } finally {
    await cluster.destroy()
  }
}
