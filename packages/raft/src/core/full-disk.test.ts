import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId } from '../base/types.js'
import {
  ackFrom,
  heartbeatAnswer,
  heartbeatFrom,
  IsolatedCore,
  refusalFrom,
  snapshotOf,
} from '../testing/core/isolated-core.test-support.js'
import type { Message } from './messages.js'

describe('a full disk', () => {
  it('a follower with a full disk reports itself as slow', () => {
    const node = new IsolatedCore({ disk: { isFull: true } })
    node.receive(heartbeatFrom(2, 1))
    expect(node.last('heartbeatResponse').health).toBe('slow')
  })

  it('a leader with a full disk transfers leadership, but only to a voter with free space', () => {
    const node = new IsolatedCore({ disk: { isFull: true } }).lead()
    for (const id of [2, 3]) {
      node.receive(ackFrom(id, 1, 1))
      node.receive({ ...heartbeatAnswer(id, 1), health: 'slow' } as Message)
    }
    node.propose('a')
    expect(node.sentTypes()).not.toContain('timeoutNow')
    node.receive(heartbeatAnswer(3, 1))
    node.propose('b')
    expect(node.last('timeoutNow').to).toBe(3)
    expect(node.proposals).toMatchObject([{ refused: 'NO_SPACE' }, { refused: 'TRANSFER_IN_PROGRESS' }])
  })
})

describe('a copy of the state that does not fit', () => {
  /** Returns the targets of the handovers that a failed copy causes, `afterMs` after the last one. */
  function failCopy(node: IsolatedCore, afterMs: number, responding: readonly number[]) {
    node.tick(afterMs)
    for (const id of responding) node.receive(heartbeatAnswer(id, node.core.term))
    node.outbox()
    node.step({ type: 'snapshotReadFailed', peer: asMemberId(2), needsSpace: true })
    return node.outbox().flatMap(({ type, to }) => (type === 'timeoutNow' ? [to] : []))
  }

  it('makes the leader try the next voter after pauses that grow from five seconds to five minutes', () => {
    const node = new IsolatedCore({ checkQuorum: false }).lead()
    for (const id of [2, 3]) node.receive(ackFrom(id, 1, 1))
    const targetsAround = (pauseMs: number) => [failCopy(node, pauseMs - 1, [2, 3]), failCopy(node, 1, [2, 3])].join('|')
    expect(failCopy(node, 0, [2, 3])).toEqual([2])
    expect([5000, 20_000, 80_000, 300_000, 300_000].map(targetsAround)).toEqual(['|3', '|2', '|3', '|2', '|3'])
    expect([failCopy(node, 601_000, [2, 3]), targetsAround(5000)]).toEqual([[2], '|3'])
  })

  it('hands over to a voter that trails the others, once it has the whole log', () => {
    const node = new IsolatedCore({ checkQuorum: false }).lead()
    node.receive(ackFrom(3, 1, 1))
    expect(failCopy(node, 0, [2, 3])).toEqual([])
    node.receive(ackFrom(2, 1, 1))
    expect(node.outbox()).toContainEqual(expect.objectContaining({ type: 'timeoutNow', to: 2 }))
  })

  it('causes no handover while another peer receives a snapshot', () => {
    const node = new IsolatedCore({ checkQuorum: false, log: [1, 1, 1, 1, 1] }).lead()
    node.opensSnapshots = true
    node.receive(ackFrom(2, 2, 6))
    node.step({ type: 'applied', index: asIndex(6) })
    node.step({ type: 'snapshotTaken', meta: snapshotOf(4, 1), firstIndexToKeep: asIndex(5) })
    node.receive(refusalFrom(3, 2, 5, { from: 3, last: 2 }))
    expect(failCopy(node, 0, [2, 3])).toEqual([])
  })
})
