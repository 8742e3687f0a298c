import { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { MESSAGE_TYPES } from '../../wire/message-codec.js'
import { replicaMessageType } from '../../wire/replica-messages.js'
import { forwardingCluster } from '../forwarding/forwarding.test-support.js'
import { MAX_CALL_BYTES, MAX_CALLS_PER_PEER, MAX_CONTROL_BYTES, onLane, termBound } from './peer-calls.js'
import { bytesOf, textOf } from '../word-list.test-support.js'

async function setUp() {
  const { cluster, leader, origin } = await forwardingCluster()
  const call = (method: string, request = bytesOf('x')) =>
    leader.replica.callPeer(origin.id, method, request).then(textOf, (error: BalsaError) => error.code)
  return { cluster, caller: leader, callee: origin, call }
}

describe('calls between members', () => {
  it('runs a duplicated call once, and lets a member call itself', async () => {
    const { cluster, caller, callee, call } = await setUp()
    cluster.network.conditions = { ...cluster.network.conditions, duplicateRate: 1, ordered: false }
    const callers: number[] = []
    callee.replica.handlePeerCalls('count', (request, from) => bytesOf(`${textOf(request)}${callers.push(from)}`))
    expect(await cluster.run(call('count'))).toBe('x1')
    await cluster.clock.advanceAsync(20)
    expect(textOf(await cluster.run(callee.replica.callPeer(callee.id, 'count', bytesOf('y'))))).toBe('y2')
    expect(callers).toEqual([caller.id, callee.id])
  })

  it("passes a handler's BalsaError to the caller, and reports other handler failures as OUTCOME_UNKNOWN", async () => {
    const { cluster, callee, call } = await setUp()
    const huge = new Uint8Array(MAX_CALL_BYTES + 1)
    callee.replica.handlePeerCalls('deny', () => Promise.reject(new BalsaError('PERMISSION_DENIED', 'no')))
    callee.replica.handlePeerCalls('bug', () => Promise.reject(new TypeError('oops')))
    callee.replica.handlePeerCalls('huge', () => huge)
    callee.replica.handlePeerCalls('gone', () => huge)[Symbol.dispose]()
    const codes = await cluster.run(Promise.all([call('deny'), call('bug'), call('huge'), call('gone'), call('deny', huge)]))
    expect(codes).toEqual(['PERMISSION_DENIED', 'OUTCOME_UNKNOWN', 'OUTCOME_UNKNOWN', 'UNSUPPORTED', 'TOO_LARGE'])
  })

  it('times out calls, and limits the calls in flight on both the caller and the callee', async () => {
    const { cluster, callee, call } = await setUp()
    callee.replica.handlePeerCalls('hang', () => new Promise(() => undefined))
    const calls = Array.from({ length: MAX_CALLS_PER_PEER }, () => call('hang'))
    expect(await call('hang')).toBe('OVERLOADED')
    expect(new Set(await cluster.run(Promise.all(calls)))).toEqual(new Set(['OUTCOME_UNKNOWN']))
    expect(await cluster.run(call('hang'))).toBe('OVERLOADED')
  })

  it('refuses a call immediately if the peer is down', async () => {
    const { cluster, callee, call } = await setUp()
    await cluster.crash(callee)
    expect(await call('any')).toBe('UNAVAILABLE')
  })
})

describe('the lane of a call', () => {
  /** `lanesOf` has the leader call a follower, which sends the request back. */
  async function withEcho() {
    const { cluster, leader, origin } = await forwardingCluster({ snapshots: { maxLogBytes: -1, trailingEntries: 0 } })
    const lanesOf = async (bytes: number, options = {}) => {
      const lanes: Record<string, string> = {}
      const removeFilter = cluster.network.addFilter(({ lane, message }) => {
        const type = replicaMessageType(message)
        if (type !== null && message.length >= bytes) lanes[type] = lane
        return true
      })
      using _handler = cluster.member(origin.id).replica.handlePeerCalls('echo', (request) => request)
      await cluster.run(leader.replica.callPeer(origin.id, 'echo', new Uint8Array(bytes), options))
      removeFilter()
      return lanes
    }
    return { cluster, leader, origin, lanesOf }
  }

  it('is that of the heartbeats if it is small, and that of the snapshots if it is large', async () => {
    const { lanesOf } = await withEcho()
    expect(await lanesOf(1000)).toEqual({ call: 'control', callResponse: 'control' })
    expect(await lanesOf(MAX_CONTROL_BYTES + 1)).toEqual({ call: 'snapshot', callResponse: 'snapshot' })
  })

  it('is the one that the link check names', async () => {
    const { lanesOf } = await withEcho()
    expect(await lanesOf(MAX_CONTROL_BYTES, onLane('append', {}))).toMatchObject({ call: 'append' })
    expect(await lanesOf(MAX_CONTROL_BYTES)).toMatchObject({ call: 'snapshot' })
  })

  it('is that of the entries while the callee receives a snapshot', async () => {
    const { cluster, leader, origin, lanesOf } = await withEcho()
    await cluster.crash(origin)
    for (const word of ['a', 'b', 'c']) await cluster.run(leader.replica.propose(bytesOf(word)))
    const { index } = await cluster.run(leader.replica.takeSnapshot())
    await cluster.until(() => leader.replica.status().firstIndex > index)
    cluster.network.addFilter(({ from, lane }) => from !== leader.id || lane !== 'snapshot')
    await cluster.restart(origin)
    await cluster.until(() => leader.replica.status().peers.some(({ state }) => state === 'snapshot'))
    expect(await lanesOf(2 * MAX_CONTROL_BYTES)).toEqual({ call: 'append', callResponse: 'snapshot' })
  })
})

describe("calls that are bound to the leader's term", () => {
  /** `call` goes from a follower to the first leader. The follower receives no Raft messages, so it does not learn of later terms. */
  async function withUninformedFollower() {
    const { cluster, leader, origin } = await forwardingCluster()
    const codes: number[] = []
    cluster.network.addFilter(({ to, message }) => {
      if (replicaMessageType(message) === 'call') codes.push(message[0] ?? 0)
      return to !== origin.id || MESSAGE_TYPES[message[0] ?? 0] === undefined
    })
    leader.replica.handlePeerCalls('role', () => bytesOf(leader.replica.role))
    const call = () => cluster.run(origin.replica.callPeer(leader.id, 'role', bytesOf(''), termBound({})).then(textOf))
    return { cluster, leader, origin, codes, call }
  }

  it('reaches the handler of a leader that has stepped down, which can give a definite refusal', async () => {
    const { cluster, leader, origin, codes, call } = await withUninformedFollower()
    expect(await call()).toBe('leader')
    await cluster.run(leader.replica.transferLeadership(cluster.member((origin.id % 3) + 1).id))
    expect(await call()).toBe('follower')
    expect(codes).toEqual([68, 68])
  })

  it('is neither run nor refused by a leader that has restarted', async () => {
    const { cluster, leader, call } = await withUninformedFollower()
    await cluster.crash(leader)
    await cluster.restart(leader)
    const unknown = { code: 'OUTCOME_UNKNOWN', message: expect.stringContaining('has restarted') }
    await expect(call()).rejects.toMatchObject(unknown)
    cluster.member(leader.id).replica.handlePeerCalls('role', () => bytesOf('ran'))
    await expect(call()).rejects.toMatchObject(unknown)
  })

  it('is refused for a member that is not the leader, with DEADLINE once a retrying caller must stop', async () => {
    const { cluster, leader, origin } = await forwardingCluster()
    origin.replica.handlePeerCalls('echo', (request) => request)
    const call = (options = {}) => cluster.run(leader.replica.callPeer(origin.id, 'echo', bytesOf(''), termBound(options)))
    await expect(call()).rejects.toMatchObject({ code: 'NOT_LEADER', leaderId: leader.id })
    await expect(call({ untilMs: cluster.clock.now() })).rejects.toMatchObject({ code: 'DEADLINE' })
  })
})
