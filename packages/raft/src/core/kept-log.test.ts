import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId, asTerm } from '../types.js'
import { ackFrom, heartbeatAnswer, heartbeatFrom, LoneCore, snapshotOf } from './lone-core.test-support.js'
import { DEFAULT_ELECTION_TIMEOUT_MS } from './options.js'

/** Returns a leader with entries 1 to 5. Peer 2 has all of them, and peer 3 has acknowledged `third`. */
function leading(third: number | null): LoneCore {
  const lone = new LoneCore({ checkQuorum: false, log: [1], absenceMs: 5000 }).lead()
  lone.receive(ackFrom(2, 2, 2))
  if (third !== null) lone.receive(ackFrom(3, 2, third))
  lone.propose('a', 'b', 'c')
  lone.receive(ackFrom(2, 2, 5))
  lone.step({ type: 'applied', index: asIndex(5) })
  return lone
}

const taken = (isLogCostly = false) =>
  ({ type: 'snapshotTaken', meta: snapshotOf(5, 2), firstIndexToKeep: asIndex(6), isLogCostly }) as const

describe('7 after a snapshot, the log keeps what a peer lacks', () => {
  it('until the peer has been silent for absenceMs', () => {
    const lone = leading(2)
    lone.tick(4999)
    lone.step(taken())
    expect(lone.core.firstIndex).toBe(3)
    lone.receive(heartbeatAnswer(3, 2))
    lone.tick(4999)
    expect(lone.core.firstIndex).toBe(3)
    lone.tick(1)
    expect(lone.core.firstIndex).toBe(6)
  })

  it('even if this leader has not heard from the peer, which may be restarting', () => {
    const lone = leading(null)
    lone.tick(4999)
    lone.step(taken())
    expect(lone.core.firstIndex).toBe(1)
    lone.tick(1)
    expect(lone.core.firstIndex).toBe(6)
  })

  it('unless sending the log costs more than sending the state', () => {
    const lone = leading(2)
    lone.step(taken(true))
    expect(lone.core.firstIndex).toBe(6)
  })

  it('while a snapshot transfer to the peer makes progress', () => {
    const lone = leading(null)
    lone.step({ ...taken(true), meta: snapshotOf(3, 2), firstIndexToKeep: asIndex(4) })
    lone.receive(heartbeatAnswer(3, 2))
    const answerHeartbeats = (timeouts: number): void => {
      for (let count = 0; count < timeouts; count++) {
        lone.tick(DEFAULT_ELECTION_TIMEOUT_MS)
        lone.receive(heartbeatAnswer(3, 2))
      }
    }
    lone.step(taken(true))
    answerHeartbeats(900)
    const ends = { from: asMemberId(3), to: asMemberId(1), term: asTerm(2) }
    lone.receive({ type: 'installSnapshotResponse', ...ends, snapshotIndex: asIndex(3), nextOffset: 4, installed: false })
    answerHeartbeats(900)
    expect(lone.core.firstIndex).toBe(4)
    answerHeartbeats(200)
    expect(lone.core.firstIndex).toBe(6)
  })

  it('on followers too, for as long as the leader keeps it', () => {
    const lone = new LoneCore({ log: [1, 1, 1, 1, 1] })
    lone.receive({ ...heartbeatFrom(2, 2, 5), keepFrom: asIndex(3) })
    lone.step(taken())
    expect(lone.core.firstIndex).toBe(3)
    lone.receive({ ...heartbeatFrom(2, 2, 5), keepFrom: asIndex(6) })
    expect(lone.core.firstIndex).toBe(6)
  })

  it('but not on a follower whose log costs more than its state', () => {
    const lone = new LoneCore({ log: [1, 1, 1, 1, 1] })
    lone.receive({ ...heartbeatFrom(2, 2, 5), keepFrom: asIndex(3) })
    lone.step(taken(true))
    expect(lone.core.firstIndex).toBe(6)
  })
})
