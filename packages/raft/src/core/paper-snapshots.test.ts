/** The rules for snapshots and log compaction, one test each, grouped by section of the Raft paper or the thesis. */
import { describe, expect, it } from 'vitest'
import { encodeConfiguration } from '../base/configuration-codec.js'
import { asIndex, asMemberId, EntryType } from '../base/types.js'
import {
  ackFrom,
  appendFrom,
  chunkFrom,
  command,
  heartbeatAnswer,
  heartbeatFrom,
  installResponse,
  IsolatedCore,
  refusalFrom,
  snapshotOf,
  voteRequest,
} from '../testing/core/isolated-core.test-support.js'
import { configurationOf } from '../testing/core/test-cluster.test-support.js'

const plain = { preVote: false, checkQuorum: false } as const

/** Returns the leader of term 2, with a snapshot of entries 1 to 4 and a log that ends with its no-op at 6. */
const compactedLeader = (snapshotWindowBytes = 4): IsolatedCore => {
  const node = new IsolatedCore({ ...plain, log: [1, 1, 1, 1, 1], snapshotChunkBytes: 4, snapshotWindowBytes }).lead()
  node.opensSnapshots = true
  node.receive(ackFrom(3, 2, 6))
  node.step({ type: 'applied', index: asIndex(6) })
  node.disk.writeSnapshot(snapshotOf(4, 1))
  node.step({ type: 'snapshotTaken', meta: snapshotOf(4, 1), firstIndexToKeep: asIndex(5) })
  node.outbox()
  return node
}

/** Completes the latest pending chunk read. */
const readChunk = (node: IsolatedCore): void => {
  const read = node.snapshotReads.pop()
  if (read === undefined) throw new Error('no chunk was requested')
  const data = new Uint8Array(Math.min(read.maxBytes, read.meta.sizeBytes - read.offset))
  node.step({
    type: 'snapshotRead',
    peer: read.peer,
    meta: read.meta,
    offset: read.offset,
    data,
    done: read.offset + data.length >= read.meta.sizeBytes,
  })
}

describe('section 7: the receiver of InstallSnapshot (figure 13)', () => {
  it('step 1: a member rejects a chunk from an earlier term, and becomes a follower for a chunk from a later term', () => {
    const node = new IsolatedCore({ ...plain, term: 5 })
    node.receive(chunkFrom(2, 4, snapshotOf(3, 3)))
    expect([node.last('heartbeatResponse').term, node.chunks]).toEqual([5, []])
    node.lead()
    node.receive(chunkFrom(2, 9, snapshotOf(3, 3)))
    expect([node.core.role, node.core.leaderId, node.core.term]).toEqual(['follower', 2, 9])
  })

  it('steps 2 to 4: a follower stores each chunk and responds with the next offset', () => {
    const node = new IsolatedCore(plain)
    const meta = snapshotOf(3, 1)
    node.receive(chunkFrom(2, 1, meta, 0, 4))
    expect(node.chunks).toMatchObject([{ offset: 0, done: false }])
    node.step({ type: 'chunkStored', meta, nextOffset: 4 })
    expect(node.last('installSnapshotResponse')).toMatchObject({ snapshotIndex: 3, nextOffset: 4, installed: false })
  })

  it("step 6: a follower whose log has the snapshot's last entry installs nothing, and keeps what follows the snapshot", () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1, 1, 1] })
    node.receive(heartbeatFrom(2, 1))
    node.step({ type: 'snapshotReceived', meta: snapshotOf(3, 1) })
    expect([node.terms(), node.core.commitIndex, node.restored]).toEqual([[1, 1, 1, 1, 1], 3, []])
    expect(node.last('installSnapshotResponse')).toMatchObject({ snapshotIndex: 3, installed: true })
  })

  it("step 7: a follower that lacks the snapshot's last entry discards the whole log, including later entries", () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 2, 2, 2] })
    node.receive(heartbeatFrom(2, 3))
    node.step({ type: 'snapshotReceived', meta: snapshotOf(4, 3) })
    expect([node.core.firstIndex, node.core.lastIndex, node.core.lastTerm, node.core.commitIndex]).toEqual([5, 4, 3, 4])
    expect(node.disk.log.entries).toEqual([])
  })

  it('step 8: a follower restores its state and configuration from the snapshot', () => {
    const node = new IsolatedCore(plain)
    node.receive(heartbeatFrom(2, 1))
    const meta = snapshotOf(4, 1, configurationOf([1, 2, 3, 4, 5]))
    node.step({ type: 'snapshotReceived', meta })
    expect(node.restored).toEqual([meta])
    expect(node.core.configuration.voters).toEqual([1, 2, 3, 4, 5])
    node.crash()
    expect(node.core.configuration.voters).toEqual([1, 2, 3, 4, 5])
  })

  it('a follower acknowledges a snapshot of entries that it has committed, without installing it', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1, 1] })
    node.receive(heartbeatFrom(2, 1, 4))
    for (const index of [2, 4]) {
      node.receive(chunkFrom(2, 1, snapshotOf(index, 1)))
      expect(node.last('installSnapshotResponse')).toMatchObject({ snapshotIndex: index, installed: true })
    }
    expect([node.chunks, node.core.commitIndex, node.terms()]).toEqual([[], 4, [1, 1, 1, 1]])
  })

  it('a follower does not install a snapshot that its log has overtaken during the transfer', () => {
    const node = new IsolatedCore(plain)
    const meta = snapshotOf(2, 1)
    node.receive(chunkFrom(2, 1, meta))
    node.receive(appendFrom(2, 1, { terms: [1, 1, 1], commit: 3 }))
    node.step({ type: 'snapshotReceived', meta })
    expect([node.restored, node.terms(), node.core.commitIndex]).toEqual([[], [1, 1, 1], 3])
  })

  it('a follower acknowledges a snapshot only when it is durable', () => {
    const node = new IsolatedCore({ ...plain, term: 1 })
    node.receive(heartbeatFrom(2, 1))
    node.outbox()
    node.diskHeld = true
    node.step({ type: 'snapshotReceived', meta: snapshotOf(4, 1) })
    expect(node.sent).toEqual([])
    node.flush()
    expect(node.outbox()).toMatchObject([{ type: 'installSnapshotResponse', installed: true }])
  })

  it('a follower keeps the newest of several snapshots that arrive in quick succession', () => {
    const node = new IsolatedCore({ ...plain, term: 1 })
    node.receive(heartbeatFrom(2, 1))
    node.diskHeld = true
    node.step({ type: 'snapshotReceived', meta: snapshotOf(4, 1) })
    node.step({ type: 'snapshotReceived', meta: snapshotOf(8, 1) })
    node.step({ type: 'snapshotReceived', meta: snapshotOf(4, 1) })
    node.flush()
    expect([node.core.commitIndex, node.core.firstIndex, node.disk.snapshot?.index]).toEqual([8, 9, 8])
  })

  it('a follower discards an uncommitted configuration when a snapshot replaces its log', () => {
    const node = new IsolatedCore({ ...plain, log: [1] })
    const uncommitted = {
      ...command(2, 2),
      type: EntryType.configuration,
      payload: encodeConfiguration(configurationOf([1, 2, 3, 4, 5, 6, 7])),
    }
    node.receive(appendFrom(2, 2, { prev: [1, 1], entries: [uncommitted] }))
    expect(node.core.configuration.voters).toHaveLength(7)
    node.receive(heartbeatFrom(3, 3))
    node.step({ type: 'snapshotReceived', meta: snapshotOf(9, 3, configurationOf([1, 2, 3])) })
    expect(node.core.configuration.voters).toEqual([1, 2, 3])
    expect(node.core.configurationAt(asIndex(9)).voters).toEqual([1, 2, 3])
    node.crash()
    expect(node.core.configuration.voters).toEqual([1, 2, 3])
  })

  it('a candidate becomes a follower when a snapshot replaces its log', () => {
    const node = new IsolatedCore(plain)
    node.tick(1000)
    expect(node.core.role).toBe('candidate')
    node.step({ type: 'snapshotReceived', meta: snapshotOf(4, 1) })
    expect(node.core.role).toBe('follower')
  })
})

describe('7 the leader', () => {
  it('a leader sends its snapshot chunk by chunk, and then its log, to a peer that needs compacted entries', () => {
    const node = compactedLeader()
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    expect(node.core.peers()[0]).toMatchObject({ id: 2, state: 'snapshot' })
    for (const next of [4, 8]) {
      readChunk(node)
      node.receive(installResponse(2, 2, 4, next))
    }
    readChunk(node)
    expect(node.outbox()).toMatchObject([
      { type: 'installSnapshot', offset: 0, done: false },
      { type: 'installSnapshot', offset: 4, done: false },
      { type: 'installSnapshot', offset: 8, done: true },
    ])
    node.receive(installResponse(2, 2, 4, 'installed'))
    expect(node.core.peers()[0]).toMatchObject({ state: 'replicate', matchIndex: 4, nextIndex: 7 })
    expect(node.last('appendEntries')).toMatchObject({ to: 2, prevLogIndex: 4, entries: [{ index: 5 }, { index: 6 }] })
  })

  it('a leader continues a snapshot at the offset that the receiver requests, including 0', () => {
    const node = compactedLeader()
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    readChunk(node)
    node.receive(installResponse(2, 2, 4, 8))
    expect(node.snapshotReads).toMatchObject([{ offset: 8 }])
    node.receive(installResponse(2, 2, 4, 0))
    expect(node.snapshotReads.at(-1)).toMatchObject({ offset: 0 })
  })

  it('a leader sends no extra chunk for a duplicate response', () => {
    const node = compactedLeader()
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    readChunk(node)
    node.receive(installResponse(2, 2, 4, 4))
    node.receive(installResponse(2, 2, 4, 4))
    expect(node.snapshotReads).toHaveLength(1)
  })

  it('a leader keeps as many chunks in flight as its window allows', () => {
    const node = compactedLeader(8)
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    expect(node.snapshotReads.map(({ offset, maxBytes }) => [offset, maxBytes])).toEqual([
      [0, 4],
      [4, 4],
    ])
    node.receive(installResponse(2, 2, 4, 4))
    expect(node.snapshotReads.at(-1)).toMatchObject({ offset: 8, maxBytes: 2 })
    // A chunk that the peer has acknowledged is not sent, even if its read completes later.
    node.snapshotReads.splice(1)
    readChunk(node)
    expect(node.sentTypes()).not.toContain('installSnapshot')
  })

  it('a leader resends once from the first lost chunk when a transfer stalls', () => {
    const node = compactedLeader(12)
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    node.receive(installResponse(2, 2, 4, 4))
    node.snapshotReads = []
    node.receive(installResponse(2, 2, 4, 4))
    node.receive(heartbeatAnswer(2, 2))
    expect(node.snapshotReads).toEqual([])
    node.nowMs += 50
    node.receive(heartbeatAnswer(2, 2))
    expect(node.snapshotReads).toMatchObject([{ offset: 4 }, { offset: 8 }])
    node.nowMs += 50
    node.receive(heartbeatAnswer(2, 2))
    expect(node.snapshotReads).toHaveLength(2)
  })

  it.each([
    ['a hiccup', 80, 2500],
    ['chunks that take longer than the timeout', 2200, 0],
  ])('on a slow link, a leader resends at most three windows of chunks after %s', (_what, chunkMs, pauseMs) => {
    const node = compactedLeader(64)
    const chunks = 200
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    node.snapshotReads = []
    node.step({ type: 'snapshotOpened', peer: asMemberId(2), meta: { ...snapshotOf(6, 2), sizeBytes: 4 * chunks, form: 'state' } })
    let [stored, carried] = [0, 0]
    for (; stored < 4 * chunks && carried < 10 * chunks; carried++) {
      for (let ms = chunkMs + (carried === 20 ? pauseMs : 0); ms > 0; ms -= 40) {
        node.nowMs += 40
        node.receive(heartbeatAnswer(2, 2))
      }
      if (node.snapshotReads.shift()?.offset === stored) stored += 4
      node.receive(installResponse(2, 2, 6, stored))
    }
    expect(carried).toBeLessThanOrEqual(chunks + 3 * 16)
  })

  it('a leader resends at most one window per heartbeat, however often the receiver restarts at offset 0', () => {
    const node = compactedLeader(8)
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    node.receive(installResponse(2, 2, 4, 8))
    node.snapshotReads = []
    for (let time = 0; time < 5; time++) {
      node.receive(installResponse(2, 2, 4, 0))
      node.receive(installResponse(2, 2, 4, 8))
    }
    expect(node.snapshotReads.filter(({ offset }) => offset === 0)).toHaveLength(1)
  })

  it('a leader switches to sending a copy of the state when one is opened in place of the snapshot', () => {
    const node = compactedLeader(8)
    const state = { ...snapshotOf(6, 2), sizeBytes: 20, checksum: 77, form: 'state' as const }
    node.step({ type: 'snapshotOpened', peer: asMemberId(2), meta: state })
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    node.snapshotReads = []
    node.step({ type: 'snapshotOpened', peer: asMemberId(2), meta: { ...state, index: asIndex(3) } })
    expect(node.snapshotReads).toEqual([])
    node.step({ type: 'snapshotOpened', peer: asMemberId(2), meta: state })
    expect(node.snapshotReads).toMatchObject([
      { offset: 0, meta: state },
      { offset: 4, meta: state },
    ])
    // The leader keeps only the entries that follow the opened state, not all those that follow the earlier snapshot.
    node.step({ type: 'snapshotTaken', meta: snapshotOf(6, 2), firstIndexToKeep: asIndex(7) })
    expect(node.core.firstIndex).toBe(7)
    node.receive(installResponse(2, 2, 6, 'installed'))
    expect(node.core.peers()[0]).toMatchObject({ state: 'replicate', matchIndex: 6 })
  })

  it('a leader ignores responses for another snapshot or an earlier term', () => {
    const node = compactedLeader()
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    readChunk(node)
    node.receive(installResponse(2, 2, 3, 4))
    node.receive(installResponse(2, 1, 4, 4))
    expect(node.snapshotReads).toEqual([])
    node.receive(installResponse(2, 2, 99, 'installed'))
    expect(node.core.peers()[0]).toMatchObject({ state: 'snapshot', matchIndex: 0 })
  })

  it('a leader probes with an empty chunk after a timeout, and resends if the response shows a loss', () => {
    const node = compactedLeader()
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    readChunk(node)
    node.outbox()
    node.nowMs += 999
    node.receive(heartbeatAnswer(2, 2))
    expect(node.sent).toEqual([])
    node.nowMs += 1
    node.receive(heartbeatAnswer(2, 2))
    expect(node.outbox()).toMatchObject([{ type: 'installSnapshot', offset: 4, data: new Uint8Array(0) }])
    expect(node.snapshotReads).toEqual([])
    node.receive(installResponse(2, 2, 4, 0))
    node.nowMs += 50
    node.receive(heartbeatAnswer(2, 2))
    expect(node.snapshotReads).toMatchObject([{ offset: 0 }])
  })

  it('a leader waits before it retries an unreadable snapshot, unless there is a newer snapshot', () => {
    const node = compactedLeader()
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    node.snapshotReads = []
    node.step({ type: 'snapshotReadFailed', peer: asMemberId(2) })
    expect(node.snapshotReads).toEqual([])
    node.nowMs += 1000
    node.receive(heartbeatAnswer(2, 2))
    expect(node.snapshotReads).toMatchObject([{ offset: 0 }])
    node.snapshotReads = []
    const newer = snapshotOf(6, 2, configurationOf([1, 2, 3]), 7)
    node.step({ type: 'snapshotTaken', meta: newer, firstIndexToKeep: asIndex(7) })
    node.step({ type: 'snapshotReadFailed', peer: asMemberId(2) })
    expect(node.snapshotReads).toMatchObject([{ meta: { index: 6 } }])
  })

  it('a former leader ignores a failed snapshot read, even if it has a newer snapshot', () => {
    const node = compactedLeader()
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    node.step({ type: 'snapshotTaken', meta: snapshotOf(6, 2), firstIndexToKeep: asIndex(7) })
    node.receive(heartbeatFrom(3, 3))
    node.snapshotReads = []
    node.step({ type: 'snapshotReadFailed', peer: asMemberId(2) })
    expect([node.core.role, node.snapshotReads]).toEqual(['follower', []])
  })

  it('a leader keeps the entries after a snapshot that a live peer is receiving', () => {
    const node = compactedLeader()
    node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    node.step({ type: 'snapshotTaken', meta: snapshotOf(6, 2), firstIndexToKeep: asIndex(7) })
    expect(node.core.firstIndex).toBe(5)
    const dead = compactedLeader()
    dead.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
    dead.nowMs += 5000
    dead.step({ type: 'snapshotTaken', meta: snapshotOf(6, 2), firstIndexToKeep: asIndex(7) })
    expect(dead.core.firstIndex).toBe(7)
  })

  it('a leader keeps the entries after a sent snapshot for a limited time, while the peer catches up', () => {
    const sent = (awayMs = 0): IsolatedCore => {
      const node = compactedLeader()
      node.receive(refusalFrom(2, 2, 5, { from: 3, last: 2 }))
      node.nowMs += awayMs
      node.receive(heartbeatAnswer(2, 2))
      // The leader takes a newer snapshot during the transfer.
      node.step({ type: 'snapshotTaken', meta: snapshotOf(6, 2), firstIndexToKeep: asIndex(7) })
      node.receive(installResponse(2, 2, 4, 'installed'))
      return node
    }
    const node = sent()
    expect(node.core.peers()[0]).toMatchObject({ state: 'replicate', matchIndex: 4 })
    expect([node.core.firstIndex, node.last('appendEntries').entries.length]).toEqual([5, 2])
    node.receive(ackFrom(2, 2, 6))
    node.step({ type: 'tick' })
    expect(node.core.firstIndex).toBe(7)

    // The leader keeps the entries equally long, whether or not the peer was unreachable for part of the transfer.
    for (const slow of [sent(), sent(60_000)]) {
      for (let past = 0; past < 2500; past += 500) {
        expect(slow.core.firstIndex).toBe(5)
        slow.nowMs += 500
        slow.receive(heartbeatAnswer(2, 2))
        slow.step({ type: 'tick' })
      }
      expect(slow.core.firstIndex).toBe(7)
    }
  })

  it("a leader resolves a conflict just after its snapshot with an append, because it knows the snapshot's last term", () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1, 1, 1, 2, 2] }).lead()
    node.receive(ackFrom(3, 3, 8))
    node.step({ type: 'applied', index: asIndex(8) })
    node.step({ type: 'snapshotTaken', meta: snapshotOf(5, 1), firstIndexToKeep: asIndex(6) })
    node.outbox()
    // The peer's entries 6 and 7 are of term 1. On the leader, term 1 ends at index 5, inside the snapshot.
    node.receive(refusalFrom(2, 3, 7, { term: 1, from: 1, last: 7 }))
    expect(node.core.peers()[0]).toMatchObject({ state: 'probe', nextIndex: 6 })
    expect(node.last('appendEntries')).toMatchObject({ to: 2, prevLogIndex: 5, prevLogTerm: 1 })
  })

  it('a leader reads entries from storage that are in its log but no longer in memory', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1], logCacheBytes: 0 })
    node.step({ type: 'applied', index: asIndex(3) })
    node.lead()
    node.receive(refusalFrom(2, 2, 3, { from: 1, last: 0 }))
    expect(node.sentTypes()).toEqual([])
    node.step({ type: 'loaded', peer: asMemberId(2), from: asIndex(1), entries: node.disk.log.entries.slice(0, 2) })
    expect(node.last('appendEntries')).toMatchObject({ prevLogIndex: 0, entries: [{ index: 1 }, { index: 2 }] })
    // A duplicate result matches no pending load.
    node.outbox()
    node.step({ type: 'loaded', peer: asMemberId(2), from: asIndex(1), entries: node.disk.log.entries.slice(0, 2) })
    expect(node.sent).toEqual([])
  })
})

describe('7 local snapshots', () => {
  it('local snapshots compact the log, except for trailing entries and entries that are not yet durable', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1, 1] })
    node.receive(heartbeatFrom(2, 1, 4))
    node.step({ type: 'snapshotTaken', meta: snapshotOf(4, 1), firstIndexToKeep: asIndex(3) })
    expect([node.core.firstIndex, node.terms()]).toEqual([3, [1, 1]])
    node.diskHeld = true
    node.receive(appendFrom(2, 1, { prev: [4, 1], terms: [1, 1], commit: 6 }))
    node.step({ type: 'snapshotTaken', meta: snapshotOf(6, 1), firstIndexToKeep: asIndex(7) })
    expect(node.core.firstIndex).toBe(5)
  })

  it('a local snapshot is ignored if it is older than the current snapshot', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1, 1] })
    node.receive(heartbeatFrom(2, 1, 4))
    node.step({ type: 'snapshotTaken', meta: snapshotOf(4, 1), firstIndexToKeep: asIndex(4) })
    node.step({ type: 'snapshotTaken', meta: snapshotOf(2, 1), firstIndexToKeep: asIndex(3) })
    expect([node.core.firstIndex, node.core.snapshotMeta?.index]).toEqual([4, 4])
  })

  it('a follower accepts an append that starts inside its snapshot', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1, 1] })
    node.receive(heartbeatFrom(2, 1, 4))
    node.step({ type: 'snapshotTaken', meta: snapshotOf(4, 1), firstIndexToKeep: asIndex(5) })
    node.receive(appendFrom(2, 1, { prev: [1, 1], terms: [1, 1, 1, 1], commit: 5 }))
    expect(node.last('appendEntriesResponse')).toMatchObject({ matchIndex: 5, rejected: null })
    expect([node.core.firstIndex, node.terms(), node.core.commitIndex]).toEqual([5, [1], 5])
  })

  it('a restart begins at the snapshot, with its term and configuration', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 2] })
    node.receive(heartbeatFrom(2, 2, 3))
    node.disk.writeSnapshot(snapshotOf(3, 2))
    node.step({ type: 'snapshotTaken', meta: snapshotOf(3, 2), firstIndexToKeep: asIndex(4) })
    node.crash()
    expect([node.core.firstIndex, node.core.lastIndex, node.core.lastTerm, node.core.commitIndex, node.core.appliedIndex]).toEqual([
      4, 3, 2, 3, 3,
    ])
    node.receive(voteRequest(3, 5, { last: [2, 2] }))
    expect(node.last('requestVoteResponse').granted).toBe(false)
  })

  it('a restarted member takes its term from its snapshot if that term was not yet durable', () => {
    const node = new IsolatedCore({ ...plain, log: [1] })
    // The entry is committed by other disks, applied and snapshotted while the local log write is still pending.
    node.diskHeld = true
    node.receive(appendFrom(2, 4, { prev: [1, 1], terms: [4], commit: 2 }))
    node.step({ type: 'applied', index: asIndex(2) })
    node.disk.writeSnapshot(snapshotOf(2, 4))
    node.crash()
    expect([node.core.term, node.core.votedFor, node.core.lastIndex]).toEqual([4, null, 2])
    // The member has sent no vote in that term, so it may still vote.
    node.diskHeld = false
    node.receive(voteRequest(3, 4, { last: [2, 4] }))
    expect(node.last('requestVoteResponse').granted).toBe(true)
  })

  it('a member refuses to start if there is a gap between its snapshot and its log', () => {
    const node = new IsolatedCore({ ...plain, log: [1, 1, 1, 1] })
    node.disk.log.compactBelow(4)
    node.disk.snapshot = snapshotOf(1, 1)
    expect(() => node.crash()).toThrow(expect.objectContaining({ code: 'INVARIANT' }))
  })
})
