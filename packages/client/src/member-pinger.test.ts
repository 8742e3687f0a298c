import { BalsaError } from '@balsa/raft'
import type { Dialer } from '@balsa/raft/internal'
import { expect, it } from 'vitest'
import { ScriptedCluster } from './scripted-cluster.test-support.js'

const ENDPOINTS = ['a:1', 'b:1', 'c:1']

it('moves a watch off a frozen member within five seconds, but not off a healthy idle member', async () => {
  const cluster = new ScriptedCluster(ENDPOINTS)
  const event = cluster.client().watch('k')[Symbol.asyncIterator]().next()
  await cluster.clock.advanceAsync(20_000)
  expect(ENDPOINTS.map((endpoint) => cluster.member(endpoint).connectionsSeen)).toEqual([1, 0, 0])
  const frozen = cluster.member('a:1')
  frozen.isSilent = true
  for (const watches of frozen.watches.values()) watches.close()
  cluster.leader = 'b:1'
  await cluster.settle(cluster.client({ endpoints: ['b:1'] }).put('k', 'v'))
  expect((await cluster.clock.settled(event, 4500)).value).toMatchObject({ type: 'put' })
})

it.each(['is frozen', 'hangs up', 'refuses'])('tries the next address of a host name when the first member %s', async (fault) => {
  const cluster = new ScriptedCluster(ENDPOINTS)
  cluster.leader = 'b:1'
  const first = cluster.member('a:1')
  first.hint = () => ''
  first.isSilent = fault === 'is frozen'
  first.script = () => (fault === 'hangs up' ? 'break' : { refuse: new BalsaError('UNAVAILABLE', 'stalled') })
  let next = 0
  const dialer: Dialer = {
    dial(_name, handlers) {
      const at = next
      return Object.assign(cluster.streams.dialer().dial(ENDPOINTS[at % 3] ?? '', handlers), { skipAddress: () => (next = at + 1) > 0 })
    },
  }
  await cluster.settle(cluster.client({ endpoints: ['name:1'], dialer }).put('k', 'v', { deadlineMs: 3000 }))
  expect([first.connectionsSeen, first.connections.size]).toEqual([1, 0])
})

/** A client at the follower `a:1`, which knows that `c:1` leads. */
async function atFollower() {
  const cluster = new ScriptedCluster(ENDPOINTS)
  cluster.advertised = ENDPOINTS
  for (const member of cluster.members.values()) member.leaderId = 3
  const client = cluster.client({ atPeerPorts: true })
  await cluster.settle(client.put('k', 'v'))
  cluster.leader = 'c:1'
  cluster.member('c:1').role = 'leader'
  return { cluster, client, follower: cluster.member('a:1') }
}

it.each([200, 1000, 3000, 30_000])(
  'leaves a follower that only reports its status for the leader, with deadlines of %i ms',
  async (deadlineMs) => {
    const { cluster, client, follower } = await atFollower()
    follower.script = ({ type }) => (type === 'status' ? 'serve' : 'ignore')
    const write = (): Promise<unknown> => client.put('k', 'w', { deadlineMs }).catch(write)
    await cluster.clock.settled(write(), 3000)
    expect({ value: cluster.value('k'), connectionsToOther: cluster.member('b:1').connectionsSeen }).toEqual({
      value: 'w',
      connectionsToOther: 0,
    })
  },
)

it('stays with a busy follower that keeps serving, however long each write waits', async () => {
  const { cluster, client, follower } = await atFollower()
  cluster.leader = 'a:1'
  const writes = [1, 2, 3, 4].map((seconds) => ({ key: `k${seconds}`, answerAfterMs: 1200 * seconds }))
  const delays = [...writes]
  follower.script = ({ type }) => (type === 'write' ? (delays.shift() ?? 'serve') : 'serve')
  await cluster.settle(Promise.all(writes.map(({ key }) => client.put(key, 'v'))))
  expect(ENDPOINTS.map((endpoint) => cluster.member(endpoint).connectionsSeen)).toEqual([1, 0, 0])
})

it('moves no further than to the leader if every write takes seconds', async () => {
  const { cluster, client } = await atFollower()
  cluster.script(({ type }) => (type === 'write' ? { answerAfterMs: 4000 } : 'serve'))
  cluster.member('a:1').script = ({ type }) => (type === 'write' ? 'ignore' : 'serve')
  for (let write = 0; write < 5; write++) await cluster.settle(client.put('k', 'v'))
  const writesAt = (endpoint: string) => cluster.member(endpoint).requests.filter(({ type }) => type === 'write').length
  expect({ other: writesAt('b:1'), leader: writesAt('c:1') }).toEqual({ other: 0, leader: 5 })
})

it.each([
  ['the client cannot reach', { isSilent: true }],
  ['is held up too', { pendingEntries: 1 }],
])('stays with a follower through a stall, and reads from it, if the leader %s', async (_name, fault) => {
  const { cluster, client, follower } = await atFollower()
  cluster.leader = 'a:1'
  Object.assign(cluster.member('c:1'), fault)
  follower.script = ({ type }) => (type === 'write' ? { answerAfterMs: 3500 } : 'serve')
  const write = client.put('k', 'w')
  await cluster.clock.advanceAsync(3000)
  await cluster.settle(client.get('other', { deadlineMs: 100 }))
  await cluster.settle(write)
  const callsAt = (endpoint: string) => cluster.member(endpoint).requests.filter(({ type }) => type !== 'status').length
  expect({ other: callsAt('b:1'), leader: callsAt('c:1') }).toEqual({ other: 0, leader: 0 })
})

it.each([1000, 3000])('leaves a broken follower for another if it cannot reach the leader, with deadlines of %i ms', async (deadlineMs) => {
  const { cluster, client, follower } = await atFollower()
  cluster.leader = 'b:1'
  cluster.member('c:1').isSilent = true
  follower.script = ({ type }) => (type === 'status' ? 'serve' : 'ignore')
  const write = (): Promise<unknown> => client.put('k', 'w', { deadlineMs }).catch(write)
  await cluster.clock.settled(write(), 7000)
  expect(cluster.value('k')).toBe('w')
})

it('stays with a follower while a large write travels to the leader and back', async () => {
  const { cluster, client, follower } = await atFollower()
  cluster.leader = 'a:1'
  follower.script = ({ type }) => (type === 'write' ? { answerAfterMs: 3600 } : 'serve')
  await cluster.settle(client.put('k', new Uint8Array(1_000_000)))
  expect(cluster.member('c:1').connectionsSeen).toBe(0)
})

it('stays with a follower that recovers from a stall a moment after the leader', async () => {
  const { cluster, client, follower } = await atFollower()
  const leader = cluster.member('c:1')
  cluster.leader = 'a:1'
  leader.pendingEntries = 1
  follower.script = ({ type }) => (type === 'write' ? { answerAfterMs: 3300 } : 'serve')
  const write = client.put('k', 'w')
  await cluster.clock.advanceAsync(3000)
  leader.pendingEntries = 0
  await cluster.settle(write)
  await cluster.clock.advanceAsync(1000)
  await cluster.settle(client.get('k'))
  expect(leader.requests.filter(({ type }) => type !== 'status')).toEqual([])
})
