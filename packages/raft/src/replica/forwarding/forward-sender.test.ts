import { describe, expect, it } from 'vitest'
import { asMemberId } from '../../base/types.js'
import { MESSAGE_TYPE_CODES } from '../../wire/message-codec.js'
import { replicaMessageType } from '../../wire/replica-messages.js'
import { forwardingCluster } from './forwarding.test-support.js'
import { bytesOf } from '../word-list.test-support.js'

describe('a member that forwards', () => {
  it('forwards a burst in one message, and returns results from the local apply without ReadIndex', async () => {
    const { cluster, origin, propose } = await forwardingCluster()
    const types: unknown[] = []
    cluster.network.addFilter(({ message }) => types.push(replicaMessageType(message) ?? message[0]) > 0)
    expect(await cluster.run(Promise.all(['a', 'b', 'c'].map((word) => propose(word))))).toEqual([1, 2, 3])
    expect(origin.machine.words).toEqual(['a', 'b', 'c'])
    expect(types.filter((type) => typeof type === 'string')).toEqual(['forward', 'forwardResponse'])
    expect(types).not.toContain(MESSAGE_TYPE_CODES.readIndexRequest)
  })

  it('a forwarded command takes four network hops with no replication delay, from either follower', async () => {
    const { cluster, leader } = await forwardingCluster({ core: { commitNotifyMs: 20, spareDelayMs: 40 } })
    cluster.network.conditions = { ...cluster.network.conditions, minDelayMs: 1, maxDelayMs: 1 }
    await cluster.clock.advanceAsync(10)
    for (const { replica } of cluster.members.filter((member) => member !== leader)) {
      for (let round = 0; round < 5; round++) {
        const startMs = cluster.clock.now()
        expect(await cluster.run(replica.propose(bytesOf('a')).then(() => cluster.clock.now() - startMs))).toBeCloseTo(4)
      }
    }
  })

  it('forwards only if forwarding is enabled', async () => {
    const off = await forwardingCluster({ forwarding: false })
    expect(await off.cluster.run(Promise.all([off.propose('a'), off.propose('b', { forward: true })]))).toEqual(['NOT_LEADER', 1])
  })

  it.each(['forward', 'forwardResponse'] as const)("returns a forwarded command's result even if %s messages are lost", async (type) => {
    const { cluster, leader, propose, drop } = await forwardingCluster()
    const restore = drop(type)
    const result = propose('a')
    await cluster.clock.advanceAsync(1000)
    restore()
    expect(await cluster.run(result)).toBe(1)
    expect(leader.machine.words).toEqual(['a'])
  })

  it('after a leader crash, refuses a command that was never appended, and reports an appended one as unknown', async () => {
    const { cluster, leader, origin, propose, drop } = await forwardingCluster()
    drop('forwardResponse')
    const appended = propose('a')
    await cluster.until(() => origin.machine.words.length === 1)
    drop('forward')
    const lost = propose('b')
    await cluster.crash(leader)
    expect(await cluster.run(Promise.all([appended, lost]))).toEqual(['LEADERSHIP_LOST', 'SUPERSEDED'])
  })

  it('rejects forwarded commands in a partition, and distinguishes sent from unsent ones when cancelled', async () => {
    const { cluster, origin, propose } = await forwardingCluster()
    const controller = new AbortController()
    const results = [propose('a'), propose('b', { timeoutMs: 50 }), propose('c', { signal: controller.signal })]
    controller.abort()
    cluster.network.isolate(origin.id)
    expect(await cluster.run(Promise.all(results))).toEqual(['LEADERSHIP_LOST', 'OUTCOME_UNKNOWN', 'ABORTED'])
    expect(origin.replica.pendingProposals).toBe(0)
  })

  it('checks its own limits before it forwards a command', async () => {
    const { cluster, propose } = await forwardingCluster({ limits: { maxPendingProposals: 1, maxCommandBytes: 2 } })
    expect(await cluster.run(Promise.all(['abc', 'a', 'b'].map((word) => propose(word))))).toEqual(['TOO_LARGE', 1, 'OVERLOADED'])
  })

  it.each([
    [false, { result: 1 }],
    [true, { code: 'NOT_LEADER' }],
  ])('a learner can forward commands but a witness cannot (witness: %s)', async (witness, expected) => {
    const { cluster, leader } = await forwardingCluster()
    const { id, replica } = await cluster.join(asMemberId(4))
    const member = { id, name: 'd', address: 'd:1', clientAddress: '' }
    await cluster.run(leader.replica.changeMembership([{ type: 'add', member, promote: witness, witness }]))
    await cluster.clock.advanceAsync(500)
    expect(await cluster.run(replica.propose(bytesOf('a')).catch((error: unknown) => error))).toMatchObject(expected)
  })
})
