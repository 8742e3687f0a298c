/** The rules for membership changes and reads, one test each, grouped by section of the Raft paper or the thesis. */
import { describe, expect, it } from 'vitest'
import { encodeConfiguration } from '../base/configuration-codec.js'
import type { Configuration, Entry } from '../base/types.js'
import { asIndex, asMemberId, asTerm, EntryType } from '../base/types.js'
import {
  ackFrom,
  appendFrom,
  command,
  heartbeatAnswer,
  heartbeatFrom,
  IsolatedCore,
  snapshotOf,
  voteFrom,
  voteRequest,
} from '../testing/core/isolated-core.test-support.js'
import { DEFAULT_ELECTION_TIMEOUT_MS } from './options.js'
import { configurationOf, TestCluster } from '../testing/core/test-cluster.test-support.js'

const plain = { preVote: false, checkQuorum: false } as const

const joint = (voters: readonly number[], outgoing: readonly number[], learners: readonly number[] = []): Configuration => ({
  ...configurationOf([...new Set([...voters, ...outgoing])], learners),
  voters: voters.map(asMemberId),
  votersOutgoing: outgoing.map(asMemberId),
})

const configurationEntry = (index: number, term: number, configuration: Configuration): Entry => ({
  ...command(index, term),
  type: EntryType.configuration,
  payload: encodeConfiguration(configuration),
})

let refs = 1000
const configure = (node: IsolatedCore, configuration: Configuration): void => {
  const proposal = { ref: ++refs, type: EntryType.configuration, payload: encodeConfiguration(configuration) }
  node.step({ type: 'propose', proposals: [proposal] })
}

/** Returns the leader of term 1, with its no-op committed. */
const settledLeader = (voters: readonly number[] = [1, 2, 3], learners: readonly number[] = []): IsolatedCore => {
  const node = new IsolatedCore({ ...plain, configuration: configurationOf(voters, learners) }).lead()
  for (const id of voters.slice(1)) node.receive(ackFrom(id, 1, 1))
  node.outbox()
  return node
}

describe('paper section 6 and thesis 4.1: configurations', () => {
  it('a configuration and its quorum take effect as soon as its entry is appended', () => {
    const node = settledLeader()
    configure(node, configurationOf([1, 2, 3, 4]))
    expect(node.core.configuration.voters).toEqual([1, 2, 3, 4])
    expect(node.core.peers().map(({ id }) => id)).toEqual([2, 3, 4])
    // Two of three are no longer enough.
    node.receive(ackFrom(2, 1, 2))
    expect(node.core.commitIndex).toBe(1)
    node.receive(ackFrom(4, 1, 2))
    expect(node.core.commitIndex).toBe(2)
  })

  it('a configuration is reverted when its entry is truncated', () => {
    const node = new IsolatedCore({ ...plain, log: [1] })
    node.receive(appendFrom(2, 2, { prev: [1, 1], entries: [configurationEntry(2, 2, configurationOf([1, 2, 3, 4]))] }))
    expect(node.core.configuration.voters).toHaveLength(4)
    node.receive(appendFrom(3, 3, { prev: [1, 1], terms: [3] }))
    expect(node.core.configuration.voters).toHaveLength(3)
  })

  it('a configuration survives a restart, in the log and in the snapshot', () => {
    const node = new IsolatedCore({ ...plain, log: [1] })
    node.receive(appendFrom(2, 2, { prev: [1, 1], entries: [configurationEntry(2, 2, configurationOf([1, 2, 3, 4]))], commit: 2 }))
    node.crash()
    expect(node.core.configuration.voters).toHaveLength(4)
    const meta = snapshotOf(2, 2, node.core.configurationAt(asIndex(2)))
    node.receive(heartbeatFrom(2, 2, 2))
    node.disk.writeSnapshot(meta)
    node.step({ type: 'snapshotTaken', meta, firstIndexToKeep: asIndex(3) })
    node.crash()
    expect([node.core.firstIndex, node.core.configuration.voters.length]).toEqual([3, 4])
  })

  it('configurationAt returns the configuration at the given index, not a newer one', () => {
    const node = settledLeader()
    configure(node, configurationOf([1, 2, 3, 4]))
    expect(node.core.configurationAt(asIndex(1)).voters).toEqual([1, 2, 3])
    expect(node.core.configurationAt(asIndex(2)).voters).toEqual([1, 2, 3, 4])
  })

  it('a leader refuses a new configuration while the previous one is uncommitted', () => {
    const node = settledLeader()
    configure(node, configurationOf([1, 2, 3, 4]))
    configure(node, configurationOf([1, 2, 3, 4, 5]))
    expect(node.proposals).toMatchObject([{ index: 2 }, { refused: 'INVALID' }])
    for (const id of [2, 3]) node.receive(ackFrom(id, 1, 2))
    configure(node, configurationOf([1, 2, 3, 4, 5]))
    expect(node.proposals[2]).toMatchObject({ index: 3 })
  })

  it('a leader accepts only one configuration from a batch of proposals', () => {
    const node = settledLeader()
    const payload = encodeConfiguration(configurationOf([1, 2, 3, 4]))
    node.step({ type: 'propose', proposals: [1, 2].map((ref) => ({ ref, type: EntryType.configuration, payload })) })
    expect(node.proposals.map((outcome) => 'index' in outcome)).toEqual([false, true])
  })

  it('a leader refuses a new configuration until it has committed an entry of its term', () => {
    const node = new IsolatedCore(plain).lead()
    configure(node, configurationOf([1, 2, 3, 4]))
    expect(node.proposals).toMatchObject([{ refused: 'INVALID' }])
    node.receive(ackFrom(2, 1, 1))
    configure(node, configurationOf([1, 2, 3, 4]))
    expect(node.proposals[1]).toMatchObject({ index: 2 })
  })

  it('a new configuration leaves the progress of the remaining peers unchanged', () => {
    const node = settledLeader()
    configure(node, configurationOf([1, 2, 3, 4]))
    expect(node.core.peers()).toMatchObject([
      { id: 2, matchIndex: 1, state: 'replicate' },
      { id: 3, matchIndex: 1, state: 'replicate' },
      { id: 4, matchIndex: 0, state: 'probe' },
    ])
  })

  it('a removed member does not count towards the commit quorum', () => {
    const node = settledLeader([1, 2, 3, 4, 5])
    configure(node, configurationOf([1, 2, 3, 4]))
    for (let i = 0; i < 3; i++) node.receive(ackFrom(5, 1, 2))
    node.receive(ackFrom(2, 1, 2))
    expect(node.core.commitIndex).toBe(1)
    node.receive(ackFrom(3, 1, 2))
    expect(node.core.commitIndex).toBe(2)
  })
})

describe('6 joint consensus', () => {
  it('a joint configuration commits an entry only with a majority of each half', () => {
    const node = settledLeader()
    configure(node, joint([1, 4, 5], [1, 2, 3]))
    node.receive(ackFrom(2, 1, 2))
    node.receive(ackFrom(3, 1, 2))
    expect(node.core.commitIndex).toBe(1)
    node.receive(ackFrom(4, 1, 2))
    expect(node.core.commitIndex).toBe(2)
  })

  it('a joint configuration elects a leader only with a majority of each half', () => {
    const node = new IsolatedCore({ ...plain, configuration: joint([1, 4, 5], [1, 2, 3]) })
    node.tick(1000)
    expect(node.outbox().map(({ to }) => to)).toEqual([2, 3, 4, 5])
    for (const id of [4, 5]) node.receive(voteFrom(id, 1))
    expect(node.core.role).toBe('candidate')
    node.receive(voteFrom(2, 1))
    expect(node.core.role).toBe('leader')
  })

  it('the leader ends joint consensus as soon as the joint configuration is committed', () => {
    const node = settledLeader()
    configure(node, joint([1, 2, 4], [1, 2, 3]))
    for (const id of [2, 4]) node.receive(ackFrom(id, 1, 2))
    expect(node.core.configuration).toMatchObject({ voters: [1, 2, 4], votersOutgoing: [] })
    expect(node.core.lastIndex).toBe(3)
    expect(node.core.peers().map(({ id }) => id)).toEqual([2, 4])
  })

  it('the next leader ends joint consensus if the first leader fails', () => {
    const node = new IsolatedCore({ ...plain, log: [1] })
    node.receive(appendFrom(2, 1, { prev: [1, 1], entries: [configurationEntry(2, 1, joint([1, 4], [1, 2]))] }))
    node.lead()
    for (const id of [2, 4]) node.receive(ackFrom(id, 2, 3))
    expect(node.core.configuration).toMatchObject({ voters: [1, 4], votersOutgoing: [] })
  })
})

describe('thesis 4.2.1 learners', () => {
  it('learners receive the log', () => {
    const node = settledLeader([1, 2], [3])
    node.propose('x')
    node.receive(heartbeatAnswer(3, 1))
    expect(node.sent.some(({ type, to }) => type === 'appendEntries' && to === 3)).toBe(true)
  })

  it('learners never campaign', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([2, 3], [1]) })
    node.tick(10_000)
    expect([node.core.role, node.core.term, node.core.deadlineMs()]).toEqual(['follower', 0, Infinity])
  })

  it('learners grant votes, because they may have been promoted without knowing it', () => {
    for (const configuration of [configurationOf([2, 3], [1]), configurationOf([2, 3])]) {
      const node = new IsolatedCore({ ...plain, configuration })
      node.receive(voteRequest(2, 1))
      expect(node.last('requestVoteResponse').granted).toBe(true)
    }
  })

  it('learners retry an unanswered ReadIndex request after a timeout, without spinning', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([2, 3], [1]) })
    node.receive(heartbeatFrom(2, 1))
    node.step({ type: 'read', ref: 1 })
    node.outbox()
    for (let i = 0; i < 5; i++) {
      node.tick(DEFAULT_ELECTION_TIMEOUT_MS / 2)
      node.receive(heartbeatFrom(2, 1))
      expect(node.outbox(), 'it is early').toMatchObject([{ type: 'heartbeatResponse' }])
      node.tick(DEFAULT_ELECTION_TIMEOUT_MS / 2)
      expect(node.outbox()).toMatchObject([{ type: 'readIndexRequest', to: 2 }])
      expect(node.core.deadlineMs()).toBeGreaterThan(node.nowMs)
    }
  })
})

describe('thesis 4.2.2 removing the leader', () => {
  it('the leader does not count itself in a configuration that excludes it', () => {
    const node = settledLeader()
    configure(node, configurationOf([2, 3]))
    node.receive(ackFrom(2, 1, 2))
    expect(node.core.commitIndex).toBe(1)
    node.receive(ackFrom(3, 1, 2))
    expect(node.core.commitIndex).toBe(2)
  })

  it('the leader steps down once its removal commits, and sends the commit index to its peers', () => {
    const node = settledLeader()
    configure(node, configurationOf([2, 3]))
    expect(node.core.role).toBe('leader')
    node.outbox()
    for (const id of [2, 3]) node.receive(ackFrom(id, 1, 2))
    expect(node.core.role).toBe('follower')
    expect(node.outbox().filter(({ type }) => type === 'heartbeat')).toMatchObject([
      { to: 2, commit: 2 },
      { to: 3, commit: 2 },
    ])
    node.tick(10_000)
    expect(node.core.role).toBe('follower')
  })

  it('a voter that an uncommitted configuration removes still campaigns, without counting its own vote', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([1, 2, 3]), log: [1] })
    node.receive(heartbeatFrom(2, 1, 1))
    node.receive(appendFrom(2, 1, { prev: [1, 1], entries: [configurationEntry(2, 1, configurationOf([2, 3]))] }))
    node.tick(1000)
    expect(node.core.role).toBe('candidate')
    node.receive(voteFrom(2, 2))
    expect(node.core.role).toBe('candidate')
    node.receive(voteFrom(3, 2))
    expect(node.core.role).toBe('leader')
  })

  it('a removed voter also campaigns after a restart loses its commit index, because the remaining voter needs its log', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([2], [1]) })
    const steps = [joint([1, 2], [2]), configurationOf([1, 2]), joint([2], [1, 2]), configurationOf([2])]
    node.receive(appendFrom(2, 1, { entries: steps.map((step, at) => configurationEntry(at + 1, 1, step)), commit: 3 }))
    node.crash()
    node.tick(1000)
    expect([node.core.commitIndex, node.core.role]).toEqual([0, 'candidate'])
  })

  it('a voter whose removal is committed does not campaign', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([1, 2, 3]), log: [1] })
    node.receive(appendFrom(2, 1, { prev: [1, 1], entries: [configurationEntry(2, 1, configurationOf([2, 3]))], commit: 2 }))
    node.tick(10_000)
    expect([node.core.role, node.core.deadlineMs()]).toEqual(['follower', Infinity])
  })
})

describe('8 and thesis 6.4 reads', () => {
  const read = (node: IsolatedCore): number => {
    node.step({ type: 'read', ref: ++refs })
    return refs
  }

  it('a read needs responses from a majority to a round that began after the read arrived', () => {
    const node = settledLeader([1, 2, 3, 4, 5])
    const ref = read(node)
    node.receive(heartbeatAnswer(2, 1, 1))
    expect(node.reads).toEqual([])
    node.receive(heartbeatAnswer(2, 1, 1))
    expect(node.reads).toEqual([])
    node.receive(heartbeatAnswer(3, 1, 1))
    expect(node.reads).toEqual([{ ref, index: 1 }])
  })

  it('an append response confirms a read, as a heartbeat response does', () => {
    const node = settledLeader()
    const ref = read(node)
    node.propose('x')
    expect(node.last('appendEntries').round).toBe(1)
    node.receive(ackFrom(2, 1, 2, 1))
    expect(node.reads).toEqual([{ ref, index: 1 }])
  })

  it('responses to an earlier or unknown round do not confirm a read', () => {
    const node = settledLeader()
    read(node)
    node.receive(heartbeatAnswer(2, 1, 1))
    node.reads = []
    const ref = read(node)
    node.receive(heartbeatAnswer(3, 1, 1))
    node.receive(heartbeatAnswer(3, 1, 0))
    node.receive(heartbeatAnswer(3, 1, 99))
    expect(node.reads).toEqual([])
    node.receive(heartbeatAnswer(3, 1, 2))
    expect(node.reads).toEqual([{ ref, index: 1 }])
  })

  it('a read waits until an entry of the leader’s term is committed', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1] }).lead()
    const ref = read(node)
    expect(node.sentTypes()).toEqual([])
    node.receive(ackFrom(2, 2, 3))
    node.receive(heartbeatAnswer(2, 2, 1))
    expect(node.reads).toEqual([{ ref, index: 3 }])
  })

  it('reads that arrive during a round share the next round and its index', () => {
    const node = settledLeader()
    const first = read(node)
    node.propose('x')
    node.receive(ackFrom(2, 1, 2))
    const later = [read(node), read(node)]
    node.receive(heartbeatAnswer(3, 1, 1))
    expect(node.reads).toEqual([{ ref: first, index: 1 }])
    node.receive(heartbeatAnswer(3, 1, 2))
    expect(node.reads.slice(1)).toEqual(later.map((ref) => ({ ref, index: 2 })))
  })

  it('pending reads are refused when the leader steps down', () => {
    const node = settledLeader()
    const ref = read(node)
    node.receive(heartbeatFrom(3, 2))
    expect(node.reads).toMatchObject([{ ref, refused: 'NOT_LEADER' }])
  })

  it('learners and non-members do not confirm a read', () => {
    const node = settledLeader([1, 2, 3], [4])
    read(node)
    for (const id of [4, 9]) node.receive(heartbeatAnswer(id, 1, 1))
    expect(node.reads).toEqual([])
  })

  it('reads beyond maxPendingReads are refused as OVERLOADED', () => {
    const node = new IsolatedCore({ ...plain, maxPendingReads: 2 }).lead()
    for (let i = 0; i < 3; i++) read(node)
    expect(node.reads).toMatchObject([{ refused: 'OVERLOADED' }])
  })

  it('a pending read completes when the configuration shrinks so that its responses form a quorum', () => {
    const node = settledLeader([1, 2, 3, 4])
    const ref = read(node)
    node.receive(heartbeatAnswer(2, 1, 1))
    expect(node.reads).toEqual([])
    configure(node, configurationOf([1, 2, 3]))
    expect(node.reads).toEqual([{ ref, index: 1 }])
  })

  it("a follower accepts only the leader's response to its pending ReadIndex request", () => {
    const node = new IsolatedCore(plain)
    node.receive(heartbeatFrom(2, 2))
    const ref = read(node)
    const { request } = node.last('readIndexRequest')
    const answer = (from: number, term: number, number: number, index: number) =>
      ({
        type: 'readIndexResponse',
        from: asMemberId(from),
        to: asMemberId(1),
        term: asTerm(term),
        request: number,
        index: asIndex(index),
      }) as const
    node.receive(answer(3, 2, request, 7))
    node.receive(answer(2, 1, request, 7))
    node.receive(answer(2, 2, request - 1, 7))
    expect(node.reads).toEqual([])
    node.receive(answer(2, 2, request, 8))
    node.receive(answer(2, 2, request, 9))
    expect(node.reads).toEqual([{ ref, index: 8 }])
  })

  it('a follower uses different ReadIndex request numbers after a restart', () => {
    const cluster = new TestCluster(3)
    cluster.elect(1)
    const ask = (): number => {
      cluster.step(3, { type: 'read', ref: ++refs })
      const message = cluster.queue.find(({ type }) => type === 'readIndexRequest')
      cluster.queue = []
      return message?.type === 'readIndexRequest' ? message.request : -1
    }
    const before = ask()
    cluster.crash(3)
    cluster.restart(3)
    cluster.advance(60)
    cluster.settle()
    expect(ask()).not.toBe(before)
  })

  it('a follower without a leader refuses reads immediately', () => {
    const node = new IsolatedCore(plain)
    const ref = read(node)
    expect(node.reads).toEqual([{ ref, refused: 'NO_LEADER', leaderId: null }])
  })
})
