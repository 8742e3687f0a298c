import { describe, expect, it } from 'vitest'
import { asIndex } from '../types.js'
import { ackFrom, appendFrom, command, heartbeatAnswer, LoneCore, snapshotOf } from './lone-core.test-support.js'

const BIG = 'x'.repeat(60 * 1024)
const COUNT = 10

/** Returns the leader of term 1. Its entries 2 to 11 are large and unacknowledged. */
function leading(options: { readonly logCacheBytes?: number } = {}): LoneCore {
  const lone = new LoneCore({ noop: true, electionTimeoutMs: 1000, heartbeatIntervalMs: 100, checkQuorum: false, ...options }).lead()
  lone.propose(...Array.from({ length: COUNT }, () => BIG))
  return lone
}

const inMemory = (lone: LoneCore, index: number): boolean => lone.core.entries(asIndex(index), asIndex(index), 1) !== null

const applied = (lone: LoneCore, index: number): void => lone.step({ type: 'applied', index: asIndex(index) })

describe('eviction of entries from memory', () => {
  it('a leader evicts applied entries once every live peer has them', () => {
    const lone = leading()
    lone.receive(ackFrom(2, 1, 11))
    applied(lone, 8)
    expect(inMemory(lone, 1)).toBe(true)
    lone.receive(ackFrom(3, 1, 4))
    applied(lone, 9)
    expect([4, 5].map((index) => inMemory(lone, index))).toEqual([false, true])
    lone.receive(ackFrom(3, 1, 11))
    applied(lone, 10)
    expect([5, 11].map((index) => inMemory(lone, index))).toEqual([false, true])
  })

  it('a leader keeps no entries for a peer that has been silent for an election timeout', () => {
    const lone = leading()
    lone.receive(ackFrom(2, 1, 11))
    applied(lone, 8)
    lone.tick(1000)
    lone.receive(ackFrom(2, 1, 11))
    applied(lone, 9)
    expect([2, 11].map((index) => inMemory(lone, index))).toEqual([false, true])
  })

  it('a leader keeps no entries for a peer that is receiving a snapshot', () => {
    const lone = leading()
    lone.receive(ackFrom(2, 1, 11))
    applied(lone, 8)
    expect(inMemory(lone, 6)).toBe(true)
    lone.disk.writeSnapshot(snapshotOf(5, 1))
    lone.step({ type: 'snapshotTaken', meta: snapshotOf(5, 1), firstIndexToKeep: asIndex(6) })
    lone.receive(heartbeatAnswer(3, 1))
    expect(lone.core.peers().find(({ id }) => id === 3)).toMatchObject({ state: 'snapshot' })
    applied(lone, 9)
    expect([6, 11].map((index) => inMemory(lone, index))).toEqual([false, true])
  })

  it('a leader evicts applied entries when the cache is full, even if a peer lacks them', () => {
    const lone = leading({ logCacheBytes: 400 * 1024 })
    lone.receive(ackFrom(2, 1, 11))
    applied(lone, 11)
    expect([2, 11].map((index) => inMemory(lone, index))).toEqual([false, true])
  })

  it('evicts unapplied entries only beyond maxUncommittedBytes, so that a slow state machine cannot fill memory', () => {
    const lone = new LoneCore({ logCacheBytes: 0, maxUncommittedBytes: 400 * 1024 })
    const entries = Array.from({ length: COUNT }, (_, at) => command(1 + at, 1, BIG))
    lone.receive(appendFrom(2, 1, { entries: entries.slice(0, 6), commit: 6 }))
    expect(inMemory(lone, 1)).toBe(true)
    lone.receive(appendFrom(2, 1, { prev: [6, 1], entries: entries.slice(6), commit: COUNT }))
    expect([1, COUNT].map((index) => inMemory(lone, index))).toEqual([false, true])
  })

  it('keeps unapplied entries below that limit, even without a cache', () => {
    const lone = leading({ logCacheBytes: 0 })
    lone.receive(ackFrom(2, 1, 11))
    lone.receive(ackFrom(3, 1, 11))
    applied(lone, 3)
    expect([3, 4].map((index) => inMemory(lone, index))).toEqual([false, true])
  })

  it('a follower evicts all but the latest applied entries immediately', () => {
    const lone = new LoneCore()
    const entries = Array.from({ length: COUNT }, (_, at) => command(1 + at, 1, BIG))
    lone.receive(appendFrom(2, 1, { entries, commit: COUNT }))
    expect(inMemory(lone, 1)).toBe(true)
    applied(lone, COUNT)
    expect([1, COUNT].map((index) => inMemory(lone, index))).toEqual([false, true])
  })
})

describe('entries that are not yet durable locally', () => {
  it('stay in memory even when committed, so a leader with a stalled disk refuses proposals at its limit', () => {
    const lone = new LoneCore({ logCacheBytes: 100 * 1024, maxUncommittedBytes: 100 * 1024 }).lead()
    lone.diskHeld = true
    for (let index = 2; index < 30; index++) {
      lone.propose(BIG)
      for (const peer of [2, 3]) lone.receive(ackFrom(peer, 1, lone.core.lastIndex))
      applied(lone, lone.core.commitIndex)
    }
    expect([lone.core.commitIndex, lone.core.lastIndex]).toEqual([8, 8])
    expect(lone.proposals.at(-1)).toMatchObject({ refused: 'OVERLOADED' })
    lone.flush()
    lone.propose(BIG)
    expect(lone.core.lastIndex).toBe(9)
  })
})
