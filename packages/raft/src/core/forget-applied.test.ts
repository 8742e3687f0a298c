import { describe, expect, it } from 'vitest'
import { asIndex } from '../base/types.js'
import { ackFrom, appendFrom, command, heartbeatAnswer, IsolatedCore, snapshotOf } from '../testing/core/isolated-core.test-support.js'

const BIG = 'x'.repeat(60 * 1024)
const COUNT = 10

/** Returns the leader of term 1. Its entries 2 to 11 are large and unacknowledged. */
function leading(options: { readonly logCacheBytes?: number } = {}): IsolatedCore {
  const node = new IsolatedCore({ noop: true, electionTimeoutMs: 1000, heartbeatIntervalMs: 100, checkQuorum: false, ...options }).lead()
  node.propose(...Array.from({ length: COUNT }, () => BIG))
  return node
}

const inMemory = (node: IsolatedCore, index: number): boolean => node.core.entries(asIndex(index), asIndex(index), 1) !== null

const applied = (node: IsolatedCore, index: number): void => node.step({ type: 'applied', index: asIndex(index) })

describe('eviction of entries from memory', () => {
  it('a leader evicts applied entries once every live peer has them', () => {
    const node = leading()
    node.receive(ackFrom(2, 1, 11))
    applied(node, 8)
    expect(inMemory(node, 1)).toBe(true)
    node.receive(ackFrom(3, 1, 4))
    applied(node, 9)
    expect([4, 5].map((index) => inMemory(node, index))).toEqual([false, true])
    node.receive(ackFrom(3, 1, 11))
    applied(node, 10)
    expect([5, 11].map((index) => inMemory(node, index))).toEqual([false, true])
  })

  it('a leader keeps no entries for a peer that has been silent for an election timeout', () => {
    const node = leading()
    node.receive(ackFrom(2, 1, 11))
    applied(node, 8)
    node.tick(1000)
    node.receive(ackFrom(2, 1, 11))
    applied(node, 9)
    expect([2, 11].map((index) => inMemory(node, index))).toEqual([false, true])
  })

  it('a leader keeps no entries for a peer that is receiving a snapshot', () => {
    const node = leading()
    node.receive(ackFrom(2, 1, 11))
    applied(node, 8)
    expect(inMemory(node, 6)).toBe(true)
    node.disk.writeSnapshot(snapshotOf(5, 1))
    node.step({ type: 'snapshotTaken', meta: snapshotOf(5, 1), firstIndexToKeep: asIndex(6) })
    node.receive(heartbeatAnswer(3, 1))
    expect(node.core.peers().find(({ id }) => id === 3)).toMatchObject({ state: 'snapshot' })
    applied(node, 9)
    expect([6, 11].map((index) => inMemory(node, index))).toEqual([false, true])
  })

  it('a leader evicts applied entries when the cache is full, even if a peer lacks them', () => {
    const node = leading({ logCacheBytes: 400 * 1024 })
    node.receive(ackFrom(2, 1, 11))
    applied(node, 11)
    expect([2, 11].map((index) => inMemory(node, index))).toEqual([false, true])
  })

  it('evicts unapplied entries only beyond maxUncommittedBytes, so that a slow state machine cannot fill memory', () => {
    const node = new IsolatedCore({ logCacheBytes: 0, maxUncommittedBytes: 400 * 1024 })
    const entries = Array.from({ length: COUNT }, (_, at) => command(1 + at, 1, BIG))
    node.receive(appendFrom(2, 1, { entries: entries.slice(0, 6), commit: 6 }))
    expect(inMemory(node, 1)).toBe(true)
    node.receive(appendFrom(2, 1, { prev: [6, 1], entries: entries.slice(6), commit: COUNT }))
    expect([1, COUNT].map((index) => inMemory(node, index))).toEqual([false, true])
  })

  it('keeps unapplied entries within maxUncommittedBytes, even if logCacheBytes is 0', () => {
    const node = leading({ logCacheBytes: 0 })
    node.receive(ackFrom(2, 1, 11))
    node.receive(ackFrom(3, 1, 11))
    applied(node, 3)
    expect([3, 4].map((index) => inMemory(node, index))).toEqual([false, true])
  })

  it('a follower evicts all but the latest applied entries immediately', () => {
    const node = new IsolatedCore()
    const entries = Array.from({ length: COUNT }, (_, at) => command(1 + at, 1, BIG))
    node.receive(appendFrom(2, 1, { entries, commit: COUNT }))
    expect(inMemory(node, 1)).toBe(true)
    applied(node, COUNT)
    expect([1, COUNT].map((index) => inMemory(node, index))).toEqual([false, true])
  })
})

describe('entries that are not yet durable locally', () => {
  it('unwritten entries stay in memory even when committed, so a leader with a stalled disk refuses proposals at its memory limit', () => {
    const node = new IsolatedCore({ logCacheBytes: 100 * 1024, maxUncommittedBytes: 100 * 1024 }).lead()
    node.diskHeld = true
    for (let index = 2; index < 30; index++) {
      node.propose(BIG)
      for (const peer of [2, 3]) node.receive(ackFrom(peer, 1, node.core.lastIndex))
      applied(node, node.core.commitIndex)
    }
    expect([node.core.commitIndex, node.core.lastIndex]).toEqual([8, 8])
    expect(node.proposals.at(-1)).toMatchObject({ refused: 'OVERLOADED' })
    node.flush()
    node.propose(BIG)
    expect(node.core.lastIndex).toBe(9)
  })
})
