/** The killed members of each release's cluster start on this build, and agree on all that was acknowledged. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect as connectSocket } from 'node:net'
import { text } from 'node:stream/consumers'
import { describe, test } from 'node:test'
import { OLDEST_SERVED_VERSION } from '@balsa/raft/internal'
import { connect } from 'balsa'
import { until } from '../support/local-cluster.mjs'
import { HOST } from '../support/ports.mjs'
import { contents, LASTING_MS, using } from './fixture-programs.mjs'
import { FIXTURES, unpack } from './fixtures.mjs'
import { clusterOn, startUpgraded } from './support.mjs'

const flags = ['--heartbeat-interval=100', '--election-timeout=1000']
const connectTo = ({ endpoint }) => connect({ endpoints: [endpoint], deadlineMs: 60_000 })

async function assertAgree(cluster, members) {
  const statuses = await until(
    async () => {
      const all = await Promise.all(members.map((member) => cluster.status(member)))
      return all.every((status) => status !== null && status.stateHashIndex === all[0].stateHashIndex) ? all : null
    },
    { what: 'all members at one index' },
  )
  for (const { stateHash } of statuses) assert.equal(stateHash, statuses[0].stateHash)
  // A member with another hash would fetch the state again, and then agree too.
  for (const { logFile } of members) assert.doesNotMatch(readFileSync(logFile, 'utf8'), /CORRUPT|diverge|fetching the state/)
}

describe('a cluster whose members have different logs', { concurrency: 2 }, () => {
  for (const release of FIXTURES.cluster)
    test(`${release}: two members elect a leader after a snapshot, and the third drops its uncommitted entry`, async (t) => {
      const { directory, expected } = await unpack(release, 'cluster')
      const cluster = await clusterOn(t, directory, { flags })
      const [leader, follower, behind] = [expected.leader, expected.follower, expected.behind].map((name) => cluster.member(name))
      await startUpgraded(cluster, [follower, behind], OLDEST_SERVED_VERSION)
      assert.match(readFileSync(behind.logFile, 'utf8'), /snapshot[\w ]* installed|installed[\w ]* snapshot/)
      await startUpgraded(cluster)
      await using(connectTo(leader), (store) => store.put('brief/new', 'v'))
      await assertAgree(cluster, cluster.members)
      for (const member of cluster.members) assert.deepEqual(await using(connectTo(member), contents), expected.committed)
    })

  for (const release of FIXTURES['held-cluster'])
    test(`${release}: a cluster that was held at version 7 is refused with that limit, and opens without it`, async (t) => {
      const { directory, expected } = await unpack(release, 'held-cluster')
      assert.equal(expected.clusterVersion, 7)
      const cluster = await clusterOn(t, directory, { flags })
      const [follower, behind] = [expected.follower, expected.behind].map((name) => cluster.member(name))
      await cluster.start(Object.assign(follower, { flags: ['--max-cluster-version=7'] }))
      await until(async () => follower.child === null && /Remove it first/.test(await cluster.logTail(follower, 20)), {
        what: 'the refusal',
      })
      follower.flags = []
      await startUpgraded(cluster, [follower, behind], OLDEST_SERVED_VERSION)
      await startUpgraded(cluster)
      await assertAgree(cluster, cluster.members)
      for (const member of cluster.members) assert.deepEqual(await using(connectTo(member), contents), expected.committed)
      const { remainingMs } = await using(connectTo(behind), (store) => store.getWithTtl('lasting/2'))
      assert.ok(remainingMs > LASTING_MS / 2 && remainingMs <= LASTING_MS, `${remainingMs} ms left`)
    })

  for (const release of FIXTURES.witness)
    test(`${release}: a witness still votes`, async (t) => {
      const { directory, expected } = await unpack(release, 'witness')
      const cluster = await clusterOn(t, directory, { flags })
      const [n1, n2] = cluster.members
      for (const member of cluster.members) await cluster.start(member)
      await startUpgraded(cluster, [n1, n2])
      await assertAgree(cluster, [n1, n2])
      await cluster.stop(n1)
      await using(connectTo(n2), async (store) => {
        await store.put('brief/new', 'v')
        assert.deepEqual(await contents(store), expected)
      })
    })
})

/** Sends recorded bytes to a member's port, and returns its response once it has closed the connection. */
function responseTo(hello, port) {
  const socket = connectSocket(port, HOST)
  socket.write(Buffer.from(hello, 'base64'))
  return text(socket)
}

for (const release of FIXTURES.hellos)
  test(`${release}: a peer is not admitted, and a client is told to upgrade`, { timeout: 120_000 }, async (t) => {
    const { directory, expected } = await unpack(release, 'hellos')
    const cluster = await clusterOn(t, directory, { size: 2 })
    const member = cluster.member('n2')
    await cluster.start(member)
    await until(() => cluster.status(member).then((status) => status?.term), { what: 'the member to open its directory' })
    assert.equal(await responseTo(expected.peer, member.peerPort), '')
    assert.match(await responseTo(expected.client, member.clientPort), /upgrade the client/)
  })
