import { describe, expect, it } from 'vitest'
import { asMemberId, type MemberId } from '../base/types.js'
import { decide, SETTLE_MS, type StartPlan, votersBeyondList } from './bootstrap-decision.js'
import type { ClusterView, PeerState } from './cluster-view.js'

const members = ['a', 'b', 'c'].map((name, at) => ({ id: asMemberId(at + 1), name, address: `${name}:1`, clientAddress: '' }))
const initial = { clusterId: 7, memberId: asMemberId(1), members }
const plan: StartPlan = { kind: 'store', directory: '/d', name: 'a', addresses: ['a:1'], initial, joins: false, aloneAfterMs: Infinity }
const voters = (met: boolean) => members.map((member) => ({ ...member, role: 'voter', met }))
const successor = { id: asMemberId(9), name: 'a', address: 'a:1', clientAddress: '', role: 'learner', met: false }

const DOWN: PeerState = { type: 'unreachable', reason: 'refused' }
const EMPTY: PeerState = { type: 'undecided', clusterId: 7 }
const running = (view: Partial<ClusterView> = {}): PeerState => ({
  type: 'running',
  clusterId: 7,
  memberId: asMemberId(0),
  kind: 'store',
  established: true,
  members: voters(false),
  ...view,
})
/** Gives a view that names no responder the id of the member at its address. */
const respondingAs = (memberId: MemberId, state: PeerState | null): PeerState | null =>
  state?.type === 'running' && state.memberId === 0 ? { ...state, memberId } : state
const decision = (b: PeerState, c: PeerState | null, own: Partial<StartPlan> = {}) =>
  decide(
    { ...plan, ...own },
    members.slice(1).map((member, at) => ({ ...member, state: respondingAs(member.id, at === 0 ? b : c) })),
  )
const waits = (reason: string) => ({ afterMs: Infinity, reason: expect.stringContaining(reason) })

it('bootstraps at once with all members, and without some only if it is told not to wait', () => {
  expect(decision(EMPTY, EMPTY)).toMatchObject({ outcome: initial, afterMs: 0 })
  expect(decision(EMPTY, DOWN)).toMatchObject({ waitForAllMs: Infinity, unheard: [{ name: 'c' }] })
  expect(decision(DOWN, DOWN, { aloneAfterMs: 0 })).toMatchObject({ waitForAllMs: Infinity })
  expect(decision(EMPTY, DOWN, { waitForAllMs: 0 })).toMatchObject({ outcome: initial, afterMs: SETTLE_MS, unheard: [{ name: 'c' }] })
  expect(decision(DOWN, DOWN, { waitForAllMs: 0 })).toMatchObject(waits('no quorum; missing b (b:1): refused; c (c:1): refused'))
})

it('delays a bootstrap for an unreachable member, and indefinitely for one that is opening its data', () => {
  const waitForAll = { waitForAllMs: 20_000 }
  const alone = running({ established: false })
  expect(decision(EMPTY, DOWN, waitForAll)).toMatchObject({ afterMs: SETTLE_MS, waitForAllMs: 20_000 })
  expect(decision(alone, DOWN, { ...waitForAll, aloneAfterMs: 1000 })).toMatchObject({ waitForAllMs: 20_000, unheard: [{ name: 'c' }] })
  expect(decision(alone, DOWN, { waitForAllMs: Infinity })).toMatchObject({ waitForAllMs: Infinity })
  for (const ready of [decision(EMPTY, alone, waitForAll), decision(alone, DOWN, waitForAll), decision(running(), DOWN, waitForAll)])
    expect([ready.afterMs, ready.waitForAllMs]).toEqual([0, undefined])
  expect(decision(EMPTY, { type: 'starting', hasData: true }, { aloneAfterMs: 0 })).toMatchObject(waits('c (c:1) is opening'))
})

it('does not complete a bootstrap while a listed peer is a single node that is about to grow', () => {
  const single = running({ clusterId: 5, members: voters(false).slice(2) })
  expect(decision(running({ established: false }), single)).toMatchObject(waits('has no member a yet'))
})

it('starts alone if aloneAfterMs allows it, but only after every probe has finished', () => {
  expect(decision(DOWN, DOWN, { aloneAfterMs: 0 })).toMatchObject({ outcome: initial, afterMs: 0 })
  expect(decision(running(), null, { aloneAfterMs: 0 })).toMatchObject(waits('no response yet'))
})

it('never bootstraps if a peer has data or different options, or if the member is configured to join', () => {
  const other = running({ clusterId: 5, members: voters(true).slice(1) })
  expect(decision(EMPTY, { type: 'starting' })).toMatchObject(waits('c (c:1)'))
  expect(decision(EMPTY, other)).toMatchObject(waits("addMember('a', 'a:1')"))
  expect(decision(EMPTY, other, { aloneAfterMs: 0 }).outcome).toMatchObject({ code: 'CONFIG' })
  expect(decision(EMPTY, { type: 'undecided', clusterId: 5 })).toMatchObject(waits('other members'))
  expect(decision(EMPTY, EMPTY, { joins: true })).toMatchObject(waits('no running cluster to join'))
  expect(decide({ ...plan, joins: true }, [])).toMatchObject(waits('no other member is listed'))
})

it('takes the identity that a running cluster lists for its name, even if one peer lags', () => {
  expect(decision(DOWN, running())).toMatchObject({ outcome: initial, afterMs: 0 })
  expect(decision(DOWN, running({ clusterId: 5, members: [successor] })).outcome).toEqual({ clusterId: 5, memberId: 9, members: [] })
  const replacing = running({ members: [...voters(true), successor] })
  expect(decision(running({ members: voters(true) }), replacing).outcome).toEqual({ clusterId: 7, memberId: 9, members: [] })
})

it('ignores a peer with another member list that has never seen an election', () => {
  expect(decision(DOWN, running({ clusterId: 5, established: false }), { aloneAfterMs: 0 })).toMatchObject({ outcome: initial, afterMs: 0 })
})

describe('with a replacement id', () => {
  const heals = { replacementId: asMemberId(99), aloneAfterMs: 0 }
  const known = running({ members: voters(true) })

  it('takes that id while a majority runs, even with a new address in its list', () => {
    const replaced = { outcome: { clusterId: 7, memberId: 99, members: [] }, afterMs: 0 }
    expect(decision(known, known, heals)).toMatchObject(replaced)
    expect(decision(known, known, { ...heals, addresses: ['x:1'], initial: { ...initial, clusterId: 8 } })).toMatchObject(replaced)
    for (const other of [EMPTY, DOWN]) expect(decision(known, other, heals)).toMatchObject(waits('only while a majority runs'))
  })

  it('takes its listed id only if no silent voter can have met it', () => {
    const stranger = running({ members: voters(true).map((member) => ({ ...member, met: member.name !== 'a' })) })
    expect(decision(stranger, stranger, heals)).toMatchObject({ outcome: initial, afterMs: 0 })
    for (const other of [EMPTY, DOWN]) expect(decision(stranger, other, heals)).toMatchObject(waits('missing c (c:1)'))
  })

  it('looks for voters beyond its list only in a cluster that has it at its own address', () => {
    const added = { id: asMemberId(4), name: 'd', address: 'd:1', clientAddress: '', role: 'voter' }
    const view = { members: [...voters(true), added, { ...added, id: asMemberId(5), name: 'e', address: 'e:1', role: 'learner' }] }
    const listed = (state: PeerState) => members.slice(1).map((member) => ({ ...member, state }))
    expect(votersBeyondList(plan, listed(running(view)))).toEqual([added])
    expect(votersBeyondList({ ...plan, addresses: ['staging:1'] }, listed(running(view)))).toEqual([])
    expect(votersBeyondList(plan, listed(running({ ...view, former: ['4 d:1'] })))).toEqual([])
  })

  it('bootstraps only with all members', () => {
    expect(decision(EMPTY, EMPTY, heals)).toMatchObject({ outcome: initial, afterMs: 0 })
    for (const other of [EMPTY, DOWN, running({ established: false })]) expect(decision(other, DOWN, heals)).toMatchObject(waits('c (c:1)'))
  })
})

it.each([
  ['DISK_REPLACED', 'another data directory', { members: voters(true) }],
  ['REMOVED', 'was removed', { members: voters(true).slice(1) }],
  ['CONFIG', 'other members or another token', { clusterId: 5 }],
  ['CONFIG', 'runs a value of replicate()', { kind: 'replicate' }],
])('refuses with %s: %s', (code, message, view) => {
  expect(decision(DOWN, running(view)).outcome).toMatchObject({ code, message: expect.stringContaining(message) })
})
