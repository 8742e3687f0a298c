import { asMemberId } from '@balsa/raft'
import type { ListedGroup } from '@balsa/raft/internal'
import { expect, it } from 'vitest'
import { groupReport } from './group-report.js'
import { findBehind } from './members-behind.js'
import type { OwnMember } from './own-reports.js'

const HOSTS = ['a', 'b', 'c', 'd']
const on = (host: string) => ({ id: asMemberId(HOSTS.indexOf(host) + 1), host, incarnation: 1 })
const SETTLED: ListedGroup = { id: 1, name: 'acme', founders: [], votes: [[on('a')], [on('b')], [on('c')]] }
const MOVING: ListedGroup = { ...SETTLED, votes: [[on('a')], [on('b')], [on('c'), on('d')]] }

const RUNNING: OwnMember = {
  state: 'running',
  leader: 'a',
  term: 2,
  commitIndex: 9,
  appliedIndex: 9,
  bytes: 100,
  directory: 'x',
  error: null,
}
const without = (state: OwnMember['state']) => ({ state, leader: null, term: null, commitIndex: null, appliedIndex: null, bytes: null })

const judge = (group: ListedGroup, reports: Record<string, Partial<OwnMember>>) =>
  groupReport(group, (id) => ({ ...RUNNING, ...reports[HOSTS[id - 1] ?? ''] }))

it.each([
  ['healthy', 'all follow the leader', SETTLED, {}],
  ['degraded', 'a member knows no leader', SETTLED, { c: { leader: null } }],
  ['degraded', 'a member has stalled', SETTLED, { c: { state: 'stalled' } }],
  ['degraded', 'a host is down', SETTLED, { c: without('unreachable') }],
  ['degraded', "a move's target is down", MOVING, { d: without('unreachable') }],
  ['changing', "a move's target opens", MOVING, { d: without('opening') }],
  ['unavailable', 'all hosts are down', SETTLED, { a: without('unreachable'), b: without('unreachable'), c: without('unreachable') }],
  ['unavailable', 'those that report know no leader', SETTLED, { a: without('too-old'), b: { leader: null }, c: { leader: null } }],
  ['unknown', 'a host is too old', SETTLED, { a: without('too-old') }],
  ['unknown', 'only old hosts may run it', SETTLED, { a: without('too-old'), b: without('too-old'), c: without('unreachable') }],
] as const)('a group is %s if %s', (state, _why, group, reports) => {
  expect(judge(group, reports).state).toBe(state)
})

it('takes the leader from the highest term, the lag from the highest commit index, and the size of the largest copy', () => {
  const { leader, lag, bytes } = judge(SETTLED, { b: { leader: 'b', term: 3, commitIndex: 14, appliedIndex: 14 }, c: { bytes: 300 } })
  expect({ leader, lag, bytes }).toEqual({ leader: 'b', lag: 5, bytes: 300 })
})

/** A busy group: a commits 10,000 entries between two reports. `positionOf` gives the last member's index in each round. */
function behindIn(group: ListedGroup, positionOf: (round: number) => number, timeoutMs = 30_000) {
  let round = 1
  const last = group.votes.flat().at(-1)
  const at = (index: number): OwnMember => ({ ...RUNNING, commitIndex: index, appliedIndex: index })
  const reports = () => new Map(group.votes.flat().map(({ id }) => [id, at(id === last?.id ? positionOf(round) : round * 10_000)]))
  const ask = async () => {
    round++
    return reports()
  }
  return findBehind([group], reports(), ask, performance.now() + timeoutMs)
}

it('finds a member that stays behind, but not one that trails a busy group, is joining, or was not watched for long enough', async () => {
  const [stuck, crawling, ...others] = await Promise.all([
    behindIn(SETTLED, () => 9),
    behindIn(SETTLED, (round) => round),
    behindIn(SETTLED, (round) => (round - 1) * 10_000),
    behindIn(MOVING, () => 9),
    behindIn(SETTLED, () => 9, 1000),
  ])
  expect([stuck, crawling]).toEqual([new Set([on('c').id]), new Set([on('c').id])])
  expect(others.map(({ size }) => size)).toEqual([0, 0, 0])
})
