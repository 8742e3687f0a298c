import { expect, it } from 'vitest'
import { asMemberId, type Configuration, foundingConfiguration } from '../base/types.js'
import type { ClusterView, ListedMember } from './cluster-view.js'
import { RivalWatch } from './rival-watch.js'
import { verdictOf, peersToProbe, type RivalPorts, type OwnCluster } from './rivals.js'

const [SINGLE, LISTED] = [1, 2]
const member = (name: string, id: number) => ({ id: asMemberId(id), name, address: `${name}:1`, clientAddress: '' })
const [a, b, c] = [member('a', 1), member('b', 2), member('c', 3)]
/** The single node keeps its id when it grows. */
const grown = member('a', 9)
const listed = (role: string, met: boolean | undefined, ...members: (typeof a)[]): ListedMember[] =>
  members.map((each) => ({ ...each, role, met }))

const portsOf = (own: typeof a, clusterId: number): RivalPorts => ({
  identity: { clusterId, memberId: own.id },
  name: own.name,
  members: [a, b, c],
  growth: { formerName: 'default', listedClusterId: LISTED },
  discovery: { peers: [a, b, c].filter(({ name }) => name !== own.name), addresses: [own.address] },
})
const ownCluster = (voters: (typeof a)[], learners: (typeof a)[] = [], more: Partial<Configuration> = {}): OwnCluster => ({
  configuration: { ...foundingConfiguration(voters), members: [...voters, ...learners], learners: learners.map(({ id }) => id), ...more },
  established: true,
  hasMet: () => false,
})
const at = (peer: typeof a, view: Partial<ClusterView>) => ({
  ...peer,
  state: { type: 'running', clusterId: LISTED, memberId: peer.id, kind: 'store', established: true, members: [], ...view } as const,
})

const growing = ownCluster([grown], [b, c])
const bootstrapped = { members: [...listed('voter', false, a, b), ...listed('voter', true, c)] }
const growingView = { clusterId: SINGLE, members: [...listed('voter', false, grown), ...listed('learner', false, b, c)] }

it("stops a growing node if a listed peer is in another cluster, and names that cluster's known members", () => {
  expect(verdictOf(portsOf(grown, SINGLE), growing, [at(b, bootstrapped)])).toEqual({ type: 'rival', peers: [b, c] })
  expect(verdictOf(portsOf(grown, SINGLE), growing, [at(b, growingView)])).toBeNull()
})

it('lets a single node grow despite members of a cluster without an election, unless they are a majority', () => {
  const [atB, atC] = [at(b, { ...bootstrapped, established: false }), at(c, { ...bootstrapped, established: false })]
  expect(verdictOf(portsOf(grown, SINGLE), growing, [atB])).toBeNull()
  expect(verdictOf(portsOf(grown, SINGLE), growing, [atB, atC])).toMatchObject({ type: 'rival' })
})

it('distinguishes a second single node from a lagging learner, although both have the same cluster id', () => {
  const named = (name: string) => at(b, { clusterId: SINGLE, members: listed('voter', false, member(name, 9)) })
  expect(verdictOf(portsOf(grown, SINGLE), growing, [named('b')])).toMatchObject({ type: 'rival' })
  expect(verdictOf(portsOf(grown, SINGLE), growing, [named('default')])).toBeNull()
  expect(verdictOf(portsOf(grown, SINGLE), ownCluster([member('default', 9)]), [named('default')])).toMatchObject({ type: 'rival' })
})

it('stops a bootstrapped cluster for a growing single node only if that node will not stop itself', () => {
  const verdict = (view: Partial<ClusterView>) => verdictOf(portsOf(b, LISTED), ownCluster([a, b, c]), [at(a, view)])
  expect(verdict({ ...growingView, yields: true })).toBeNull()
  expect(verdict(growingView)).toEqual({ type: 'rival', peers: [a] })
})

it.each([
  ['other names', listed('learner', false, member('x', 2))],
  ['the same names at other addresses', listed('learner', false, { ...b, address: 'elsewhere:1' })],
  ['the same list and another token', listed('voter', false, a, b, c)],
])('ignores a node of an unrelated cluster that has %s', (_, members) => {
  expect(verdictOf(portsOf(b, LISTED), ownCluster([a, b, c]), [at(a, { clusterId: 5, members })])).toBeNull()
})

it('does not stop a recovered member when it finds the cluster that it was recovered from', () => {
  const recovered = ownCluster([a], [], { removed: [b.id, c.id] })
  for (const role of ['voter', 'learner'])
    expect(verdictOf(portsOf(a, 5), recovered, [at(b, { members: listed(role, true, a, b, c) })])).toBeNull()
  expect(verdictOf(portsOf(a, 5), recovered, [at(b, { members: listed('voter', false, b) })])).toBeNull()
  expect(verdictOf(portsOf(a, 5), recovered, [at(b, bootstrapped)])).toMatchObject({ type: 'rival' })
})

it('invites a member that has seen no election to join the cluster that lists it', () => {
  const unused = { ...ownCluster([a, b, c]), established: false }
  expect(verdictOf(portsOf(b, LISTED), unused, [at(a, growingView)])).toMatchObject({ type: 'invited', id: b.id })
})

it('asks only peers that can be in another cluster', () => {
  const ports = portsOf(grown, SINGLE)
  expect(peersToProbe(ports, growing)).toEqual([b, c])
  expect(peersToProbe(ports, { ...ownCluster([grown, b, c]), hasMet: (id) => id === b.id })).toEqual([c])
  expect(peersToProbe(ports, { ...ownCluster([grown, b], [c]), hasMet: (id) => id === b.id })).toEqual([])
  expect(peersToProbe(ports, ownCluster([grown], [], { removed: [b.id, c.id] }))).toEqual([b, c])
  expect(peersToProbe(ports, ownCluster([grown, member('d', 4)], [], { removed: [b.id, c.id] }))).toEqual([])
})

it('a peer that closes its port to join stops no growing node, but one that connects and cannot be probed does', async () => {
  let state: object = { type: 'undecided', clusterId: LISTED }
  const ports = portsOf(grown, SINGLE)
  const watch = new RivalWatch({ ...ports, discovery: { ...ports.discovery, probe: async () => state } } as never, () => growing)
  const afterHello = async () => {
    watch.onForeignHello({ clusterId: LISTED, memberId: b.id })
    return [await watch.check(), await watch.check()]
  }
  await watch.check()
  state = { type: 'unreachable', reason: 'refused' }
  expect(await afterHello()).toEqual([null, null])
  expect(await afterHello()).toEqual([null, { type: 'rival', peers: [b] }])
})
