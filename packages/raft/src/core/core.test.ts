import { describe, expect, it } from 'vitest'
import { asIndex } from '../base/types.js'
import { IsolatedCore } from '../testing/core/isolated-core.test-support.js'
import { configurationOf, TestCluster } from '../testing/core/test-cluster.test-support.js'

describe('a cluster of cores', () => {
  it('elects a leader, which replicates and commits an entry', () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    cluster.propose(1, 'x')
    cluster.settle()
    for (const id of [1, 2, 3]) expect(cluster.member(id).committed).toBe(2)
  })

  it('elects a leader after a timeout, and keeps it', () => {
    const cluster = new TestCluster(5)
    for (let i = 0; i < 200; i++) {
      cluster.advance(10)
      cluster.settle()
    }
    const leaders = [1, 2, 3, 4, 5].filter((id) => cluster.core(id).role === 'leader')
    expect(leaders).toHaveLength(1)
    expect(cluster.core(1).term).toBe(1)
  })

  it('a single member commits an entry only after its own disk has written it', () => {
    const cluster = new TestCluster(1)
    cluster.advance(1)
    cluster.settle()
    expect(cluster.core(1).role).toBe('leader')
    cluster.propose(1, 'x')
    expect(cluster.core(1).commitIndex).toBe(1)
    cluster.flush(1)
    expect(cluster.core(1).commitIndex).toBe(2)
  })

  it('a single member elects itself immediately, or after aloneAfterMs if that is set', () => {
    const configuration = configurationOf([1])
    const node = new IsolatedCore({ configuration, aloneAfterMs: 3000 })
    expect([new IsolatedCore({ configuration }).core.deadlineMs(), node.core.deadlineMs()]).toEqual([0, 3000])
    node.tick(2999)
    expect(node.core.role).toBe('follower')
    node.tick(1)
    expect(node.core.role).toBe('leader')
  })

  it('a restarted cluster recovers what was committed', () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    for (let i = 0; i < 10; i++) cluster.propose(1, `${i}`)
    cluster.settle()
    for (const id of [1, 2, 3]) cluster.crash(id)
    for (const id of [1, 2, 3]) cluster.restart(id)
    cluster.elect(2)
    expect(cluster.core(2).commitIndex).toBe(12)
    expect(cluster.core(3).lastIndex).toBe(12)
  })

  it('confirms any number of waiting reads with one heartbeat round', () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    cluster.settle()
    for (let ref = 1; ref <= 100; ref++) cluster.step(1, { type: 'read', ref })
    const heartbeats = cluster.queue.filter((message) => message.type === 'heartbeat').length
    expect(heartbeats).toBe(2)
    let sent = 0
    cluster.settle((message) => {
      if (message.type === 'heartbeat') sent++
      return true
    })
    // One round for the first read, and one for the 99 that arrived during it.
    expect(sent).toBe(4)
    expect(cluster.member(1).reads).toHaveLength(100)
    for (const read of cluster.member(1).reads) expect(read).toMatchObject({ index: asIndex(1) })
  })

  it('a follower gets its read index from the leader', () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    cluster.step(3, { type: 'read', ref: 7 })
    cluster.settle()
    expect(cluster.member(3).reads).toEqual([{ ref: 7, index: 1 }])
  })
})
