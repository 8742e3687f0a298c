import type { Clock } from '@balsa/raft'
import type { Dialer } from '@balsa/raft/internal'
import { describe, expect, it } from 'vitest'
import { ScriptedCluster } from './scripted-cluster.test-support.js'

/** A client of three members that each take `handshakeMs` to complete a TLS handshake. No timer is faster than `iterationMs`. */
function withHandshakes(atPeerPorts: boolean, handshakeMs: (endpoint: string) => number, iterationMs = 0) {
  const cluster = new ScriptedCluster(['a:1', 'b:1', 'c:1'])
  for (const member of cluster.members.values()) member.leaderId = 1
  const dials: string[] = []
  const dialer: Dialer = {
    dial(endpoint, handlers) {
      dials.push(endpoint)
      const onOpen = () => void cluster.clock.setTimer(handshakeMs(endpoint), () => handlers.onOpen())
      return cluster.streams.dialer().dial(endpoint, { ...handlers, onOpen })
    },
  }
  const clock: Clock = {
    now: () => cluster.clock.now(),
    defer: (task) => cluster.clock.defer(task),
    setTimer: (ms, task) => cluster.clock.setTimer(Math.max(ms, iterationMs), task),
  }
  return { cluster, dials, client: cluster.client({ dialer, clock, atPeerPorts }) }
}

describe.each([true, false])('with atPeerPorts %s, a client', (atPeerPorts) => {
  it('dials each busy member once, and waits for the handshakes', async () => {
    const { cluster, dials, client } = withHandshakes(atPeerPorts, () => 3500)
    await cluster.settle(client.status())
    expect(dials).toEqual(['a:1', 'b:1', 'c:1'])
  })

  it('dials no other member because its own event loop is slow', async () => {
    const { cluster, dials, client } = withHandshakes(atPeerPorts, () => 4 * 600, 600)
    await cluster.settle(client.status())
    expect(dials).toEqual(['a:1'])
  })

  it('passes a frozen member after one attempt', async () => {
    const { cluster, client } = withHandshakes(atPeerPorts, (endpoint) => (endpoint === 'a:1' ? 60_000 : 0))
    expect((await cluster.settle(client.status({ deadlineMs: 700 }))).name).toBe('b:1')
  })
})

it('gives up only one handshake at a host name whose addresses are all busy', async () => {
  const cluster = new ScriptedCluster(['a:1'])
  let dials = 0
  const dialer: Dialer = {
    dial(_name, handlers) {
      dials += 1
      const onOpen = () => void cluster.clock.setTimer(3500, () => handlers.onOpen())
      return Object.assign(cluster.streams.dialer().dial('a:1', { ...handlers, onOpen }), { skipAddress: () => true })
    },
  }
  await cluster.settle(cluster.client({ endpoints: ['name:1'], dialer }).status())
  expect(dials).toBe(2)
})

it('polls an idle connection without dialing', async () => {
  const { cluster, dials } = withHandshakes(true, () => 0)
  await cluster.settle(new Promise<void>((resolve) => cluster.clock.setTimer(10_500, resolve)))
  expect([dials, cluster.member('a:1').requests.length]).toEqual([['a:1'], 10])
})
