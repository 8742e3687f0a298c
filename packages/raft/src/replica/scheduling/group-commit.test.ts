import { describe, expect, it } from 'vitest'
import { GroupCommit } from './group-commit.js'

describe('GroupCommit', () => {
  it('never delays a single caller', () => {
    const batching = new GroupCommit(1)
    for (let at = 0; at < 100; at++) {
      expect(batching.shouldDelay(1, 0, at * 0.01)).toBe(false)
      expect(batching.untilMs).toBe(Infinity)
    }
  })

  it('waits until the batch is as large as the previous one', () => {
    const batching = new GroupCommit(1)
    expect(batching.shouldDelay(3, 0, 0)).toBe(false)
    expect([batching.shouldDelay(1, 0, 10), batching.shouldDelay(2, 0, 10.1), batching.untilMs]).toEqual([true, true, 11])
    expect([batching.shouldDelay(3, 0, 10.2), batching.untilMs]).toEqual([false, Infinity])
  })

  it('merges two alternating batches into one', () => {
    const batching = new GroupCommit(1)
    expect(batching.shouldDelay(5, 0, 0)).toBe(false)
    // More callers arrive while that batch is in flight. No further ones are expected, so a delay would gain nothing.
    expect(batching.shouldDelay(5, 5, 0.1)).toBe(false)
    // The first five callers have returned, and the other five are still in flight.
    expect(batching.shouldDelay(5, 5, 0.5)).toBe(true)
    expect(batching.shouldDelay(10, 0, 0.6)).toBe(false)
  })

  it('ends the delay when its timer fires, despite rounding errors', () => {
    for (let at = 0; at < 1000; at++) {
      const [sinceMs, maxMs] = [at * 0.37, 0.1 + at * 0.0013]
      const batching = new GroupCommit(maxMs)
      batching.shouldDelay(2, 0, sinceMs)
      expect(batching.shouldDelay(1, 0, sinceMs)).toBe(true)
      const firesMs = sinceMs + (batching.untilMs - sinceMs)
      expect(batching.shouldDelay(1, 0, firesMs - Number.EPSILON * firesMs)).toBe(false)
    }
  })

  it('waits no longer than its limit, and then lowers the expected batch size to the callers that arrived', () => {
    const batching = new GroupCommit(1)
    batching.shouldDelay(4, 0, 0)
    expect([batching.shouldDelay(2, 0, 10), batching.shouldDelay(3, 0, 10.9), batching.shouldDelay(3, 0, 11)]).toEqual([true, true, false])
    expect(batching.shouldDelay(3, 0, 20)).toBe(false)
  })

  it('backs off while delays do not enlarge batches, and resumes delaying once they do', () => {
    const batching = new GroupCommit(1)
    let nowMs = 0
    /** Runs a batch of two, then a single caller. Returns whether that caller was delayed. */
    const wasHeld = (): boolean => {
      nowMs += 10
      batching.shouldDelay(2, 0, nowMs)
      const held = batching.shouldDelay(1, 0, nowMs)
      if (held) batching.shouldDelay(1, 0, nowMs + 5)
      return held
    }
    const tries = Array.from({ length: 24 }, wasHeld)
    const at = tries.flatMap((held, position) => (held ? [position] : []))
    expect(at[0]).toBe(0)
    const pauses = at.slice(1).map((position, each) => position - (at[each] ?? 0))
    expect(pauses.length).toBeGreaterThan(2)
    expect(pauses).toEqual([...pauses].sort((a, b) => a - b))
    expect(pauses.at(-1)).toBeGreaterThan(2)
    // From here on, a second caller arrives during each delay.
    for (let each = 0; each < 40; each++) {
      nowMs += 10
      batching.shouldDelay(2, 0, nowMs)
      if (batching.shouldDelay(1, 0, nowMs)) batching.shouldDelay(2, 0, nowMs + 0.5)
    }
    expect([wasHeld(), wasHeld()]).toEqual([true, true])
  })

  it('never delays with a limit of 0', () => {
    const batching = new GroupCommit(0)
    batching.shouldDelay(5, 0, 0)
    expect(batching.shouldDelay(1, 0, 0)).toBe(false)
  })
})
