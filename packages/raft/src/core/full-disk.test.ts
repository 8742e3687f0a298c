import { describe, expect, it } from 'vitest'
import { ackFrom, heartbeatAnswer, heartbeatFrom, LoneCore } from './lone-core.test-support.js'
import type { Message } from './messages.js'

describe('a full disk', () => {
  it('makes a follower report itself as slow', () => {
    const lone = new LoneCore({ disk: { isFull: true } })
    lone.receive(heartbeatFrom(2, 1))
    expect(lone.last('heartbeatResponse').health).toBe('slow')
  })

  it('makes a leader transfer leadership, but only to a voter with free space', () => {
    const lone = new LoneCore({ disk: { isFull: true } }).lead()
    for (const id of [2, 3]) {
      lone.receive(ackFrom(id, 1, 1))
      lone.receive({ ...heartbeatAnswer(id, 1), health: 'slow' } as Message)
    }
    lone.propose('a')
    expect(lone.sentTypes()).not.toContain('timeoutNow')
    lone.receive(heartbeatAnswer(3, 1))
    lone.propose('b')
    expect(lone.last('timeoutNow').to).toBe(3)
    expect(lone.proposals).toMatchObject([{ refused: 'NO_SPACE' }, { refused: 'TRANSFER_IN_PROGRESS' }])
  })
})
