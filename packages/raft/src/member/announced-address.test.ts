import { expect, it } from 'vitest'
import { foundingConfiguration } from '../index.js'
import { asMemberId, type Configuration } from '../base/types.js'
import { withAnnouncedAddress } from './announced-address.js'
import type { ClusterView, PeerState } from './cluster-view.js'
import type { Discovery, MemberNetwork } from './options.js'

const members = ['a', 'b', 'c'].map((name, at) => ({ id: asMemberId(at + 1), name, address: `${name}:1`, clientAddress: '' }))
const ownAddress = (configuration: Configuration) => configuration.members[0]?.address
const running = (address: string, clusterId = 7, secondName = 'b'): { type: 'running' } & ClusterView => ({
  type: 'running',
  clusterId,
  memberId: asMemberId(2),
  kind: 'store',
  established: true,
  members: members.map((member, at) => ({ ...member, role: 'voter', ...[{ address }, { name: secondName }][at] })),
})

const DOWN: PeerState = { type: 'unreachable', reason: 'down' }

async function start(name: string, state: PeerState, atOldAddress: PeerState = DOWN) {
  const asked: string[] = []
  const discovery: Discovery = {
    peers: [],
    addresses: ['new:1'],
    probe: async (address) => (asked.push(address), { 'a:1': atOldAddress, 'c:1': state }[address] ?? DOWN),
    announceData: async () => async () => undefined,
  }
  const network = { mayRename: (configuration) => ownAddress(configuration) === 'new:1' } as MemberNetwork
  const identity = { clusterId: 7, memberId: asMemberId(1) }
  return { address: ownAddress(await withAnnouncedAddress({ identity, name, network, discovery }, foundingConfiguration(members))), asked }
}

it.each([
  ['lists the member at the new address', running('new:1'), 'new:1'],
  ['lists it at the old address', running('a:1'), 'a:1'],
  ['is of another cluster', running('new:1', 8), 'a:1'],
  ['has another member with the new name', running('new:1', 7, 'd'), 'a:1'],
  ['is starting', { type: 'starting' } as const, 'a:1'],
])('adopts a new address only if a peer confirms it: the peer %s', async (_name, state, address) =>
  expect(await start('d', state)).toEqual({ address, asked: ['a:1', 'b:1', 'c:1'] }),
)

it('treats the directory as a copy while the member still runs at its old address', async () => {
  const moved = running('new:1')
  const addressWith = async (atOldAddress: PeerState) => (await start('d', moved, atOldAddress)).address
  expect(await addressWith(moved)).toBe('a:1')
  expect(await addressWith(running('a:1', 8))).toBe('new:1')
  const successor = moved.members.map((member) => (member.name === 'b' ? { ...member, address: 'a:1' } : member))
  expect(await addressWith({ ...moved, members: successor })).toBe('new:1')
})

it('does not probe peers if the name is unchanged', async () =>
  expect(await start('a', running('new:1'))).toEqual({ address: 'a:1', asked: [] }))
