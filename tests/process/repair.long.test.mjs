// @ts-check
/** Real members repair damaged and rolled-back data directories without an operator. */
import assert from 'node:assert/strict'
import { closeSync, cpSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync, statSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../packages/balsa/dist/index.js'
import { LocalCluster, until } from '../support/local-cluster.mjs'

/** @typedef {import('../support/local-cluster.mjs').LocalMember} LocalMember */

const KEYS = 12
const TIMEOUT_MS = 90_000
const SMALL_LOG = ['--max-log-bytes', '1000000']
/** @param {number} at */
const valueOf = (at) => `<the value of key ${at}>`

/** @param {import('node:test').TestContext} context @param {string[]} flags */
async function started(context, flags = []) {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-repair-'))
  const cluster = await LocalCluster.start({ directory, flags })
  const store = await connect({ endpoints: cluster.endpoints, deadlineMs: TIMEOUT_MS })
  context.after(async () => {
    await store.close()
    await cluster.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const write = async () => {
    for (let at = 0; at < KEYS; at++) await store.put(`key${at}`, valueOf(at))
  }
  /** Writes large values until all running members have deleted their first log segment. */
  const churn = async () => {
    const isCompacted = () =>
      cluster.members.every(
        ({ child, dataDir }) => child === null || !readdirSync(dataDir).some((name) => name.startsWith('wal-0000000000000001.')),
      )
    await until(() => store.put('large', Buffer.alloc(512 * 1024)).then(isCompacted), { what: 'log compaction', timeoutMs: TIMEOUT_MS })
  }
  return { cluster, store, write, churn }
}

/** Flips one bit in every occurrence of `text`, in place. @param {string} directory @param {string} ending @param {string} text */
function damage(directory, ending, text) {
  let flips = 0
  for (const name of readdirSync(directory).filter((each) => each.endsWith(ending))) {
    const file = openSync(join(directory, name), 'r+')
    const bytes = readFileSync(file)
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1)) flips += writeSync(file, '=', at)
    closeSync(file)
  }
  assert.ok(flips > 0, `${text} is in ${directory}`)
}

/** Checks that each member serves every key from its own state. @param {LocalCluster} cluster */
async function checkAll(cluster) {
  for (const member of cluster.members) {
    await cluster.ready(member, TIMEOUT_MS)
    for (let at = 0; at < KEYS; at++) {
      const request = { method: 'POST', body: JSON.stringify({ key: btoa(`key${at}`) }) }
      const read = () =>
        fetch(`http://${member.endpoint}/v3/kv/range`, request).then(
          (answer) => (answer.ok ? answer.text() : null),
          () => null,
        )
      assert.ok((await until(read, { what: `a read at ${member.name}` })).includes(btoa(valueOf(at))), `key${at} at ${member.name}`)
    }
  }
}

/** @param {LocalCluster} cluster @param {LocalMember} member @param {string} method */
async function checkRepaired(cluster, member, method) {
  const metrics = () => fetch(`http://${member.endpoint}/metrics`).then((answer) => answer.text(), String)
  const wait = { what: `a ${method} of ${member.name}`, timeoutMs: TIMEOUT_MS, intervalMs: 200 }
  await until(async () => (await metrics()).match(`balsa_repairs_total{method="${method}"} 1`), wait)
  assert.match(JSON.stringify(await until(() => cluster.status(member), wait)), /"corruptions":1,"lastCorruption":"/)
  assert.match(readFileSync(member.logFile, 'utf8'), /storage is corrupt[^]*repair: /)
  // Wait until the repair record is gone from the identity file.
  await until(() => statSync(join(member.dataDir, 'identity')).size === 40, wait)
}

/** @param {LocalCluster} cluster */
const stopAll = (cluster) => Promise.all(cluster.members.map((member) => cluster.stop(member, TIMEOUT_MS)))

for (const { what, folder, ending, method, isCompacted = false } of [
  { what: 'log entry', folder: '', ending: '.wal', method: 'patch' },
  { what: 'value', folder: 'tables', ending: '.seg', method: 'rebuild' },
  { what: 'value that the log no longer holds', folder: 'tables', ending: '.seg', method: 'patch', isCompacted: true },
]) {
  test(`repairs three members that each have a different damaged ${what}`, async (context) => {
    const { cluster, write, churn } = await started(context, isCompacted ? SMALL_LOG : [])
    await write()
    if (isCompacted) await churn()
    await checkAll(cluster)
    await stopAll(cluster)
    for (const [at, member] of cluster.members.entries()) damage(join(member.dataDir, folder), ending, valueOf(3 * at))
    const advice = await cluster.balsactl(['recover', '--dry-run', ...cluster.members.flatMap(({ dataDir }) => ['--data-dir', dataDir])])
    assert.match(advice.err, /can repair[^]*Start/)
    for (const member of cluster.members) await cluster.start(member)
    await checkAll(cluster)
    for (const member of cluster.members) {
      // Once one member is repaired, the others may fetch its state instead.
      await checkRepaired(cluster, member, isCompacted ? '(patch|fetch)' : method)
      if (!isCompacted) assert.ok(readdirSync(join(member.dataDir, folder)).some((name) => name.endsWith(`${ending}.damaged`)))
    }
  })
}

test('repairs a damaged value on the running leader while a follower needs a state transfer', async (context) => {
  const { cluster, store, write, churn } = await started(context, [...SMALL_LOG, '--election-timeout', '1500'])
  const lagging = cluster.member('n3')
  await cluster.stop(lagging)
  await write()
  // Add filler keys, so that the large writes go to another page. Rewriting the corrupted page would hide the corruption.
  for (let at = 0; at < 40; at++) await store.put(`key~${at}`, Buffer.alloc(500))
  await churn()
  const leader = await until(() => cluster.leader(), { what: 'a leader' })
  // Finish reclaiming space first. Otherwise the damage may hit only a file whose live pages have just been copied.
  const defragmented = await fetch(`http://${leader.endpoint}/v3/maintenance/defragment`, { method: 'POST', body: '{}' })
  assert.equal(defragmented.status, 200, await defragmented.text())
  damage(join(leader.dataDir, 'tables'), '.seg', valueOf(5))
  await cluster.start(lagging)
  // Accept either repair: the value is patched first if the healthy member is slow to send its state.
  await checkRepaired(cluster, leader, '(patch|fetch)')
  await checkAll(cluster)
  assert.doesNotMatch(readFileSync(lagging.logFile, 'utf8'), /storage is corrupt/)
})

test('an older copy of a directory is detected after all members have restarted', async (context) => {
  const { cluster, write } = await started(context)
  const member = cluster.member('n3')
  const copy = `${member.dataDir}.copy`
  await cluster.stop(member, TIMEOUT_MS)
  cpSync(member.dataDir, copy, { recursive: true })
  await cluster.start(member)
  await cluster.ready(member)
  await write()
  await checkAll(cluster)
  await cluster.stop(member, TIMEOUT_MS)
  await stopAll(cluster)
  rmSync(member.dataDir, { recursive: true })
  cpSync(copy, member.dataDir, { recursive: true })
  for (const name of ['n2', 'n3']) await cluster.start(cluster.member(name))
  await until(() => readFileSync(member.logFile, 'utf8').includes('is an older copy'), { what: 'the detection' })
  assert.equal(await cluster.leader(), null)
  await cluster.start(cluster.member('n1'))
  await checkRepaired(cluster, member, 'reset')
  await checkAll(cluster)
})

test("two members that cannot be repaired stop, and `balsactl recover` keeps the third member's directory", async (context) => {
  const { cluster, write } = await started(context)
  await write()
  await checkAll(cluster)
  await stopAll(cluster)
  const lost = cluster.members.slice(0, 2)
  for (const { dataDir } of lost) damage(dataDir, '.wal', 'BALW')
  for (const member of cluster.members) await cluster.start(member)
  for (const member of lost) {
    await until(() => member.child === null, { what: `${member.name} to stop`, timeoutMs: TIMEOUT_MS })
    await until(async () => /CORRUPT.*balsactl recover/.test(await cluster.logTail(member, 1)), { what: 'its advice' })
  }
  await stopAll(cluster)
  const recover = ['recover', '--output', 'json', ...cluster.members.flatMap(({ dataDir }) => ['--data-dir', dataDir])]
  const { clusterId, keep } = JSON.parse((await cluster.balsactl(recover)).out)
  assert.equal(keep, cluster.member('n3').dataDir)
  assert.equal((await cluster.balsactl([...recover, '--yes', clusterId])).code, 0)
  for (const member of lost) cluster.forget(member)
  await cluster.start(cluster.member('n3'))
  await checkAll(cluster)
})
