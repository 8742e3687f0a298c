import { describe, expect, it } from 'vitest'
import { asMemberId, asTerm, EntryType } from '../types.js'
import { ackFrom, LoneCore, refusalFrom } from './lone-core.test-support.js'
import { configurationOf } from './test-cluster.test-support.js'

const HEARTBEAT_MS = 50
const NOTIFY_MS = 5

/** Leads term 1; its log of one entry is held by `quickest`, and nobody else has answered. */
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

/** Who was sent entries since the last call, and how many. */
const fed = (lone: LoneCore): Readonly<Record<number, number>> =>
  Object.fromEntries(lone.outbox().flatMap((message) => (message.type === 'appendEntries' ? [[message.to, message.entries.length]] : [])))

/** Proposes one entry that is acknowledged in this order, and says whom it was sent to at once. */
function commitBy(lone: LoneCore, order: readonly number[]): Readonly<Record<number, number>> {
  lone.propose('x')
  const atOnce = fed(lone)
  for (const id of order) lone.receive(ackFrom(id, 1, lone.core.lastIndex))
  return atOnce
}

/** 2 keeps silent for once, and 3 stands in for it. */
function hiccup(lone: LoneCore): void {
  lone.propose('x')
  lone.tick(NOTIFY_MS)
  lone.receive(ackFrom(3, 1, 2))
  lone.outbox()
}

describe('entries leave at once for those whose answers commit them', () => {
  it('a follower that forwards a write gets them at once until it knows that the write is committed', () => {
    const lone = leading([1, 2, 3], [2])
    lone.step({ type: 'propose', proposals: [{ ref: 99, type: EntryType.command, payload: Uint8Array.of(1), origin: asMemberId(3) }] })
    expect(fed(lone)).toEqual({ 2: 1, 3: 1 })
    for (const id of [2, 3]) lone.receive(ackFrom(id, 1, 2))
    expect(lone.outbox()).toMatchObject([{ type: 'heartbeat', to: 3, commit: 2 }])
    expect(commitBy(lone, [2])).toEqual({ 2: 1 })
  })

  it('the others get them a moment later, together, with news of the commit', () => {
    const lone = leading([1, 2, 3], [2])
    for (let at = 0; at < 3; at++) {
      expect(commitBy(lone, [2])).toEqual({ 2: 1 })
      lone.nowMs += 1
    }
    lone.tick(NOTIFY_MS - 3)
    const [append] = lone.outbox().filter(({ to }) => to === 3)
    expect(append).toMatchObject({ type: 'appendEntries', prevLogIndex: 1, leaderCommit: 4, entries: [{}, {}, {}] })
  })

  it('of five members, as many as make a quorum with the leader', () => {
    const lone = leading([1, 2, 3, 4, 5], [3, 5])
    lone.propose('x')
    expect(fed(lone)).toEqual({ 3: 1, 5: 1 })
    lone.tick(NOTIFY_MS)
    expect(fed(lone)).toEqual({ 2: 1, 4: 1 })
  })

  it('when they keep silent another one takes their place', () => {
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

  it('whoever was late once is asked together with who stood in for it, and the quicker one goes on', () => {
    const lone = leading([1, 2, 3], [2])
    hiccup(lone)
    expect(commitBy(lone, [2, 3])).toEqual({ 2: 1, 3: 1 })
    lone.nowMs += HEARTBEAT_MS
    expect(commitBy(lone, [2])).toEqual({ 2: 1 })
  })

  it('so is whoever comes back after it was away', () => {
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

  it('and everybody when another quorum decides', () => {
    const lone = leading([1, 2, 3], [2])
    lone.step({ type: 'change', ref: 1, changes: [{ type: 'remove', id: asMemberId(2) }], force: false })
    expect(fed(lone)).toEqual({ 2: 1, 3: 1 })
  })

  it('one of two is enough when the own disk is hardly later than both', () => {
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

  it('also when the own disk keeps silent: then all are waited for', () => {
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

  it('who is quicker by chance takes no place, who always is does', () => {
    const lone = leading([1, 2, 3], [2])
    /** An entry that reaches both at the same time, and who acknowledges it in which order; whether 3 is sent the next one at once. */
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

  it('and for a member that is read from', () => {
    const lone = leading([1, 2, 3], [2])
    lone.propose('x')
    expect(fed(lone)).toEqual({ 2: 1 })
    lone.receive({ type: 'readIndexRequest', from: asMemberId(3), to: asMemberId(1), term: asTerm(1), request: 1 })
    expect(fed(lone)).toEqual({ 3: 1 })
    expect(commitBy(lone, [2])).toEqual({ 2: 1, 3: 1 })
    lone.nowMs += HEARTBEAT_MS
    expect(commitBy(lone, [2])).toEqual({ 2: 1 })
  })

  it('a transfer of leadership waits for nothing', () => {
    const lone = leading([1, 2, 3], [2])
    lone.propose('x')
    lone.outbox()
    lone.step({ type: 'transfer', ref: 1, target: asMemberId(3) })
    expect(fed(lone)).toEqual({ 3: 1 })
  })
})

describe('with a delay for peers that nobody needs', () => {
  const SPARE_MS = 20

  /** Whom entries reach, from one millisecond to the next, while one is written in each and 2 acknowledges it. */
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

  it('it gets entries that often', () => {
    const lone = leading([1, 2, 3], [2], SPARE_MS)
    expect(fedWhileWriting(lone, 61)).toEqual([
      [SPARE_MS, SPARE_MS],
      [2 * SPARE_MS, SPARE_MS],
      [3 * SPARE_MS, SPARE_MS],
    ])
  })

  it('after a pause it need not wait so long', () => {
    const lone = leading([1, 2, 3], [2], SPARE_MS)
    lone.tick(SPARE_MS)
    lone.outbox()
    expect(fedWhileWriting(lone, NOTIFY_MS)).toEqual([[NOTIFY_MS, NOTIFY_MS]])
  })

  it('it gets an entry that is not committed soon', () => {
    const lone = leading([1, 2, 3], [2], SPARE_MS)
    lone.propose('x')
    expect(fed(lone)).toEqual({ 2: 1 })
    lone.tick(NOTIFY_MS)
    expect(fed(lone)).toEqual({ 3: 1 })
  })

  it('a member that is read from does not wait', () => {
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
