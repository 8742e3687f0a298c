/** Starts real members of the previous release, with old and new clients that keep writing. */
import assert from 'node:assert/strict'
import { connect } from 'balsa'
import { Journal } from '../support/journal.mjs'
import { until } from '../support/local-cluster.mjs'
import { startCluster } from './support.mjs'

/** A timeout long enough to convert or hash a large store. */
const TIMEOUT_MS = 300_000

/** `load` fills the cluster before the clients start. */
export async function oldClusterUnderWrites(t, release, { flags = [], load } = {}) {
  const old = await import(release.index)
  const journals = []
  t.after(() => Promise.all(journals.map((journal) => journal.stop())))
  const cluster = await startCluster(t, {
    program: release.balsad,
    flags: ['--heartbeat-interval=100', '--election-timeout=1000', ...flags],
  })
  const { endpoints } = cluster
  await load?.(endpoints)
  for (const [prefix, open] of Object.entries({ old: old.connect, new: connect }))
    journals.push(new Journal({ endpoints, writers: 2, thinkMs: 20, prefix, connect: open }))
  for (const journal of journals) journal.start()

  /** Waits until both clients make progress and each member accepts a write on etcd's API, which a follower must forward. */
  const writes = async () => {
    const before = journals.map((journal) => journal.acknowledged)
    await until(() => journals.every((journal, at) => journal.acknowledged > before[at] + 10), { what: 'writes of both clients' })
    for (const endpoint of endpoints) {
      const put = () => fetch(`http://${endpoint}/v3/kv/put`, { method: 'POST', body: '{"key":"YQ==","value":"Yg=="}' })
      await until(async () => (await put()).ok, { what: `a put at ${endpoint}` })
    }
  }
  const restart = async (member, program, memberFlags = []) => {
    await cluster.stop(member, TIMEOUT_MS)
    await cluster.start(Object.assign(member, { program, flags: memberFlags }))
    await cluster.ready(member, TIMEOUT_MS)
    await writes()
  }
  const lead = async (member) => {
    await until(
      async () => {
        const leads = (await cluster.leader()) === member
        if (!leads) await cluster.balsactl(['transfer-leader', member.name])
        return leads
      },
      {
        what: `${member.name} to lead`,
      },
    )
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
      { what: 'equal hashes', timeoutMs: TIMEOUT_MS },
    )
    assert.deepEqual(await cluster.balsactl(['alarm', 'list']).then(({ code, out }) => [code, /CORRUPT/.test(out)]), [0, false])
  }
  const version = async (member) => (await until(() => cluster.status(member), { what: 'a status' })).clusterVersion
  await writes()
  return { cluster, writes, restart, lead, verify, version }
}
