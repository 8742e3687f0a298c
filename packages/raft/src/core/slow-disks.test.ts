/** Votes wait for a disk write, which can take longer than an election timeout. Elections must still finish. */
import { describe, expect, it } from 'vitest'
import { LoneCore, voteFrom, voteRequest } from './lone-core.test-support.js'
import { configurationOf, TestCluster } from './test-cluster.test-support.js'

/** Longer than any randomized election timeout. */
const LONG_MS = 600

/** Returns a candidate of term 1 that has received no vote yet. */
function candidate(size: number): LoneCore {
  const lone = new LoneCore({ configuration: configurationOf(Array.from({ length: size }, (_, at) => at + 1)) })
  lone.core.campaign(0)
  lone.take()
  for (let id = 2; lone.core.role === 'preCandidate'; id++) lone.receive(voteFrom(id, 1, { preVote: true }))
  lone.outbox()
  return lone
}

describe('an election on slow disks', () => {
  it.each([1, 2, 3, 5])('%i members elect a leader though every write takes three timeouts', (size) => {
    const cluster = new TestCluster(size)
    for (let ms = 1; ms < 10_000; ms++) {
      cluster.advance(1)
      for (const message of cluster.queue.splice(0)) cluster.step(message.to, { type: 'message', message })
      if (ms % 750 === 0) for (const id of cluster.members.keys()) cluster.flush(id)
    }
    const roles = [...cluster.members.values()].map(({ core }) => core.role)
    expect(roles.filter((role) => role === 'leader')).toHaveLength(1)
  })

  it('a single member waits for its own vote without starting another election', () => {
    const lone = new LoneCore({ configuration: configurationOf([1]) })
    lone.diskHeld = true
    for (let times = 0; times < 10; times++) lone.tick(LONG_MS)
    expect([lone.core.role, lone.core.term]).toEqual(['candidate', 1])
    lone.flush()
    expect([lone.core.role, lone.core.term]).toEqual(['leader', 1])
  })

  it('a candidate asks silent voters again in the same term, and counts a late vote', () => {
    const lone = candidate(3)
    lone.tick(LONG_MS)
    expect(lone.outbox().map(({ type, to, term }) => [type, to, term])).toEqual([
      ['requestVote', 2, 1],
      ['requestVote', 3, 1],
    ])
    lone.receive(voteFrom(3, 1))
    expect([lone.core.role, lone.core.term]).toEqual(['leader', 1])
  })

  it('a candidate starts a new election after a rejection, because the vote may be split', () => {
    const lone = candidate(5)
    lone.receive(voteFrom(2, 1, { granted: false }))
    lone.tick(LONG_MS)
    expect(lone.core.role).toBe('preCandidate')
  })

  it('a write that took an hour, as on a suspended machine, does not delay the next election that long', () => {
    const lone = candidate(3)
    lone.diskHeld = true
    lone.receive(voteRequest(2, 2))
    lone.nowMs += 3_600_000
    lone.flush()
    lone.receive(voteRequest(2, 2))
    lone.tick(20 * 250)
    expect(lone.core.role).toBe('preCandidate')
  })
})
