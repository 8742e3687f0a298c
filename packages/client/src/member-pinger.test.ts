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
