import { asMemberId } from '@balsa/raft'
import { clusterIdOf } from '@balsa/server'
import { expect, it } from 'vitest'
import { readClusterOptions } from '../cluster-options.js'
import { decide, type PeerState } from './discovery.js'

const cluster = readClusterOptions({ id: 'a', members: { a: '127.0.0.1:1', b: '127.0.0.1:2', c: '127.0.0.1:3' } })
const clusterId = clusterIdOf(cluster.token, cluster.founding)
const BOOTSTRAP = { clusterId, memberId: cluster.own.id, members: cluster.founding }
const DOWN: PeerState = { type: 'unreachable', reason: 'refused' }
const EMPTY: PeerState = { type: 'undecided', clusterId }

const decision = (b: PeerState, c: PeerState, { overdue = true, joins = false } = {}) =>
  decide(
    { ...cluster, joins },
    cluster.founding.slice(1).map((member, at) => ({ ...member, state: at === 0 ? b : c })),
    overdue,
  )

it('bootstraps at once with all members, and with a majority only after waiting for the rest', () => {
  expect(decision(EMPTY, EMPTY, { overdue: false })).toEqual(BOOTSTRAP)
  expect(decision(EMPTY, DOWN, { overdue: false })).toContain('c (127.0.0.1:3)')
  expect(decision(EMPTY, DOWN)).toEqual(BOOTSTRAP)
  expect(decision(DOWN, DOWN)).toBe('no quorum; missing b (127.0.0.1:2): refused; c (127.0.0.1:3): refused')
})

it('never bootstraps beside a member that has data or other options, nor when told to join', () => {
  expect(decision(EMPTY, { type: 'starting' })).toContain('c (127.0.0.1:3)')
  expect(decision(EMPTY, { type: 'running', clusterId: 5, members: [] })).toContain("addMember('a', '127.0.0.1:1')")
  expect(decision(EMPTY, { type: 'undecided', clusterId: 5 })).toContain('other members')
  expect(decision(EMPTY, EMPTY, { joins: true })).toContain('no running cluster to join')
})

it('takes the identity that a running cluster lists for its name', () => {
  const members = cluster.founding
  expect(decision(DOWN, { type: 'running', clusterId, members })).toEqual(BOOTSTRAP)
  expect(decision(DOWN, { type: 'running', clusterId: 5, members })).toEqual({ clusterId: 5, memberId: cluster.own.id, members: [] })
  const replacing = [...members, { id: asMemberId(9), name: 'a' }]
  expect(decision(DOWN, { type: 'running', clusterId, members: replacing })).toEqual({ clusterId, memberId: 9, members: [] })
})
