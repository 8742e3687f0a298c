import { SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { LeaderFinder } from './leader-finder.js'

const finder = (...endpoints: string[]): LeaderFinder => new LeaderFinder(endpoints, new SeededRandom(1))

describe('LeaderFinder', () => {
  it('follows a leader hint, and stays with that member after a success', () => {
    const search = finder('a', 'b', 'c')
    expect(search.failed('a', 'c', 0)).toBe(0)
    expect(search.target).toBe('c')
    search.succeeded('c')
    expect(search.failed('a', 'b', 5)).toBe(0)
    expect(search.target).toBe('c')
  })

  it('ignores a hint that is missing, invalid or names its sender', () => {
    for (const hint of ['a', '', 'x'.repeat(300), undefined]) {
      const search = finder('a', 'b')
      search.failed('a', hint, 0)
      expect(search.target).toBe('b')
      expect(search.known).toEqual(['a', 'b'])
    }
  })

  it('tries each member once per round, with capped exponential backoff between rounds', () => {
    const search = finder('a', 'b', 'c')
    const waits: number[] = []
    let nowMs = 0
    for (let attempt = 0; attempt < 24; attempt++) {
      const waitMs = search.failed(search.target, undefined, nowMs)
      waits.push(waitMs)
      nowMs += waitMs
    }
    const rounds = waits.filter((waitMs) => waitMs > 0)
    expect(waits.map((waitMs) => waitMs > 0)).toEqual(Array.from({ length: 24 }, (_, at) => at % 3 === 2))
    rounds.forEach((waitMs, round) => {
      const longest = Math.min(400, 20 * 2 ** round)
      expect(waitMs).toBeGreaterThanOrEqual(longest / 2)
      expect(waitMs).toBeLessThanOrEqual(longest)
    })
  })

  it('spreads the clients that leave a member over the others', () => {
    const targets = Array.from({ length: 200 }, (_, seed) => {
      const search = new LeaderFinder(['a', 'b', 'c'], new SeededRandom(seed), undefined, 'random')
      search.failed('a', undefined, 0)
      return search.target
    })
    for (const name of ['b', 'c']) expect(targets.filter((target) => target === name).length).toBeGreaterThan(80)
  })

  it('gives concurrent failures the same delay, and ignores failures of a previous target', () => {
    const search = finder('a', 'b')
    search.failed('a', undefined, 0)
    const waitMs = search.failed('b', undefined, 0)
    expect(waitMs).toBeGreaterThan(0)
    const { target } = search
    expect(search.failed('b', undefined, 0)).toBe(waitMs)
    expect(search.failed('b', undefined, waitMs + 1)).toBe(0)
    expect(search.target).toBe(target)
  })

  it('learns a bounded number of members from hints', () => {
    const search = finder('a')
    for (let at = 0; at < 100; at++) search.failed(search.target, `learned-${at}`, 0)
    expect(search.known.length).toBe(17)
    expect(search.known).toContain('a')
  })

  it('replaces learned endpoints with a new member list, but keeps its current target', () => {
    const search = finder('a')
    search.learn(['a', 'b', '', 'x'.repeat(300), 'c'])
    expect(search.known).toEqual(['a', 'b', 'c'])
    search.failed('a', 'b', 0)
    search.learn(['d'])
    expect([search.target, search.known]).toEqual(['b', ['a', 'd', 'b']])
    search.succeeded('b')
    search.learn(Array.from({ length: 40 }, (_, at) => `m${at}`))
    expect(search.known.length).toBe(17)
  })

  it('throws INVALID without an endpoint', () => {
    expect(() => finder()).toThrow(expect.objectContaining({ code: 'INVALID' }))
  })
})
