import { describe, expect, it } from 'vitest'
import { ackFrom, heartbeatAnswer, heartbeatFrom, IsolatedCore } from '../testing/core/isolated-core.test-support.js'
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
