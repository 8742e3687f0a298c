import { expect, it } from 'vitest'
import { holdSyncs } from 'virtual-cluster'
import { TestReplicas } from '../replicas.test-support.js'

const WORD = Uint8Array.of(0x61)
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    (error: { code: string }) => error.code,
  )

async function start(size = 3, options = {}) {
  const cluster = await TestReplicas.open(size, { forwarding: true, core: { maxInflightMessages: 2 }, ...options })
  const leader = await cluster.leader()
  await cluster.run(leader.replica.propose(WORD))
  const [follower = leader, other = leader] = cluster.members.filter((member) => member !== leader)
  const writeFor = async (ms: number, { replica } = leader) => {
    for (let left = ms; left > 0; left -= 100) {
      void outcomeOf(replica.propose(WORD))
      await cluster.clock.advanceAsync(100)
    }
  }
  return { cluster, leader, follower, other, writeFor }
}

it('a stalled follower rejects its pending calls, notifies the leader, and recovers with its disk', async () => {
  const { cluster, leader, follower, writeFor } = await start()
  const reported: unknown[] = []
  follower.replica.onStall((stall) => reported.push(stall?.reason ?? null))
  const calls = () => Promise.all([follower.replica.propose(WORD), follower.replica.read('length')].map(outcomeOf))
  const stalledPeers = () => leader.replica.status().peers.flatMap(({ id, stalled }) => (stalled ? [id] : []))
  const recover = holdSyncs(follower)
  await writeFor(500)
  const pending = calls()
  const caughtUp = follower.replica.waitFor('caught-up')
  await writeFor(2300)
  expect(await cluster.run(pending, 1)).toEqual(['OUTCOME_UNKNOWN', 'UNAVAILABLE'])
  expect(await calls()).toEqual(['UNAVAILABLE', 'UNAVAILABLE'])
  expect(await follower.replica.read('length', { consistency: 'stale' })).toBeGreaterThan(0)
  expect(stalledPeers()).toEqual([follower.id])
  recover()
  await writeFor(2000)
  await cluster.run(caughtUp)
  expect([await cluster.run(calls()), stalledPeers()]).toEqual([['ok', 'ok'], []])
  expect(reported).toEqual(['a write to the log has waited for more than 2 s', null])
})

it('moves leadership away from a stalled member, and the new leader reports it as stalled', async () => {
  const { leader, follower, other, writeFor } = await start()
  holdSyncs(leader)
  await writeFor(4500, follower)
  const peers = [follower, other].flatMap(({ replica }) => replica.status().peers)
  expect(peers.filter(({ stalled }) => stalled)).toMatchObject([{ id: leader.id }])
  expect(await outcomeOf(leader.replica.read('length'))).toBe('UNAVAILABLE')
})

it('a stalled member that cannot persist a higher term releases its clients, and notifies the leader', async () => {
  const { cluster, leader, follower, writeFor } = await start(3, { core: { preVote: false } })
  holdSyncs(follower)
  cluster.network.isolate(follower.id)
  await writeFor(4000)
  expect(follower.replica.term).toBeGreaterThan(leader.replica.term)
  expect(follower.replica.stall?.refusal).toBeNull()
  cluster.network.heal()
  await writeFor(2000)
  expect([follower.replica.leaderId, follower.replica.stall?.refusal?.code]).toEqual([null, 'UNAVAILABLE'])
  const peers = cluster.members.flatMap(({ replica }) => replica.status().peers)
  expect(peers.filter(({ stalled }) => stalled)).toMatchObject([{ id: follower.id }])
})

it('a stalled follower queues only a few responses, however long the stall lasts', async () => {
  const { cluster, follower, writeFor } = await start()
  const recover = holdSyncs(follower)
  await writeFor(500)
  await cluster.clock.advanceAsync(20_000)
  const before = cluster.network.counters(follower.id).sent
  recover()
  await cluster.clock.advanceAsync(1)
  expect(cluster.network.counters(follower.id).sent - before).toBeLessThan(10)
})

it.each([
  [1, 1],
  [2, 1],
  [3, 3],
])('keeps the leader and pending calls when no healthy quorum exists: %i members, %i stalled', async (size, count) => {
  const { cluster, leader, follower, other } = await start(size)
  const { term } = leader.replica
  const stalled = [leader, follower, other].slice(0, count)
  const recover = holdSyncs(...stalled)
  const writes = cluster.members.map(({ replica }) => replica.propose(WORD))
  await cluster.clock.advanceAsync(6000)
  for (const { replica } of stalled) expect([replica.stall?.refusal, await cluster.run(replica.read('length'))]).toEqual([null, 1])
  recover()
  await cluster.run(Promise.all(writes))
  expect(leader.replica.term).toBe(term)
})

it('does not mistake a slow disk for a stalled one', async () => {
  const { cluster, follower, writeFor } = await start()
  let stalls = 0
  follower.replica.onStall(() => stalls++)
  cluster.slowSyncs(follower, 1500)
  await writeFor(8000)
  expect(stalls).toBe(0)
})

it('a stalled follower with exactlyOnce keeps its pending commands until the disk recovers', async () => {
  const { cluster, follower, writeFor } = await start(3, { exactlyOnce: true })
  const recover = holdSyncs(follower)
  await writeFor(500)
  const pending = outcomeOf(follower.replica.propose(WORD))
  await writeFor(3000)
  expect(await outcomeOf(follower.replica.propose(WORD))).toBe('UNAVAILABLE')
  recover()
  expect(await cluster.run(pending)).toBe('ok')
})
