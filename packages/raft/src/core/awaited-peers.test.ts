import { describe, expect, it } from 'vitest'
import { asMemberId, asTerm, EntryType } from '../types.js'
import { ackFrom, LoneCore, refusalFrom } from './lone-core.test-support.js'
import { configurationOf } from './test-cluster.test-support.js'

const HEARTBEAT_MS = 50
const NOTIFY_MS = 5

/** Returns the leader of term 1. `quickest` acknowledged its first entry before the other members. */
function leading(members: readonly number[], quickest: readonly number[], spareDelayMs = 0, limits = {}): LoneCore {
  const times = { heartbeatIntervalMs: HEARTBEAT_MS, commitNotifyMs: NOTIFY_MS, spareDelayMs }
  const lone = new LoneCore({ configuration: configurationOf(members), ...times, ...limits })
  lone.lead()
  for (const id of quickest) lone.receive(ackFrom(id, 1, 1))
  expect(lone.core.commitIndex).toBe(1)
  for (const id of members) if (id !== 1 && !quickest.includes(id)) lone.receive(ackFrom(id, 1, 1))
  lone.outbox()
  return lone
}

/** Returns the number of entries sent to each peer since the last call. */
const fed = (lone: LoneCore): Readonly<Record<number, number>> =>
  Object.fromEntries(lone.outbox().flatMap((message) => (message.type === 'appendEntries' ? [[message.to, message.entries.length]] : [])))

/** Proposes one entry, which peers acknowledge in `order`. Returns the peers that were sent it immediately. */
function commitBy(lone: LoneCore, order: readonly number[]): Readonly<Record<number, number>> {
  lone.propose('x')
  const atOnce = fed(lone)
  for (const id of order) lone.receive(ackFrom(id, 1, lone.core.lastIndex))
  return atOnce
}

/** Member 2 misses one acknowledgement, and member 3 completes the quorum instead. */
function hiccup(lone: LoneCore): void {
  lone.propose('x')
  lone.tick(NOTIFY_MS)
  lone.receive(ackFrom(3, 1, 2))
  lone.outbox()
}

describe('a leader sends entries immediately only to the peers that it needs for a quorum', () => {
  it('includes a follower that forwarded a write, until that follower knows of the commit', () => {
    const lone = leading([1, 2, 3], [2])
    lone.step({ type: 'propose', proposals: [{ ref: 99, type: EntryType.command, payload: Uint8Array.of(1), origin: asMemberId(3) }] })
    expect(fed(lone)).toEqual({ 2: 1, 3: 1 })
    for (const id of [2, 3]) lone.receive(ackFrom(id, 1, 2))
    expect(lone.outbox()).toMatchObject([{ type: 'heartbeat', to: 3, commit: 2 }])
    expect(commitBy(lone, [2])).toEqual({ 2: 1 })
  })

  it('sends the other peers one delayed batch, with the commit index', () => {
    const lone = leading([1, 2, 3], [2])
    for (let at = 0; at < 3; at++) {
      expect(commitBy(lone, [2])).toEqual({ 2: 1 })
      lone.nowMs += 1
    }
    lone.tick(NOTIFY_MS - 3)
    const [append] = lone.outbox().filter(({ to }) => to === 3)
    expect(append).toMatchObject({ type: 'appendEntries', prevLogIndex: 1, leaderCommit: 4, entries: [{}, {}, {}] })
  })

  it('chooses two peers in a cluster of five', () => {
    const lone = leading([1, 2, 3, 4, 5], [3, 5])
    lone.propose('x')
    expect(fed(lone)).toEqual({ 3: 1, 5: 1 })
    lone.tick(NOTIFY_MS)
    expect(fed(lone)).toEqual({ 2: 1, 4: 1 })
  })

  it('replaces a peer that does not respond', () => {
    const lone = leading([1, 2, 3], [2])
    lone.propose('x')
    expect(fed(lone)).toEqual({ 2: 1 })
    lone.tick(NOTIFY_MS)
    expect(fed(lone)).toEqual({ 3: 1 })
    lone.receive(ackFrom(3, 1, 2))
    expect(lone.core.commitIndex).toBe(2)
    expect(commitBy(lone, [3])).toEqual({ 2: 1, 3: 1 })
    expect(commitBy(lone, [3])).toEqual({ 3: 1 })
  })

  it('sends to both a late peer and its replacement, and keeps the faster one', () => {
    const lone = leading([1, 2, 3], [2])
    hiccup(lone)
    expect(commitBy(lone, [2, 3])).toEqual({ 2: 1, 3: 1 })
    lone.nowMs += HEARTBEAT_MS
    expect(commitBy(lone, [2])).toEqual({ 2: 1 })
  })

  it('gives a peer that returns from an outage the same chance', () => {
    const lone = leading([1, 2, 3], [2])
    commitBy(lone, [2])
    lone.tick(NOTIFY_MS)
    lone.receive(refusalFrom(3, 1, 1, { from: 1, last: 0 }))
    lone.receive(refusalFrom(3, 1, 2, { from: 2, last: 1 }))
    lone.receive(ackFrom(3, 1, 2))
    lone.outbox()
    expect(commitBy(lone, [3, 2])).toEqual({ 2: 1, 3: 1 })
    expect(commitBy(lone, [3])).toEqual({ 3: 1 })
  })

  it('sends to every peer after a membership change', () => {
    const lone = leading([1, 2, 3], [2])
    lone.step({ type: 'change', ref: 1, changes: [{ type: 'remove', id: asMemberId(2) }], force: false })
    expect(fed(lone)).toEqual({ 2: 1, 3: 1 })
  })

  it('keeps to one peer if its own disk is only slightly slower than both', () => {
    const lone = leading([1, 2, 3], [2])
    hiccup(lone)
    lone.diskHeld = true
    expect(commitBy(lone, [2, 3])).toEqual({ 2: 1, 3: 1 })
    expect(lone.core.commitIndex).toBe(3)
    lone.nowMs += 1
    lone.flush()
    expect(commitBy(lone, [2])).toEqual({ 2: 1 })
    expect(lone.core.commitIndex, 'the own disk is needed now').toBe(3)
    lone.flush()
    expect(lone.core.commitIndex).toBe(4)
  })

  it('sends to every peer if its own disk stalls', () => {
    const lone = leading([1, 2, 3], [2])
    lone.diskHeld = true
    lone.propose('x')
    lone.receive(ackFrom(2, 1, 2))
    lone.tick(NOTIFY_MS)
    lone.receive(ackFrom(3, 1, 2))
    expect(lone.core.commitIndex).toBe(2)
    lone.outbox()
    lone.propose('y')
    expect(fed(lone)).toEqual({ 2: 1, 3: 1 })
  })

  it('switches to a peer that is consistently faster, but not to one that is faster by chance', () => {
    const lone = leading([1, 2, 3], [2])
    /** Both peers get one entry together and acknowledge it in `order`. Returns whether member 3 gets the next entry immediately. */
    const race = (order: readonly number[]): boolean => {
      commitBy(lone, [2])
      lone.nowMs += NOTIFY_MS - 1
      lone.propose('x')
      lone.tick(1)
      expect(fed(lone)[3]).toBeGreaterThan(0)
      for (const id of order) lone.receive(ackFrom(id, 1, lone.core.lastIndex))
      return commitBy(lone, [2])[3] !== undefined
    }
    const orders = [[3, 2], [3, 2], [2, 3], ...Array.from({ length: 8 }, () => [3, 2])]
    expect(orders.map(race)).toEqual(orders.map((_, at) => at === orders.length - 1))
  })

  it('includes a follower that serves reads', () => {
    const lone = leading([1, 2, 3], [2])
    lone.propose('x')
    expect(fed(lone)).toEqual({ 2: 1 })
    lone.receive({ type: 'readIndexRequest', from: asMemberId(3), to: asMemberId(1), term: asTerm(1), request: 1 })
    expect(fed(lone)).toEqual({ 3: 1 })
    expect(commitBy(lone, [2])).toEqual({ 2: 1, 3: 1 })
    lone.nowMs += HEARTBEAT_MS
    expect(commitBy(lone, [2])).toEqual({ 2: 1 })
  })

  it('includes the target of a leadership transfer', () => {
    const lone = leading([1, 2, 3], [2])
    lone.propose('x')
    lone.outbox()
    lone.step({ type: 'transfer', ref: 1, target: asMemberId(3) })
    expect(fed(lone)).toEqual({ 3: 1 })
  })
})

describe('with spareDelayMs, a peer that is not needed for the quorum', () => {
  const SPARE_MS = 20

  /** Writes one entry per millisecond, which member 2 acknowledges. Returns the time and size of each batch sent to member 3. */
  const fedWhileWriting = (lone: LoneCore, forMs: number): readonly (readonly [number, number | undefined])[] =>
    Array.from({ length: forMs }, (_, at) => {
      lone.propose('x')
      const before = fed(lone)[3]
      lone.receive(ackFrom(2, 1, lone.core.lastIndex))
      lone.tick(1)
      const entries = before ?? fed(lone)[3]
      if (entries !== undefined) lone.receive(ackFrom(3, 1, lone.core.lastIndex))
      return [at + 1, entries] as const
    }).filter(([, entries]) => entries !== undefined)

  it('gets one batch per delay', () => {
    const lone = leading([1, 2, 3], [2], SPARE_MS)
    expect(fedWhileWriting(lone, 61)).toEqual([
      [SPARE_MS, SPARE_MS],
      [2 * SPARE_MS, SPARE_MS],
      [3 * SPARE_MS, SPARE_MS],
    ])
  })

  it('gets its first batch sooner after an idle period', () => {
    const lone = leading([1, 2, 3], [2], SPARE_MS)
    lone.tick(SPARE_MS)
    lone.outbox()
    expect(fedWhileWriting(lone, NOTIFY_MS)).toEqual([[NOTIFY_MS, NOTIFY_MS]])
  })

  it('gets an entry early if that entry does not commit promptly', () => {
    const lone = leading([1, 2, 3], [2], SPARE_MS)
    lone.propose('x')
    expect(fed(lone)).toEqual({ 2: 1 })
    lone.tick(NOTIFY_MS)
    expect(fed(lone)).toEqual({ 3: 1 })
  })

  it('gets entries immediately if it serves reads', () => {
    const lone = leading([1, 2, 3], [2], SPARE_MS)
    lone.receive({ type: 'readIndexRequest', from: asMemberId(3), to: asMemberId(1), term: asTerm(1), request: 1 })
    lone.outbox()
    expect(commitBy(lone, [2])).toEqual({ 2: 1, 3: 1 })
  })
})

it.each([{ maxInflightMessages: 1 }, { appendIntervalMs: 1 }])('a spare follower keeps up although %j splits its batches', (limits) => {
  const lone = leading([1, 2, 3], [2], 20, { maxEntriesPerMessage: 1, ...limits })
  let received = 1
  for (let ms = 0; ms < 300; ms++) {
    if (ms % 3 === 0) lone.propose('x')
    lone.tick(1)
    for (const message of lone.outbox()) {
      if (message.type !== 'appendEntries') continue
      const index = message.prevLogIndex + message.entries.length
      lone.receive(ackFrom(message.to, 1, index))
      if (message.to === 3) received = index
    }
  }
  expect(lone.core.commitIndex).toBe(101)
  expect(received).toBeGreaterThan(90)
})
