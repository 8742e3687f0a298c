import {
  asIndex,
  asMemberId,
  asTerm,
  BalsaError,
  type EventOf,
  foundingConfiguration,
  type MemberId,
  type ReplicaStatus,
} from '@balsa/raft'
import { beforeEach, describe, expect, it } from 'vitest'
import { ReadinessTracker } from './readiness.js'

type RoleEvent = EventOf<'role'>

/** A replica whose leader, term and catch-up the test controls. */
class FakeReplica {
  state: ReplicaStatus['state'] = 'running'
  leaderId: MemberId | null = null
  term = asTerm(1)
  ageMs = Infinity
  readonly #listeners: ((event: RoleEvent) => void)[] = []
  readonly waiting: { readonly resolve: () => void; readonly reject: (error: Error) => void }[] = []

  status(): ReplicaStatus {
    const { state, leaderId, term } = this
    const zero = asIndex(0)
    const configuration = foundingConfiguration([])
    const indexes = { commitIndex: asIndex(9), appliedIndex: asIndex(4), firstIndex: zero, lastIndex: zero, snapshotIndex: zero }
    const counts = { peers: [], logBytes: 0, pendingProposals: 0, pendingReads: 0, droppedMessages: 0 }
    return { state, id: asMemberId(1), role: 'follower', term, leaderId, configuration, ...indexes, ...counts }
  }

  on(_type: unknown, listener: (event: never) => void): Disposable {
    this.#listeners.push(listener as (event: RoleEvent) => void)
    return { [Symbol.dispose]: () => undefined }
  }

  waitFor(): Promise<void> {
    return new Promise((resolve, reject) => this.waiting.push({ resolve, reject }))
  }

  lead(leaderId: number | null, term: number): void {
    this.leaderId = leaderId === null ? null : asMemberId(leaderId)
    this.term = asTerm(term)
    for (const listener of this.#listeners)
      listener({ type: 'role', role: 'follower', term: this.term, leaderId: this.leaderId, reason: '' })
  }
}

let replica: FakeReplica
let tracker: ReadinessTracker
const settle = () => new Promise((resolve) => setImmediate(resolve))

beforeEach(() => {
  replica = new FakeReplica()
  tracker = new ReadinessTracker(replica)
})

describe('ReadinessTracker', () => {
  it('reports ready once a leader is known and the member has caught up in the current term', async () => {
    expect(tracker.current).toEqual({ ready: false, reason: expect.stringMatching(/no leader is known in term 1/) })
    replica.lead(2, 3)
    expect(tracker.current).toEqual({ ready: false, reason: 'catching up in term 3: applied 4 of 9 known to be committed' })
    replica.waiting.shift()?.resolve()
    await tracker.first
    expect(tracker.current).toEqual({ ready: true, reason: 'follower in term 3, applied 4' })
  })

  it('reports not ready while the member lags far behind', async () => {
    replica.lead(2, 3)
    replica.waiting.shift()?.resolve()
    await tracker.first
    replica.ageMs = 7400
    expect(tracker.current).toEqual({ ready: false, reason: 'catching up in term 3: its state may be 7 s old' })
    replica.ageMs = 5000
    expect(tracker.current.ready).toBe(true)
  })

  it('reports not ready without a leader, and in a new term until the member has caught up again', async () => {
    replica.lead(2, 3)
    replica.waiting.shift()?.resolve()
    await tracker.first
    replica.lead(null, 3)
    expect(tracker.current.ready).toBe(false)
    replica.lead(2, 3)
    expect(tracker.current.ready).toBe(true)
    replica.lead(3, 4)
    expect(tracker.current.ready).toBe(false)
  })

  it('resolves `first` only once a leader is known again, if the leader was lost during catch-up', async () => {
    let isResolved = false
    void tracker.first.then(() => (isResolved = true))
    replica.lead(2, 3)
    replica.lead(null, 3)
    replica.waiting.shift()?.resolve()
    await settle()
    expect([isResolved, tracker.current.ready]).toEqual([false, false])
    replica.lead(2, 3)
    await settle()
    expect([isResolved, tracker.current.ready]).toEqual([true, true])
  })

  it('ignores a catch-up from an earlier term', async () => {
    replica.lead(2, 3)
    const old = replica.waiting.shift()
    replica.lead(3, 4)
    old?.resolve()
    await settle()
    expect(tracker.current.ready).toBe(false)
    replica.waiting.shift()?.resolve()
    await settle()
    expect(tracker.current.ready).toBe(true)
  })

  it('reports not ready once the member is stopping or has failed', async () => {
    replica.lead(2, 3)
    replica.waiting.shift()?.reject(new BalsaError('STOPPED', 'x'))
    await settle()
    replica.state = 'failed'
    expect(tracker.current).toMatchObject({ ready: false, reason: expect.stringMatching(/fatal/) })
    replica.state = 'running'
    tracker.stop()
    expect(tracker.current).toEqual({ ready: false, reason: 'the member is stopping' })
  })

  it('starts catching up if a leader is already known', () => {
    replica.leaderId = asMemberId(1)
    new ReadinessTracker(replica)
    expect(replica.waiting).toHaveLength(1)
  })
})

it('resolves `first` with a second ReadIndex if the first catch-up took longer than the allowed lag', async () => {
  const replica = new FakeReplica()
  replica.leaderId = asMemberId(2)
  const tracker = new ReadinessTracker(replica)
  for (const ageMs of [18_000, 10]) {
    expect(replica.waiting).toHaveLength(1)
    replica.ageMs = ageMs
    replica.waiting.pop()?.resolve()
    await Promise.resolve()
  }
  await tracker.first
  expect(replica.waiting).toEqual([])
})
