import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId, asTerm } from '../base/types.js'
import { ackFrom, heartbeatAnswer, heartbeatFrom, IsolatedCore, snapshotOf } from '../testing/core/isolated-core.test-support.js'
import { DEFAULT_ELECTION_TIMEOUT_MS } from './options.js'

/** Returns a leader with entries 1 to 5. Peer 2 has all of them, and peer 3 has acknowledged `third`. */
function leading(third: number | null): IsolatedCore {
  const node = new IsolatedCore({ checkQuorum: false, log: [1], absenceMs: 5000 }).lead()
  node.opensSnapshots = true
  node.receive(ackFrom(2, 2, 2))
  if (third !== null) node.receive(ackFrom(3, 2, third))
  node.propose('a', 'b', 'c')
  node.receive(ackFrom(2, 2, 5))
  node.step({ type: 'applied', index: asIndex(5) })
  return node
}

const taken = (isLogCostly = false) =>
  ({ type: 'snapshotTaken', meta: snapshotOf(5, 2), firstIndexToKeep: asIndex(6), isLogCostly }) as const

describe('section 7: after a snapshot, the log keeps what a peer lacks', () => {
  it('compaction keeps the entries that a peer lacks until the peer has been silent for absenceMs', () => {
    const node = leading(2)
    node.tick(4999)
    node.step(taken())
    expect(node.core.firstIndex).toBe(3)
    node.receive(heartbeatAnswer(3, 2))
    node.tick(4999)
    expect(node.core.firstIndex).toBe(3)
    node.tick(1)
    expect(node.core.firstIndex).toBe(6)
  })

  it('compaction keeps entries for a peer that this leader has not heard from, which may be restarting', () => {
    const node = leading(null)
    node.tick(4999)
    node.step(taken())
    expect(node.core.firstIndex).toBe(1)
    node.tick(1)
    expect(node.core.firstIndex).toBe(6)
  })

  it('compaction keeps no entries for a peer if sending the log costs more than sending the state', () => {
    const node = leading(2)
    node.step(taken(true))
    expect(node.core.firstIndex).toBe(6)
  })

  it('compaction keeps entries for a peer while a snapshot transfer to that peer makes progress', () => {
    const node = leading(null)
    node.step({ ...taken(true), meta: snapshotOf(3, 2), firstIndexToKeep: asIndex(4) })
    node.receive(heartbeatAnswer(3, 2))
    const answerHeartbeats = (timeouts: number): void => {
      for (let count = 0; count < timeouts; count++) {
        node.tick(DEFAULT_ELECTION_TIMEOUT_MS)
        node.receive(heartbeatAnswer(3, 2))
      }
    }
    node.step(taken(true))
    answerHeartbeats(900)
    const ends = { from: asMemberId(3), to: asMemberId(1), term: asTerm(2) }
    node.receive({ type: 'installSnapshotResponse', ...ends, snapshotIndex: asIndex(3), nextOffset: 4, installed: false })
    answerHeartbeats(900)
    expect(node.core.firstIndex).toBe(4)
    answerHeartbeats(200)
    expect(node.core.firstIndex).toBe(6)
  })

  describe.each(['before', 'after'])('a peer that falls silent %s it acknowledges a whole snapshot may be restoring it', (when) => {
    function restoring(): IsolatedCore {
      const node = leading(null)
      node.step({ ...taken(true), meta: snapshotOf(3, 2), firstIndexToKeep: asIndex(4) })
      node.receive(heartbeatAnswer(3, 2))
      const ends = { from: asMemberId(3), to: asMemberId(1), term: asTerm(2) }
      if (when === 'after')
        node.receive({ type: 'installSnapshotResponse', ...ends, snapshotIndex: asIndex(3), nextOffset: 0, installed: true })
      node.tick(100 * DEFAULT_ELECTION_TIMEOUT_MS)
      return node
    }

    it('so compaction keeps its entries for 1,000 election timeouts', () => {
      const node = restoring()
      node.step({ ...taken(true), mayLogGrow: true })
      node.tick(899 * DEFAULT_ELECTION_TIMEOUT_MS)
      expect(node.core.firstIndex).toBe(4)
      node.tick(DEFAULT_ELECTION_TIMEOUT_MS)
      expect(node.core.firstIndex).toBe(6)
    })

    it('but compaction keeps nothing once the log must not grow', () => {
      const node = restoring()
      node.step({ ...taken(true), mayLogGrow: false })
      expect(node.core.firstIndex).toBe(6)
    })
  })

  it('compaction keeps no costly log for a silent peer that was sent no snapshot', () => {
    const node = leading(2)
    node.step({ ...taken(true), mayLogGrow: true })
    expect(node.core.firstIndex).toBe(6)
  })

  it('a follower keeps old entries for as long as the leader keeps them', () => {
    const node = new IsolatedCore({ log: [1, 1, 1, 1, 1] })
    node.receive({ ...heartbeatFrom(2, 2, 5), keepFrom: asIndex(3) })
    node.step(taken())
    expect(node.core.firstIndex).toBe(3)
    node.receive({ ...heartbeatFrom(2, 2, 5), keepFrom: asIndex(6) })
    expect(node.core.firstIndex).toBe(6)
  })

  it('a follower keeps no old entries if sending its log would cost more than sending its state', () => {
    const node = new IsolatedCore({ log: [1, 1, 1, 1, 1] })
    node.receive({ ...heartbeatFrom(2, 2, 5), keepFrom: asIndex(3) })
    node.step(taken(true))
    expect(node.core.firstIndex).toBe(6)
  })
})
