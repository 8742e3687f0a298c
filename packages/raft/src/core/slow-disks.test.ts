/** Votes wait for a disk write, which can take longer than an election timeout. Elections must still finish. */
import { describe, expect, it } from 'vitest'
import { IsolatedCore, voteFrom, voteRequest } from '../testing/core/isolated-core.test-support.js'
import { configurationOf, TestCluster } from '../testing/core/test-cluster.test-support.js'

/** Longer than any randomized election timeout. */
const LONG_MS = 600

/** Returns a candidate of term 1 that has received no vote yet. */
function candidate(size: number): IsolatedCore {
  const node = new IsolatedCore({ configuration: configurationOf(Array.from({ length: size }, (_, at) => at + 1)) })
  node.core.campaign(0)
  node.take()
  for (let id = 2; node.core.role === 'preCandidate'; id++) node.receive(voteFrom(id, 1, { preVote: true }))
  node.outbox()
  return node
}

describe('an election on slow disks', () => {
  it.each([1, 2, 3, 5])('%i members elect a leader although every write takes three election timeouts', (size) => {
    const cluster = new TestCluster(size)
    for (let ms = 1; ms < 10_000; ms++) {
      cluster.advance(1)
      for (const message of cluster.queue.splice(0)) cluster.step(message.to, { type: 'message', message })
      if (ms % 750 === 0) for (const id of cluster.members.keys()) cluster.flush(id)
    }
    const roles = [...cluster.members.values()].map(({ running }) => running.role)
    expect(roles.filter((role) => role === 'leader')).toHaveLength(1)
  })

  it('a single member waits for its own vote without starting another election', () => {
    const node = new IsolatedCore({ configuration: configurationOf([1]) })
    node.diskHeld = true
    for (let times = 0; times < 10; times++) node.tick(LONG_MS)
    expect([node.core.role, node.core.term]).toEqual(['candidate', 1])
    node.flush()
    expect([node.core.role, node.core.term]).toEqual(['leader', 1])
  })

  it('a candidate asks silent voters again in the same term, and counts a late vote', () => {
    const node = candidate(3)
    node.tick(LONG_MS)
    expect(node.outbox().map(({ type, to, term }) => [type, to, term])).toEqual([
      ['requestVote', 2, 1],
      ['requestVote', 3, 1],
    ])
    node.receive(voteFrom(3, 1))
    expect([node.core.role, node.core.term]).toEqual(['leader', 1])
  })

  it('a candidate starts a new election after a rejection, because the vote may be split', () => {
    const node = candidate(5)
    node.receive(voteFrom(2, 1, { granted: false }))
    node.tick(LONG_MS)
    expect(node.core.role).toBe('preCandidate')
  })

  it('a write that took an hour, as on a suspended machine, does not delay the next election that long', () => {
    const node = candidate(3)
    node.diskHeld = true
    node.receive(voteRequest(2, 2))
    node.nowMs += 3_600_000
    node.flush()
    node.receive(voteRequest(2, 2))
    node.tick(20 * 250)
    expect(node.core.role).toBe('preCandidate')
  })
})
