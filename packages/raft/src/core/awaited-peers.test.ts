import { describe, expect, it } from 'vitest'
import { asMemberId, asTerm, EntryType } from '../base/types.js'
import { ackFrom, IsolatedCore, refusalFrom } from '../testing/core/isolated-core.test-support.js'
import { configurationOf } from '../testing/core/test-cluster.test-support.js'

const HEARTBEAT_MS = 50
const NOTIFY_MS = 5

/** Returns the leader of term 1. `quickest` acknowledged its first entry before the other members. */
function leading(members: readonly number[], quickest: readonly number[], spareDelayMs = 0, limits = {}): IsolatedCore {
  const times = { heartbeatIntervalMs: HEARTBEAT_MS, commitNotifyMs: NOTIFY_MS, spareDelayMs }
  const node = new IsolatedCore({ configuration: configurationOf(members), ...times, ...limits })
  node.lead()
  for (const id of quickest) node.receive(ackFrom(id, 1, 1))
  expect(node.core.commitIndex).toBe(1)
  for (const id of members) if (id !== 1 && !quickest.includes(id)) node.receive(ackFrom(id, 1, 1))
  node.outbox()
  return node
}

/** Returns the number of entries sent to each peer since the last call. */
const fed = (node: IsolatedCore): Readonly<Record<number, number>> =>
  Object.fromEntries(node.outbox().flatMap((message) => (message.type === 'appendEntries' ? [[message.to, message.entries.length]] : [])))

/** Proposes one entry, which peers acknowledge in `order`. Returns the peers that were sent it immediately. */
function commitBy(node: IsolatedCore, order: readonly number[]): Readonly<Record<number, number>> {
  node.propose('x')
  const atOnce = fed(node)
  for (const id of order) node.receive(ackFrom(id, 1, node.core.lastIndex))
  return atOnce
}

/** Member 2 misses one acknowledgement, and member 3 completes the quorum instead. */
function missOneAck(node: IsolatedCore): void {
  node.propose('x')
  node.tick(NOTIFY_MS)
  node.receive(ackFrom(3, 1, 2))
  node.outbox()
}

describe('a leader sends entries immediately only to the peers that it needs for a quorum', () => {
  it('a follower that forwarded a write gets entries immediately, until it learns of the commit', () => {
    const node = leading([1, 2, 3], [2])
    node.step({ type: 'propose', proposals: [{ ref: 99, type: EntryType.command, payload: Uint8Array.of(1), origin: asMemberId(3) }] })
    expect(fed(node)).toEqual({ 2: 1, 3: 1 })
    for (const id of [2, 3]) node.receive(ackFrom(id, 1, 2))
    expect(node.outbox()).toMatchObject([{ type: 'heartbeat', to: 3, commit: 2 }])
    expect(commitBy(node, [2])).toEqual({ 2: 1 })
  })

  it('peers that the quorum does not need get one delayed batch, with the commit index', () => {
    const node = leading([1, 2, 3], [2])
    for (let at = 0; at < 3; at++) {
      expect(commitBy(node, [2])).toEqual({ 2: 1 })
      node.nowMs += 1
    }
    node.tick(NOTIFY_MS - 3)
    const [append] = node.outbox().filter(({ to }) => to === 3)
    expect(append).toMatchObject({ type: 'appendEntries', prevLogIndex: 1, leaderCommit: 4, entries: [{}, {}, {}] })
  })

  it('only two peers get entries immediately in a cluster of five', () => {
    const node = leading([1, 2, 3, 4, 5], [3, 5])
    node.propose('x')
    expect(fed(node)).toEqual({ 3: 1, 5: 1 })
    node.tick(NOTIFY_MS)
    expect(fed(node)).toEqual({ 2: 1, 4: 1 })
  })

  it('the leader stops preferring a peer that does not respond, and prefers another', () => {
    const node = leading([1, 2, 3], [2])
    node.propose('x')
    expect(fed(node)).toEqual({ 2: 1 })
    node.tick(NOTIFY_MS)
    expect(fed(node)).toEqual({ 3: 1 })
    node.receive(ackFrom(3, 1, 2))
    expect(node.core.commitIndex).toBe(2)
    expect(commitBy(node, [3])).toEqual({ 2: 1, 3: 1 })
    expect(commitBy(node, [3])).toEqual({ 3: 1 })
  })

  it('after a peer responds late, the leader sends entries to it and to its substitute, and then keeps the faster one', () => {
    const node = leading([1, 2, 3], [2])
    missOneAck(node)
    expect(commitBy(node, [2, 3])).toEqual({ 2: 1, 3: 1 })
    node.nowMs += HEARTBEAT_MS
    expect(commitBy(node, [2])).toEqual({ 2: 1 })
  })

  it('a peer that returns from an outage gets entries immediately, and keeps getting them if it is faster', () => {
    const node = leading([1, 2, 3], [2])
    commitBy(node, [2])
    node.tick(NOTIFY_MS)
    node.receive(refusalFrom(3, 1, 1, { from: 1, last: 0 }))
    node.receive(refusalFrom(3, 1, 2, { from: 2, last: 1 }))
    node.receive(ackFrom(3, 1, 2))
    node.outbox()
    expect(commitBy(node, [3, 2])).toEqual({ 2: 1, 3: 1 })
    expect(commitBy(node, [3])).toEqual({ 3: 1 })
  })

  it('every peer gets entries immediately after a membership change', () => {
    const node = leading([1, 2, 3], [2])
    node.step({ type: 'change', ref: 1, changes: [{ type: 'remove', id: asMemberId(2) }], force: false })
    expect(fed(node)).toEqual({ 2: 1, 3: 1 })
  })

  it("only one peer gets entries immediately if the leader's disk is just slightly slower than both peers", () => {
    const node = leading([1, 2, 3], [2])
    missOneAck(node)
    node.diskHeld = true
    expect(commitBy(node, [2, 3])).toEqual({ 2: 1, 3: 1 })
    expect(node.core.commitIndex).toBe(3)
    node.nowMs += 1
    node.flush()
    expect(commitBy(node, [2])).toEqual({ 2: 1 })
    expect(node.core.commitIndex, "the leader's disk is now needed for the quorum").toBe(3)
    node.flush()
    expect(node.core.commitIndex).toBe(4)
  })

  it("every peer gets entries immediately if the leader's disk stalls", () => {
    const node = leading([1, 2, 3], [2])
    node.diskHeld = true
    node.propose('x')
    node.receive(ackFrom(2, 1, 2))
    node.tick(NOTIFY_MS)
    node.receive(ackFrom(3, 1, 2))
    expect(node.core.commitIndex).toBe(2)
    node.outbox()
    node.propose('y')
    expect(fed(node)).toEqual({ 2: 1, 3: 1 })
  })

  it('the leader switches to a peer that is consistently faster, but not to a peer that is faster by chance', () => {
    const node = leading([1, 2, 3], [2])
    /** Both peers get one entry together and acknowledge it in `order`. Returns whether member 3 gets the next entry immediately. */
    const race = (order: readonly number[]): boolean => {
      commitBy(node, [2])
      node.nowMs += NOTIFY_MS - 1
      node.propose('x')
      node.tick(1)
      expect(fed(node)[3]).toBeGreaterThan(0)
      for (const id of order) node.receive(ackFrom(id, 1, node.core.lastIndex))
      return commitBy(node, [2])[3] !== undefined
    }
    const orders = [[3, 2], [3, 2], [2, 3], ...Array.from({ length: 8 }, () => [3, 2])]
    expect(orders.map(race)).toEqual(orders.map((_, at) => at === orders.length - 1))
  })

  it('a follower that serves reads gets entries immediately', () => {
    const node = leading([1, 2, 3], [2])
    node.propose('x')
    expect(fed(node)).toEqual({ 2: 1 })
    node.receive({ type: 'readIndexRequest', from: asMemberId(3), to: asMemberId(1), term: asTerm(1), request: 1 })
    expect(fed(node)).toEqual({ 3: 1 })
    expect(commitBy(node, [2])).toEqual({ 2: 1, 3: 1 })
    node.nowMs += HEARTBEAT_MS
    expect(commitBy(node, [2])).toEqual({ 2: 1 })
  })

  it('the target of a leadership transfer gets entries immediately', () => {
    const node = leading([1, 2, 3], [2])
    node.propose('x')
    node.outbox()
    node.step({ type: 'transfer', ref: 1, target: asMemberId(3) })
    expect(fed(node)).toEqual({ 3: 1 })
  })
})

describe('a spare peer, which the quorum does not need', () => {
  const SPARE_MS = 20

  /** Writes one entry per millisecond, which member 2 acknowledges. Returns the time and size of each batch sent to member 3. */
  const fedWhileWriting = (node: IsolatedCore, forMs: number): readonly (readonly [number, number | undefined])[] =>
    Array.from({ length: forMs }, (_, at) => {
      node.propose('x')
      const before = fed(node)[3]
      node.receive(ackFrom(2, 1, node.core.lastIndex))
      node.tick(1)
      const entries = before ?? fed(node)[3]
      if (entries !== undefined) node.receive(ackFrom(3, 1, node.core.lastIndex))
      return [at + 1, entries] as const
    }).filter(([, entries]) => entries !== undefined)

  it('a peer outside the commit quorum gets one batch every spareDelayMs', () => {
    const node = leading([1, 2, 3], [2], SPARE_MS)
    expect(fedWhileWriting(node, 61)).toEqual([
      [SPARE_MS, SPARE_MS],
      [2 * SPARE_MS, SPARE_MS],
      [3 * SPARE_MS, SPARE_MS],
    ])
  })

  it('a peer outside the commit quorum waits less for its first batch after an idle period', () => {
    const node = leading([1, 2, 3], [2], SPARE_MS)
    node.tick(SPARE_MS)
    node.outbox()
    expect(fedWhileWriting(node, NOTIFY_MS)).toEqual([[NOTIFY_MS, NOTIFY_MS]])
  })

  it('a peer outside the commit quorum gets an entry early if that entry does not commit promptly', () => {
    const node = leading([1, 2, 3], [2], SPARE_MS)
    node.propose('x')
    expect(fed(node)).toEqual({ 2: 1 })
    node.tick(NOTIFY_MS)
    expect(fed(node)).toEqual({ 3: 1 })
  })

  it('a peer outside the commit quorum gets entries immediately if it serves reads', () => {
    const node = leading([1, 2, 3], [2], SPARE_MS)
    node.receive({ type: 'readIndexRequest', from: asMemberId(3), to: asMemberId(1), term: asTerm(1), request: 1 })
    node.outbox()
    expect(commitBy(node, [2])).toEqual({ 2: 1, 3: 1 })
  })
})

it.each([{ maxInflightMessages: 1 }, { appendIntervalMs: 1 }])('a delayed peer keeps up even if %j splits its batches', (limits) => {
  const node = leading([1, 2, 3], [2], 20, { maxEntriesPerMessage: 1, ...limits })
  let received = 1
  for (let ms = 0; ms < 300; ms++) {
    if (ms % 3 === 0) node.propose('x')
    node.tick(1)
    for (const message of node.outbox()) {
      if (message.type !== 'appendEntries') continue
      const index = message.prevLogIndex + message.entries.length
      node.receive(ackFrom(message.to, 1, index))
      if (message.to === 3) received = index
    }
  }
  expect(node.core.commitIndex).toBe(101)
  expect(received).toBeGreaterThan(90)
})
