/** A client that does not know the cluster version yet sends the command of `windowMs` to members that cannot apply it. None may stop. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Client } from 'balsa/client'
import { crc32, dialerFor, NodeClock, NodeRandom } from 'balsa/host'
import { BALSAD, until } from '../support/local-cluster.mjs'
import { releasedBuild } from './released-build.mjs'
import { startCluster } from './support.mjs'

const windowMs = 3_600_000

// The first and the last release that lack the command.
for (const name of ['0.1.0', '0.5.0']) {
  test(`${name}: a first call with windowMs counts once, whichever release leads`, { timeout: 180_000 }, async (t) => {
    const cluster = await startCluster(t, {
      program: releasedBuild(name).balsad,
      flags: ['--heartbeat-interval=100', '--election-timeout=1000'],
    })
    const [old, upgraded] = cluster.members
    await cluster.stop(upgraded)
    await cluster.start(Object.assign(upgraded, { program: BALSAD }))
    await cluster.ready(upgraded)
    let count = 0
    for (const leader of [old, upgraded]) {
      const leads = async () => (await cluster.leader()) === leader || void (await cluster.balsactl(['transfer-leader', leader.name]))
      await until(leads, { what: `${leader.name} to lead` })
      for (const endpoint of cluster.endpoints) {
        const clock = new NodeClock()
        const ports = { clock, random: new NodeRandom(), crc32, dialer: dialerFor(clock, null) }
        const client = Client.open({ endpoints: [endpoint], deadlineMs: 30_000, ...ports })
        const counting = Promise.all([client.increment('n', 1, { windowMs }), client.put('after', '')])
        const [{ value, remainingMs }] = await counting.finally(() => void client.close())
        assert.deepEqual([value, remainingMs > 0 && remainingMs <= windowMs], [++count, true])
      }
    }
    for (const member of cluster.members) await cluster.ready(member)
  })
}
