import type { ClusterReport, MemberReport } from '@balsa/server/internal'
import { describe, expect, it } from 'vitest'
import { alarmTexts, healthOf, lagOf, logScale, placeOn, quorumVerdict, roleOf, summaryOf } from './cluster.js'

type Status = NonNullable<MemberReport['status']>

const statusOf = (role: Status['role'], lastIndex: number, appliedIndex = lastIndex): Status => ({
  ...{ version: '1', role, term: 3, leaderId: 'a', commitIndex: appliedIndex, appliedIndex, firstIndex: 1, lastIndex, snapshotIndex: 0 },
  ...{ logBytes: 0, revision: 1, keys: 0, dataBytes: 0, sessions: 0, stateHash: '', stateHashIndex: appliedIndex },
})

const FED = { lag: 0, healthy: true, heardMsAgo: 3, sending: 'replicate', stage: 'settled' } as const

const member = (id: string, more: Partial<MemberReport> = {}): MemberReport => ({
  ...{ id, name: `n-${id}`, kind: 'voter', peerAddress: '', clientAddress: '', status: statusOf(id === 'a' ? 'leader' : 'follower', 100) },
  ...{ error: null, toLeader: FED },
  ...more,
})
const gone = (id: string) => member(id, { status: null, error: 'refused', toLeader: { ...FED, healthy: false, heardMsAgo: 9000 } })

const report = (members: readonly MemberReport[], more: Partial<ClusterReport> = {}): ClusterReport => ({
  ...{ clusterId: '1', askedId: 'a', ready: true, reason: '', leaderId: 'a', alarms: [], divergence: null, members },
  ...more,
})

describe('the quorum verdict', () => {
  it.each([
    ['good', 'All 3 voting members are up. The cluster can lose 1 more member.', [member('a'), member('b'), member('c')]],
    ['warn', 'n-c is missing. The cluster is available, but cannot lose another member.', [member('a'), member('b'), gone('c')]],
    ['warn', 'n-e is missing. The cluster is available and can lose 1 more member.', [...'abcd'].map((id) => member(id)).concat(gone('e'))],
    [
      'good',
      'All 3 voting members are up. The cluster can lose 1 more member.',
      [...'abc'].map((id) => member(id)).concat(member('l', { kind: 'learner' })),
    ],
    ['warn', 'A single member: the cluster tolerates no failure.', [member('a')]],
  ] as const)('gives the verdict %s with the text: %s', (level, text, members) =>
    expect(quorumVerdict(report(members))).toEqual({ level, text }),
  )

  it('explains why there is no leader', () => {
    const lost = quorumVerdict(report([member('a'), gone('b'), gone('c')]))
    expect(lost).toMatchObject({
      level: 'bad',
      text: expect.stringMatching(/^n-b and n-c are missing\. No leader .* 2 of 3 voting members are needed\.$/),
    })
    const election = quorumVerdict(report([member('a'), member('b'), member('c')], { leaderId: null }))
    expect(election.text).toMatch(/election/)
  })
})

describe('a member', () => {
  it('describes a member as healthy, or names its problem', () => {
    const texts = [
      member('b'),
      gone('b'),
      member('b', { status: null, error: 'no answer' }),
      member('b', { toLeader: { ...FED, healthy: false, heardMsAgo: 4000 } }),
      member('b', { toLeader: { ...FED, sending: 'snapshot' } }),
      member('b', { toLeader: { ...FED, stage: 'joining' } }),
      member('b', { status: { ...statusOf('follower', 5), leaderId: null } }),
    ].map((one) => healthOf(one, report([one])))
    expect(texts.map(({ level, text }) => `${level} ${text}`)).toEqual([
      'good healthy',
      'bad does not respond: refused; last contact 9 s ago',
      'warn does not respond: no answer; the leader can reach it',
      'bad no contact with the leader for 4 s',
      'warn receiving a snapshot',
      'warn joining',
      'bad knows no leader',
    ])
    expect(healthOf(member('a'), report([], { ready: false, reason: 'catching up' })).text).toBe('not ready: catching up')
  })

  it('labels a member with its most specific role', () => {
    const kinds = [
      member('a'),
      member('b'),
      member('b', { kind: 'learner' }),
      gone('b'),
      member('b', { status: statusOf('preCandidate', 1) }),
    ]
    expect(kinds.map(roleOf)).toEqual(['leader', 'follower', 'learner', 'voter', 'pre-candidate'])
  })
})

describe('positions in the log', () => {
  it('draws all log positions on one scale, wide enough that a lag of one entry looks small', () => {
    const near = report([member('a', { status: statusOf('leader', 1000) }), member('b', { status: statusOf('follower', 999) })])
    expect(logScale(near)).toEqual({ from: 950, to: 1000 })
    const far = report([member('a', { status: statusOf('leader', 1000) }), member('b', { status: statusOf('follower', 600) }), gone('c')])
    expect(logScale(far)).toEqual({ from: 500, to: 1000 })
    expect([500, 750, 1000, 1].map((index) => placeOn(logScale(far), index))).toEqual([0, 50, 100, 0])
    expect(far.members.map((one) => lagOf(one, far))).toEqual([0, 400, null])
    expect(logScale(report([gone('a')]))).toEqual({ from: 0, to: 1 })
  })
})

it('describes each alarm, and counts them in the summary', () => {
  const alarms = [
    { kind: 'full', member: 'n1', byHand: false },
    { kind: 'corrupt', member: 'n2', byHand: true },
  ] as const
  const texts = alarmTexts(report([], { alarms, divergence: 'the state differs' }))
  expect(texts).toHaveLength(3)
  expect(texts[1]).toMatch(/\(n2\)\. To clear it: balsactl/)
  expect(summaryOf({ level: 'good', text: 'Fine.' }, texts)).toBe('Fine. 3 alarms.')
  expect(summaryOf({ level: 'good', text: 'Fine.' }, [])).toBe('Fine.')
})
