/** The procedure of docs/upgrading.md on real 0.1.0 members, while old and new clients write. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from 'balsa'
import { Journal } from '../../scripts/journal.mjs'
import { BALSAD, until } from '../../scripts/local-cluster.mjs'
import { releasedBuild } from './released-build.mjs'
import { startCluster } from './support.mjs'

const release = releasedBuild()
const old = await import(release.index)
const HOLD = ['--max-cluster-version', '1']

async function oldClusterUnderWrites(t, flags = []) {
  const journals = []
  t.after(() => Promise.all(journals.map((journal) => journal.stop())))
  const cluster = await startCluster(t, {
    program: release.balsad,
    flags: ['--heartbeat-interval=100', '--election-timeout=1000', ...flags],
  })
  const { endpoints } = cluster
  for (const [prefix, open] of Object.entries({ old: old.connect, new: connect }))
    journals.push(new Journal({ endpoints, writers: 2, thinkMs: 20, prefix, connect: open }))
  for (const journal of journals) journal.start()

  /** Both clients make progress, and each member takes a write on etcd's API, which a follower must forward. */
  const writes = async () => {
    const before = journals.map((journal) => journal.acknowledged)
    await until(() => journals.every((journal, at) => journal.acknowledged > before[at] + 10), { what: 'writes of both clients' })
    for (const endpoint of endpoints) {
      const put = () => fetch(`http://${endpoint}/v3/kv/put`, { method: 'POST', body: '{"key":"YQ==","value":"Yg=="}' })
      await until(async () => (await put()).ok, { what: `a put at ${endpoint}` })
    }
  }
  const restart = async (member, program, memberFlags = []) => {
    await cluster.stop(member)
    await cluster.start(Object.assign(member, { program, flags: memberFlags }))
    await cluster.ready(member)
    await writes()
  }
  const lead = async (member) => {
    await until(async () => (await cluster.leader()) === member || void (await cluster.balsactl(['transfer-leader', member.name])), {
      what: `${member.name} to lead`,
    })
    await writes()
  }
  const verify = async () => {
    for (const journal of journals) await journal.stop()
    for (const journal of journals) {
      assert.deepEqual([...journal.errors], [])
      assert.deepEqual((await journal.verify()).problems, [])
    }
    const hashOf = async (endpoint) =>
      (await (await fetch(`http://${endpoint}/v3/maintenance/hashkv`, { method: 'POST', body: '{}' })).json()).hash
    await until(
      async () => {
        const hashes = await Promise.all(endpoints.map(hashOf))
        return hashes.every((hash) => hash !== undefined && hash === hashes[0])
      },
      { what: 'equal hashes' },
    )
    assert.deepEqual(await cluster.balsactl(['alarm', 'list']).then(({ code, out }) => [code, /CORRUPT/.test(out)]), [0, false])
  }
  const version = async (member) => (await until(() => cluster.status(member), { what: 'a status' })).clusterVersion
  await writes()
  return { cluster, writes, restart, lead, verify, version }
}

test('a rolling upgrade, rolled back halfway and then finished, loses nothing', async (t) => {
  const { cluster, writes, restart, lead, verify, version } = await oldClusterUnderWrites(t)
  const [a, b, c] = cluster.members
  await restart(a, BALSAD)
  await lead(a)
  await restart(b, BALSAD)
  await lead(c)
  await lead(b)
  assert.equal(await version(b), 1)

  await cluster.kill(b)
  await restart(b, release.balsad)
  await restart(a, release.balsad)
  await lead(a)

  for (const member of cluster.members) await restart(member, BALSAD)
  for (const member of cluster.members) await until(async () => (await version(member)) === 3, { what: 'cluster version 3' })
  await writes()
  await verify()
})

test('--max-cluster-version keeps the way back open, and state transfer works in both directions', async (t) => {
  const { cluster, restart, lead, verify, version } = await oldClusterUnderWrites(t, ['--max-log-bytes=65536'])
  const [a, b, c] = cluster.members
  const store = await connect({ endpoints: cluster.endpoints, deadlineMs: 30_000 })
  t.after(() => store.close())
  /** Stops a member until the leader has compacted the entries that it lacks. */
  const fallBehind = async (member) => {
    await cluster.stop(member)
    const leaderLog = () => until(async () => cluster.status(await cluster.leader()), { what: 'the status of the leader' })
    const { lastIndex } = await leaderLog()
    const isCompacted = async () => {
      for (let at = 0; at < 20; at++) await store.put('bulk', Buffer.alloc(100_000, at))
      return (await leaderLog()).firstIndex > lastIndex + 1
    }
    await until(isCompacted, { what: 'log compaction' })
  }
  const transfers = async (member) =>
    (await cluster.lastWords(member, 10_000)).match(/snapshot[\w ]* installed|installed[\w ]* snapshot/g)?.length ?? 0

  await fallBehind(a)
  await restart(a, BALSAD, HOLD)
  assert.ok((await transfers(a)) > 0, await cluster.lastWords(a, 30))
  for (const member of [b, c]) await restart(member, BALSAD, HOLD)
  await lead(a)
  assert.equal(await version(a), 1)

  const before = await transfers(c)
  await fallBehind(c)
  await restart(c, release.balsad)
  assert.ok((await transfers(c)) > before, await cluster.lastWords(c, 30))
  await lead(c)
  await verify()
  await store.close()
})
