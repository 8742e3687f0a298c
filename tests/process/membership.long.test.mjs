// @ts-check
/**
 * Changes the membership of a cluster of real processes while clients write: growth, shrinking, a replaced disk, and kill -9 of the leader,
 * the joining member or all members during a change. Every acknowledged write must be present exactly once.
 *
 * Replay: BALSA_SEED=<seed> node --test tests/process/membership.long.test.mjs (the choices repeat; the machine's timing does not).
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { growAndShrink } from '../../scripts/demo/grow.ts'
import { agreement, currentLeader, sameState } from '../../scripts/demo/stage.ts'
import { Journal } from '../support/journal.mjs'
import { LocalCluster, sleep, until } from '../support/local-cluster.mjs'
import { asMemberId } from '@balsa/raft'
import { connect } from '../../packages/balsa/dist/index.js'
import { generator } from './generator.mjs'

/** @typedef {import('../support/local-cluster.mjs').LocalMember} LocalMember */

const ROUNDS = Number(process.env.BALSA_ROUNDS ?? 3)
const SEED = Number(process.env.BALSA_SEED ?? 1)
const random = generator(SEED)

/**
 * Runs `play` on a cluster with writers, then verifies the writes. Keeps the data and logs on failure.
 * @param {number} size
 * @param {number} spares members that may join
 * @param {(cluster: LocalCluster, journal: Journal, spares: readonly LocalMember[]) => Promise<void>} play
 */
async function proven(size, spares, play) {
  const directory = await mkdtemp(join(tmpdir(), 'balsa-membership-'))
  const cluster = await LocalCluster.start({ directory, size, flags: ['--max-log-bytes', String(256 * 1024)] })
  const reserved = await Promise.all(Array.from({ length: spares }, (_, at) => cluster.reserve(size + 1 + at)))
  const journal = new Journal({ endpoints: [...cluster.members, ...reserved].map(({ endpoint }) => endpoint), writers: 4 })
  try {
    await play(cluster, journal, reserved)
    await journal.stop()
    await agreement(cluster)
    const proof = await journal.verify()
    assert.deepEqual(proof.problems, [])
    assert.ok(proof.acknowledged > 0)
    assert.ok(await sameState(cluster), 'the states of the members differ')
  } catch (error) {
    await journal.stop().catch(() => {})
    await cluster.close()
    throw new Error(`${error}; BALSA_SEED=${SEED}; data and logs: ${directory}`, { cause: error })
  }
  await cluster.destroy()
}

test('grows from one member to five, replaces a leader that lost its disk, and shrinks to three, under writes', async (context) => {
  await proven(1, 4, async (cluster, journal, spares) => {
    const all = [...cluster.members, ...spares]
    await growAndShrink({ cluster, journal, say: (text) => context.diagnostic(text), calmMs: 200 }, all)
    assert.equal(cluster.members.length, 3)
  })
})

/** @type {Record<string, (cluster: LocalCluster, changing: LocalMember) => Promise<void>>} */
const faults = {
  'kill the leader': async (cluster) => {
    const leader = await cluster.leader()
    if (leader !== null) await cluster.kill(leader)
  },
  'kill all members': async (cluster) => {
    await Promise.all(cluster.members.map((member) => cluster.kill(member)))
  },
  'kill the joining or leaving member': async (cluster, changing) => cluster.kill(changing),
  'pause the leader': async (cluster) => {
    const leader = await cluster.leader()
    if (leader === null) return
    cluster.pause(leader)
    await sleep(400 + random.int(800))
    cluster.resume(leader)
  },
}

/**
 * @typedef {{ cluster: LocalCluster, journal: Journal, client: import('../../packages/balsa/dist/index.js').Client, say: (text: string) =>
 * void }} Stage
 */
/** @typedef {Parameters<Stage['client']['admin']['changeMembership']>[0][number]} Change */

/**
 * Requests a change, injects a fault during it, restarts the killed members, and waits until writes succeed again.
 * @param {Stage} stage
 * @param {Change} change
 * @param {LocalMember} changing
 */
async function disturbed({ cluster, journal, client, say }, change, changing) {
  const name = random.pick(Object.keys(faults))
  const asked = client.admin.changeMembership([change], { force: true, deadlineMs: 5_000 }).catch(() => null)
  if (changing.child === null) await cluster.start(changing)
  // Vary the delay widely: a change commits in a few ms, but an addition lasts until the new member has caught up.
  const delayMs = random.int(random.pick([20, 100, 900]))
  await sleep(delayMs)
  say(`${change.type} ${changing.name}: ${name} after ${delayMs} ms; ${journal.acknowledged} acknowledged`)
  await faults[name]?.(cluster, changing)
  await asked
  await sleep(random.int(300))
  for (const member of cluster.members) if (member.child === null && member !== changing) await cluster.start(member)
  const before = journal.acknowledged
  await until(() => journal.acknowledged > before, { what: `writes after ${change.type} of ${changing.name} and ${name}` })
}

test(`adds and removes ${ROUNDS} members with kill -9 or SIGSTOP during each change (BALSA_SEED=${SEED})`, async (context) => {
  await proven(3, ROUNDS, async (cluster, journal, spares) => {
    const client = await connect({ endpoints: [...cluster.members, ...spares].map(({ endpoint }) => endpoint) })
    const stage = { cluster, journal, client, say: (/** @type {string} */ text) => context.diagnostic(text) }
    journal.start()
    for (const spare of spares) {
      cluster.admit(spare)
      const member = { id: asMemberId(0), name: spare.name, address: `127.0.0.1:${spare.peerPort}`, clientAddress: spare.endpoint }
      await become(stage, spare, () => ({ type: 'add', member, promote: true, witness: false }))
      // Any member may be removed, including the leader.
      const leaving = random.pick(cluster.members)
      await become(stage, leaving, (id) => ({ type: 'remove', id }))
      if (leaving.child === null) await cluster.start(leaving)
      await leaving.exited
      cluster.forget(leaving)
      await rm(leaving.dataDir, { recursive: true, force: true })
    }
    await client.close()
    assert.equal(cluster.members.length, 3)
  })
})

/**
 * Makes the change under a fault, and retries until it has taken effect. Restarts a joining member that has exited.
 * @param {Stage} stage
 * @param {LocalMember} changing
 * @param {(id: import('@balsa/raft').MemberId) => Change} changeOf
 */
async function become(stage, changing, changeOf) {
  const { cluster, client, say } = stage
  const find = async () => {
    const { members } = await client.admin.members({ deadlineMs: 20_000 })
    const row = members.find(({ name }) => name === changing.name) ?? null
    return { row, settled: members.every((member) => member.stage === 'settled') }
  }
  const change = changeOf(asMemberId((await find()).row?.id ?? 0))
  await disturbed(stage, change, changing)
  const leaves = change.type === 'remove'
  await until(
    async () => {
      const { row, settled } = await find()
      if (settled && (leaves ? row === null : row?.role === 'voter')) return true
      if (settled && leaves === (row !== null)) {
        say(`again: ${change.type} ${changing.name}`)
        await client.admin.changeMembership([change], { deadlineMs: 5_000 }).catch(() => null)
      }
      if (!leaves && changing.child === null) await cluster.start(changing)
      return false
    },
    { what: `${change.type} of ${changing.name} to be done`, timeoutMs: 60_000, intervalMs: 100 },
  )
}

test('a removed leader exits, and refuses to start again from its directory', async () => {
  await proven(3, 0, async (cluster, journal) => {
    journal.start()
    await until(() => journal.acknowledged > 0, { what: 'the first acknowledged write' })
    const leader = await currentLeader(cluster)
    const removed = await cluster.balsactl(['member', 'remove', leader.name, '--timeout', '40s'])
    assert.equal(removed.code, 0, removed.err)
    await leader.exited
    const before = journal.acknowledged
    await until(() => journal.acknowledged > before, { what: 'writes without the removed leader' })
    await cluster.start(leader)
    await leader.exited
    assert.match(await cluster.logTail(leader), /REMOVED/)
    cluster.forget(leader)
  })
})

test('closing a LocalCluster also stops a member that was started but never added', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'balsa-membership-'))
  const cluster = await LocalCluster.start({ directory, size: 1 })
  const waiting = await cluster.reserve(2)
  await cluster.start(waiting)
  await cluster.close()
  const left = waiting.child
  left?.kill('SIGKILL')
  await rm(directory, { recursive: true, force: true })
  assert.equal(left, null)
})
