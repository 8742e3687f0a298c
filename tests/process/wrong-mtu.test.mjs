// @ts-check
/** A healthy majority serves beside a host whose large packets are dropped. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { BALSAD, until } from '../support/local-cluster.mjs'
import { scratch } from './deployment.mjs'
import { skip, startCluster } from './wrong-mtu.mjs'

const SECRET = '0123456789abcdef'.repeat(4)

/**
 * Takes four locks at one member, spread over a renewal period. After a line of input, it holds them for one and a half TTLs, and prints
 * how many it has lost.
 */
const LOCK_HOLDER = `
import { once } from 'node:events'
import { setTimeout } from 'node:timers/promises'
const { connect } = await import(${JSON.stringify(import.meta.resolve('balsa'))})
const clients = await Promise.all([1, 2, 3, 4].map(() => connect({ members: JSON.parse(process.argv[1]), secret: '${SECRET}' })))
const locks = await Promise.all(clients.map((client, at) => setTimeout(800 * at).then(() => client.lock('lock' + at))))
console.log('held')
await once(process.stdin, 'data')
await setTimeout(15_000)
console.log('lost', locks.filter(({ signal }) => signal.aborted).length)`

/** @param {import('node:test').TestContext} t */
function startBalsa(t) {
  const directory = scratch(t)
  writeFileSync(join(directory, 'secret'), SECRET, { mode: 0o600 })
  return startCluster(directory, Array(3).fill([process.execPath, BALSAD, '--insecure', '--peer-secret-file', join(directory, 'secret')]))
}

test('a leader with a wrong MTU steps down, and is not ready until its network is repaired', { skip }, async (t) => {
  const { leader, follower, request, breakLeader, repair } = await startBalsa(t)
  const seconds = await breakLeader()
  assert.ok(seconds !== null, 'writes resume')
  t.diagnostic(`writes resumed after ${seconds.toFixed(1)} s`)
  assert.match(await request(leader, '/readyz'), /larger messages do not: check the MTU/)
  await follower.get(`http://${follower.ip}:2379/readyz`)
  await repair()
  await until(() => leader.get(`http://${leader.ip}:2379/readyz`).catch(() => null), {
    what: 'readiness',
    timeoutMs: 60_000,
    intervalMs: 500,
  })
})

test('a leader with a wrong MTU steps down although a follower is busy', { skip }, async (t) => {
  const { hosts, processes, leader, follower, breakLeader } = await startBalsa(t)
  const busy = processes[hosts.findIndex((host) => host !== leader && host !== follower)]
  assert.ok(busy)
  // To the member, this looks like an event loop that is blocked for 170 ms at a time.
  const blocking = setInterval(() => {
    busy.signal('SIGSTOP')
    setTimeout(() => busy.signal('SIGCONT'), 170)
  }, 185)
  t.after(() => clearInterval(blocking))
  // The member needs five slow seconds in a row to report that it is slow.
  await sleep(15_000)
  const seconds = await breakLeader()
  assert.ok(seconds !== null, 'writes resume')
  t.diagnostic(`writes resumed after ${seconds.toFixed(1)} s`)
})

test('clients of a follower with a wrong MTU keep their locks', { skip }, async (t) => {
  const { hub, hosts, leader, follower, put, dropLarge } = await startBalsa(t)
  const members = JSON.stringify({ [`n${hosts.indexOf(follower)}`]: `${follower.ip}:2380` })
  const holder = hub.start([process.execPath, '--input-type=module', '-e', LOCK_HOLDER, members])
  await holder.until('held', 60_000)
  await dropLarge(follower)
  await until(() => put(leader, 2000), { what: 'a large write' })
  holder.type('\n')
  await holder.until(/lost \d/, 60_000)
  assert.match(holder.out, /lost 0/)
})
