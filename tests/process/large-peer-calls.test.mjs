// @ts-check
/** Large calls between members do not hold up the log, on links that need seconds for each of them. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { execute } from '../compat/checks.mjs'
import { privateNetwork, whyNoPrivateNetwork } from '../support/private-network.mjs'
import { scratch } from './deployment.mjs'

const skip = (await whyNoPrivateNetwork()) || ((await execute('sh', ['-c', 'command -v tc'])).code !== 0 && 'needs tc')

/**
 * After a line of input, the leader sends 4 MB to each follower, and proposes one command after another until they have responded. It
 * prints the outcomes of the calls, and how often it has stepped down because its entries did not arrive.
 */
const MEMBER = `
import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
const { Replica } = await import(${JSON.stringify(import.meta.resolve('balsa'))})
const { id, members, dataDir } = JSON.parse(process.argv[1])
const stateMachine = () => ({ apply: (batch) => batch.map(() => 0), query: () => 0, async *snapshot() {}, async restore() {} })
const replica = await Replica.open({ id, members, dataDir, stateMachine, forwarding: true, secret: '0123456789abcdef'.repeat(4) })
replica.handlePeerCalls('blob', () => new Uint8Array(0))
let stepDowns = 0
replica.on('role', ({ reason }) => (stepDowns += Number(/entries do not/.test(reason))))
await replica.waitFor('caught-up')
console.log('ready')
await once(process.stdin, 'data')
while (replica.leaderId === null) await setTimeout(50)
if (replica.role === 'leader') {
  const call = (name) => replica.callPeer(Replica.idOf(name), 'blob', new Uint8Array(4_000_000), { timeoutMs: 90_000 })
  let calls = null
  Promise.allSettled(Object.keys(members).filter((name) => name !== id).map(call)).then((all) => (calls = all.map(({ status }) => status)))
  let committed = 0
  while (calls === null) {
    committed += await replica.propose(Uint8Array.of(1)).then(() => 1, () => 0)
    await setTimeout(100)
  }
  console.log('result', JSON.stringify({ calls, stepDowns, committed }))
} else console.log('result null')`

test('a leader that sends 4 MB to each follower at 5 Mbit/s keeps leading and committing', { skip }, async (t) => {
  const directory = scratch(t)
  const { hosts } = await privateNetwork(directory, ['n0', 'n1', 'n2'])
  const members = Object.fromEntries(hosts.map(({ ip }, at) => [`n${at}`, `${ip}:2380`]))
  for (const host of hosts) await host.shell('tc qdisc add dev eth0 root tbf rate 5mbit burst 16kb latency 50ms')
  const processes = hosts.map((host, at) => {
    const options = JSON.stringify({ id: `n${at}`, members, dataDir: join(directory, `n${at}`) })
    return host.start([process.execPath, '--input-type=module', '-e', MEMBER, options])
  })
  for (const member of processes) await member.until('ready', 90_000)
  for (const member of processes) member.type('\n')
  for (const member of processes) await member.until(/result .*\n/, 120_000)
  const result = processes.map(({ out }) => JSON.parse(/result (.*)/.exec(out)?.[1] ?? 'null')).find((each) => each !== null)
  assert.ok(result, 'one member leads')
  t.diagnostic(`${result.committed} commands were committed during the calls`)
  assert.deepEqual({ calls: result.calls, stepDowns: result.stepDowns }, { calls: ['fulfilled', 'fulfilled'], stepDowns: 0 })
  assert.ok(result.committed > 2, 'commands are committed while the calls are in transit')
})
