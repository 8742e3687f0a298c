import { describe, expect, it } from 'vitest'
import { ackFrom, heartbeatAnswer, IsolatedCore } from '../testing/core/isolated-core.test-support.js'
import { configurationOf } from '../testing/core/test-cluster.test-support.js'

const HEARTBEAT_MS = 50
const NOTIFY_MS = 5

/** Returns the leader of term 1 in a cluster of five. All peers except `lacking` have acknowledged its log, at different times. */
function leading(lacking: readonly number[] = []): IsolatedCore {
  const node = new IsolatedCore({
    configuration: configurationOf([1, 2, 3, 4, 5]),
    heartbeatIntervalMs: HEARTBEAT_MS,
    commitNotifyMs: NOTIFY_MS,
  })
  node.lead()
  node.propose('x')
  for (const id of [2, 3, 4, 5]) {
    node.nowMs += 0.5
    if (!lacking.includes(id)) node.receive(ackFrom(id, 1, 2))
  }
  node.outbox()
  return node
}

/** Advances to the leader's next deadline, and returns the peers that it sends heartbeats to. */
function wake(node: IsolatedCore): readonly number[] {
  node.tick(node.core.deadlineMs() - node.nowMs)
  return node
    .outbox()
    .filter(({ type }) => type === 'heartbeat')
    .map(({ to }) => to)
}

describe('heartbeat scheduling', () => {
  it('notifies all peers of a commit together, and keeps their heartbeats aligned', () => {
    const node = leading()
    expect(wake(node)).toEqual([2, 3, 4, 5])
    for (let beat = 0; beat < 4; beat++) {
      const beganMs = node.nowMs
      for (const id of [2, 3, 4, 5]) node.receive(heartbeatAnswer(id, 1))
      expect(wake(node)).toEqual([2, 3, 4, 5])
      expect(node.nowMs - beganMs).toBe(HEARTBEAT_MS)
    }
  })

  it('sends no early heartbeat to a peer that lacks entries, because an append can carry the commit index', () => {
    const node = leading([5])
    node.propose('y')
    for (const id of [2, 3]) node.receive(ackFrom(id, 1, 3))
    node.nowMs += 1
    node.receive(ackFrom(4, 1, 2))
    node.outbox()
    expect(wake(node)).toEqual([2, 3])
  })

  it('sends every peer a message at least once per interval', () => {
    const node = leading()
    const heardMs = new Map([2, 3, 4, 5].map((id) => [id, node.nowMs]))
    for (let turn = 0; turn < 200; turn++) {
      if (turn % 7 === 0) node.propose('z')
      const unreachable = 2 + (turn % 4)
      for (const { id, matchIndex } of node.core.peers())
        if (id !== unreachable) node.receive(turn % 3 === 0 ? ackFrom(id, 1, matchIndex) : ackFrom(id, 1, node.core.lastIndex))
      node.tick(node.core.deadlineMs() - node.nowMs)
      expect(node.core.role).toBe('leader')
      for (const { to } of node.outbox()) heardMs.set(to, node.nowMs)
      for (const atMs of heardMs.values()) expect(node.nowMs - atMs).toBeLessThanOrEqual(HEARTBEAT_MS)
    }
  })

  it('needs no extra timer for check-quorum while peers respond, and steps down on time when they stop', () => {
    const node = leading()
    wake(node)
    for (let beat = 0; beat < 20; beat++) {
      for (const id of [2, 3, 4, 5]) node.receive(heartbeatAnswer(id, 1))
      expect(wake(node)).toEqual([2, 3, 4, 5])
    }
    const heardMs = node.nowMs - HEARTBEAT_MS
    while (node.core.role === 'leader') wake(node)
    expect(node.nowMs).toBe(heardMs + 250)
  })
})
