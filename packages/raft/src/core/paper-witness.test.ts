import { describe, expect, it } from 'vitest'
import { encodeConfiguration } from '../base/configuration-codec.js'
import type { Configuration, Entry } from '../base/types.js'
import { asIndex, asMemberId, EntryType } from '../base/types.js'
import type { ChangeOutcome, Input } from './effects.js'
import {
  ackFrom,
  appendFrom,
  chunkFrom,
  command,
  heartbeatAnswer,
  IsolatedCore,
  refusalFrom,
  snapshotOf,
  voteRequest,
} from '../testing/core/isolated-core.test-support.js'
import { memberOf } from '../testing/core/core-simulation-membership.test-support.js'
import type { MembershipChange } from './membership-change.js'
import { configurationOf } from '../testing/core/test-cluster.test-support.js'

/** Tests witnesses, and membership changes through the `change` input (thesis, chapter 4). */

const plain = { preVote: false, checkQuorum: false } as const
const withWitness = (id: number, voters = [1, 2, 3]): Configuration => ({ ...configurationOf(voters), witnesses: [asMemberId(id)] })
const stripped = (index: number, term: number): Entry => ({
  ...command(index, term),
  type: EntryType.stripped,
  payload: new Uint8Array(0),
})
const configured = (index: number, term: number, configuration: Configuration): Entry => ({
  ...command(index, term),
  type: EntryType.configuration,
  payload: encodeConfiguration(configuration),
})

/** Returns the leader of term 1, with its no-op committed. */
function settled(configuration: Configuration): IsolatedCore {
  const node = new IsolatedCore({ ...plain, configuration }).lead()
  for (const id of configuration.voters.slice(1)) node.receive(ackFrom(id, 1, 1))
  node.outbox()
  return node
}

function change(node: IsolatedCore, changes: readonly MembershipChange[], force = false): readonly ChangeOutcome[] {
  const input: Input = { type: 'change', ref: 1, changes, force }
  node.core.step(input, node.nowMs)
  const { changes: outcomes, persist } = node.core.takeEffects()
  if (persist !== null) node.disk.issue(persist)
  node.flush()
  return outcomes
}

const hasSentEntries = ({ sent }: IsolatedCore, to: number): boolean =>
  sent.some((message) => message.type === 'appendEntries' && message.to === to && message.entries.length > 0)

const add = (id: number): MembershipChange => ({ type: 'add', member: memberOf(id), promote: true, witness: false })

describe('a leader with a witness', () => {
  it('a leader sends a witness commands without payload, and only once they are durable on a voter with data', () => {
    const node = settled(withWitness(3))
    node.diskHeld = true
    // Member 2 falls silent, so that the leader does not wait for it.
    node.tick(250)
    node.propose('secret')
    const sentTo = (id: number): readonly Entry[] =>
      node.sent.flatMap((message) => (message.type === 'appendEntries' && message.to === id ? message.entries : []))
    expect(sentTo(2).map(({ type }) => type)).toEqual([EntryType.command])
    expect(sentTo(3)).toEqual([])
    node.flush()
    expect(sentTo(3).map(({ type, payload }) => [type, payload.length])).toEqual([[EntryType.stripped, 0]])
  })

  it.each(['acknowledges', 'has a hung disk'])('a leader withholds an entry from a witness until the other site %s', (other) => {
    const node = settled(withWitness(5, [1, 2, 3, 4, 5]))
    const pass = (ms: number): boolean => {
      node.tick(ms)
      for (const id of [2, 3, 4, 5]) node.receive(heartbeatAnswer(id, 1, 0))
      node.tick(5)
      return node.sent.some((message) => message.type === 'appendEntries' && message.to === 5 && message.entries.length > 0)
    }
    node.propose('a')
    node.tick(5)
    node.receive(ackFrom(2, 1, 2))
    expect(pass(200)).toBe(false)
    if (other === 'acknowledges') node.receive(ackFrom(3, 1, 2))
    expect(pass(other === 'acknowledges' ? 0 : 100)).toBe(true)
  })

  it('a leader does not withhold an entry from a witness for a voter whose connections have closed', () => {
    const node = settled(withWitness(3))
    node.propose('a')
    node.tick(5)
    expect(hasSentEntries(node, 3)).toBe(false)
    node.step({ type: 'peerLost', peer: asMemberId(2) })
    node.tick(5)
    expect(hasSentEntries(node, 3)).toBe(true)
    // Once the voter responds again, the witness waits for it again.
    for (const id of [2, 3]) node.receive(ackFrom(id, 1, 2))
    node.outbox()
    node.propose('b')
    node.tick(5)
    expect(hasSentEntries(node, 3)).toBe(false)
  })

  it.each([
    ['has lost the former leader', ['peerLost'], true],
    ['has lost it and found it again', ['peerLost', 'peerFound'], false],
  ] as const)('a new leader that %s sends the witness an entry at once: %j, %s', (_, inputs, isSent) => {
    const node = new IsolatedCore({ ...plain, configuration: withWitness(3) })
    for (const type of inputs) node.step({ type, peer: asMemberId(2) })
    node.lead()
    node.receive(ackFrom(3, 1, 1))
    node.propose('a')
    node.tick(5)
    expect(hasSentEntries(node, 3)).toBe(isSent)
  })

  it.each([4, 5])('a leader of %i voters withholds an entry from a witness until the witness would complete its quorum', (size) => {
    const node = settled(withWitness(size, [1, 2, 3, 4, 5].slice(0, size)))
    const isSent = (): boolean => {
      node.receive(heartbeatAnswer(size, 1, 0))
      node.tick(5)
      return node.sent.some((message) => message.type === 'appendEntries' && message.to === size && message.entries.length > 0)
    }
    // The followers with data fall silent. If the leader were lost now, they could need the witness's vote.
    node.tick(250)
    node.propose('a')
    expect(isSent()).toBe(false)
    node.receive(ackFrom(2, 1, 2))
    expect(isSent()).toBe(true)
    node.receive(ackFrom(size, 1, 2))
    expect(node.core.commitIndex).toBe(2)
  })

  it('a leader that needs two witnesses withholds an entry from one while the other is unreachable', () => {
    const node = settled({ ...configurationOf([1, 2, 3, 4]), witnesses: [asMemberId(3), asMemberId(4)] })
    const isSent = (to: number): boolean => {
      node.receive(heartbeatAnswer(to, 1, 0))
      node.tick(5)
      return node.sent.some((message) => message.type === 'appendEntries' && message.to === to && message.entries.length > 0)
    }
    node.tick(250)
    node.propose('a')
    expect(isSent(3)).toBe(false)
    expect([isSent(4), isSent(3)]).toEqual([true, true])
  })

  it('a leader sends a witness a snapshot without state, even if other peers get a state transfer', () => {
    const node = settled(withWitness(3))
    node.propose('a')
    node.receive(ackFrom(2, 1, 2))
    node.step({ type: 'applied', index: asIndex(2) })
    const meta = snapshotOf(2, 1, withWitness(3))
    node.disk.writeSnapshot(meta)
    node.step({ type: 'snapshotTaken', meta: { ...meta, form: 'state' }, firstIndexToKeep: asIndex(3) })
    node.receive(refusalFrom(3, 1, 2, { from: 1, last: 0 }))
    const { snapshot, done } = node.last('installSnapshot')
    expect([snapshot, done]).toEqual([{ ...meta, sizeBytes: 0, checksum: 0 }, true])
  })

  it("a leader does not send a witness the entry that removes it, because the witness's vote may still be needed", () => {
    const node = settled(withWitness(2, [1, 2]))
    change(node, [{ type: 'remove', id: asMemberId(2) }])
    const joint = node.core.lastIndex
    expect(node.core.configuration.votersOutgoing).toEqual([1, 2])
    node.outbox()
    node.diskHeld = true
    node.receive(ackFrom(2, 1, joint))
    // The joint configuration is committed. The final one is appended, but not yet durable anywhere.
    expect([node.core.commitIndex, node.core.lastIndex, node.core.configuration.voters]).toEqual([joint, joint + 1, [1]])
    expect(node.outbox().filter(({ type, to }) => type === 'appendEntries' && to === 2)).toEqual([])
  })

  it('a leader never transfers leadership to a witness', () => {
    const node = settled(withWitness(3))
    node.step({ type: 'transfer', ref: 5, target: asMemberId(3) })
    expect(node.transfers).toEqual([{ ref: 5, refused: 'INVALID' }])
  })
})

describe('a witness', () => {
  it('a witness votes but never campaigns, even after TimeoutNow', () => {
    const node = new IsolatedCore({ ...plain, configuration: withWitness(1) })
    node.tick(5000)
    expect(node.sent).toEqual([])
    node.receive(voteRequest(2, 1))
    expect(node.last('requestVoteResponse').granted).toBe(true)
    node.receive(appendFrom(2, 1, { prev: [0, 0], entries: [stripped(1, 1)] }))
    node.receive({ type: 'timeoutNow', from: asMemberId(2), to: asMemberId(1), term: node.core.term, untilRound: 0 })
    expect([node.core.role, node.core.isWitness]).toEqual(['follower', true])
  })

  it('a witness stops with CORRUPT, before acknowledging, if a configuration lists it as a member with data', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([2, 3]) })
    node.receive(appendFrom(2, 1, { prev: [0, 0], entries: [stripped(1, 1)] }))
    node.crash()
    expect(node.core.isWitness).toBe(true)
    node.outbox()
    const counted = configurationOf([2, 3], [1])
    const entries = [configured(2, 1, counted)]
    expect(() => node.receive(appendFrom(2, 1, { prev: [1, 1], entries }))).toThrowError(expect.objectContaining({ code: 'CORRUPT' }))
    expect(node.sent).toEqual([])
  })

  it('a witness becomes a normal member again when its stripped entries are truncated', () => {
    const node = new IsolatedCore({ ...plain, configuration: configurationOf([2, 3]) })
    node.receive(appendFrom(2, 1, { prev: [0, 0], entries: [stripped(1, 1)] }))
    node.receive(appendFrom(3, 2, { prev: [0, 0], entries: [command(1, 2), configured(2, 2, configurationOf([2, 3], [1]))] }))
    expect(node.core.isWitness).toBe(false)
  })

  it('a witness installs a snapshot without state, and remains a witness', () => {
    const node = new IsolatedCore({ ...plain, configuration: withWitness(1) })
    const meta = { ...snapshotOf(5, 1, withWitness(1)), sizeBytes: 0, checksum: 0 }
    node.receive(chunkFrom(2, 1, meta, 0, 0))
    expect(node.chunks).toMatchObject([{ meta, offset: 0, done: true }])
    node.step({ type: 'snapshotReceived', meta })
    expect([node.core.commitIndex, node.core.isWitness]).toEqual([asIndex(5), true])
  })
})

describe('a configuration that cannot be read', () => {
  it.each([
    [2, 'CORRUPT'],
    [3, 'NEWER_VERSION'],
  ])('an unreadable configuration entry in format %i stops the member with %s', (format, code) => {
    const node = new IsolatedCore(plain)
    const entries = [{ ...command(1, 1), type: EntryType.configuration, payload: Uint8Array.of(format) }]
    expect(() => node.receive(appendFrom(2, 1, { prev: [0, 0], entries }))).toThrowError(expect.objectContaining({ code }))
  })
})

describe('a change of membership', () => {
  it('a change is refused without a leader, on a new leader, during another change, or if it risks the quorum', () => {
    expect(change(new IsolatedCore(plain), [add(4)])).toMatchObject([{ refused: 'NO_LEADER', leaderId: null }])
    expect(change(new IsolatedCore(plain).lead(), [add(4)])).toMatchObject([{ refused: 'UNAVAILABLE' }])
    const node = settled(configurationOf([1, 2, 3]))
    expect(change(node, [{ type: 'remove', id: asMemberId(9) }])).toMatchObject([{ refused: 'MEMBER_UNKNOWN' }])
    node.nowMs += 1000
    node.receive(ackFrom(2, 1, 1))
    expect(change(node, [{ type: 'remove', id: asMemberId(2) }])).toMatchObject([{ refused: 'QUORUM_AT_RISK' }])
    expect(change(node, [{ type: 'remove', id: asMemberId(2) }], true)).toEqual([])
    expect(change(node, [add(4)])).toMatchObject([{ refused: 'MEMBERSHIP_PENDING' }])
  })

  it('a leader promotes an added learner automatically once it has caught up', () => {
    const node = settled(configurationOf([1, 2, 3]))
    change(node, [add(4)])
    for (const id of [2, 3]) node.receive(ackFrom(id, 1, 2))
    node.tick(50)
    expect(node.core.configuration.learners).toEqual([4])
    expect(node.core.peers().find(({ id }) => id === 4)).toMatchObject({ role: 'learner', rounds: 0 })
    for (const id of [2, 3, 4]) node.receive(ackFrom(id, 1, 2))
    node.tick(1)
    expect(node.core.configuration.learners, 'its state machine has not reported yet').toEqual([4])
    node.receive(heartbeatAnswer(4, 1))
    node.tick(50)
    expect(node.core.configuration).toMatchObject({ voters: [1, 2, 3, 4], votersOutgoing: [1, 2, 3], joining: [] })
  })
})
