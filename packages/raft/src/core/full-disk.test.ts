import { describe, expect, it } from 'vitest'
import { ackFrom, heartbeatAnswer, heartbeatFrom, IsolatedCore } from '../testing/core/isolated-core.test-support.js'
import type { Message } from './messages.js'

describe('a full disk', () => {
  it('a follower with a full disk reports it', () => {
    const node = new IsolatedCore({ disk: { isFull: true } })
    node.receive(heartbeatFrom(2, 1))
    expect(node.last('heartbeatResponse').health).toBe('fullDisk')
  })

  it('a leader with a full disk transfers leadership, but only to a voter with free space', () => {
    const node = new IsolatedCore({ disk: { isFull: true } }).lead()
    for (const id of [2, 3]) {
      node.receive(ackFrom(id, 1, 1))
      node.receive({ ...heartbeatAnswer(id, 1), health: 'fullDisk' } as Message)
    }
    node.propose('a')
    expect(node.sentTypes()).not.toContain('timeoutNow')
    node.receive(heartbeatAnswer(3, 1))
    node.propose('b')
    expect(node.last('timeoutNow').to).toBe(3)
    expect(node.proposals).toMatchObject([{ refused: 'NO_SPACE' }, { refused: 'TRANSFER_IN_PROGRESS' }])
  })

  it('a full leader accepts commands that free space while the only voter with space lags, and hands over once it has caught up', () => {
    const node = new IsolatedCore({ disk: { isFull: true, admits: () => true } }).lead()
    node.receive({ ...heartbeatAnswer(2, 1), health: 'fullDisk' } as Message)
    node.receive(ackFrom(2, 1, 1))
    node.receive(heartbeatAnswer(3, 1))
    node.propose('delete')
    expect(node.proposals).toMatchObject([{ index: 2 }])
    node.receive(ackFrom(3, 1, 2))
    node.receive(heartbeatAnswer(3, 1))
    expect(node.last('timeoutNow').to).toBe(3)
  })
})
