import { describe, expect, it } from 'vitest'
import { asIndex, asMemberId, ZERO_INDEX } from '../base/types.js'
import { Progress } from './progress.js'

const replicating = (): Progress => {
  const progress = new Progress(asMemberId(2), asIndex(1), 0)
  progress.becomeReplicate()
  return progress
}

describe('Progress', () => {
  it('counts in-flight messages and bytes', () => {
    const progress = replicating()
    progress.sent(asIndex(3), 10)
    progress.sent(asIndex(4), 20)
    expect([progress.nextIndex, progress.inflight.count]).toEqual([5, 2])
    expect(progress.inflight.isFull(3, 31)).toBe(false)
    expect(progress.inflight.isFull(2, 31)).toBe(true)
    expect(progress.inflight.isFull(3, 30)).toBe(true)
    expect(progress.acknowledged(asIndex(3), ZERO_INDEX)).toBe(true)
    expect([progress.matchIndex, progress.inflight.count]).toEqual([3, 1])
    expect(progress.inflight.isFull(2, 21)).toBe(false)
  })

  it('treats acknowledgements as cumulative, and ignores older ones', () => {
    const progress = replicating()
    for (const last of [1, 2, 3]) progress.sent(asIndex(last), 1)
    expect(progress.acknowledged(asIndex(3), ZERO_INDEX)).toBe(true)
    expect(progress.inflight.count).toBe(0)
    expect(progress.acknowledged(asIndex(2), ZERO_INDEX)).toBe(false)
    expect(progress.matchIndex).toBe(3)
  })

  it('never probes at or below matchIndex', () => {
    const progress = replicating()
    progress.sent(asIndex(5), 1)
    progress.acknowledged(asIndex(5), ZERO_INDEX)
    progress.becomeProbe(asIndex(2))
    expect([progress.state, progress.nextIndex, progress.inflight.count]).toEqual(['probe', 6, 0])
  })

  it('refuses to pipeline the same index twice', () => {
    const progress = replicating()
    progress.sent(asIndex(3), 1)
    expect(() => progress.sent(asIndex(3), 1)).toThrow(/go forward/)
  })
})
