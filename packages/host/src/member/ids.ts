import { createHash } from 'node:crypto'
import { asMemberId, type Member, type MemberId } from '@balsa/raft'
import { DEFAULT_CLUSTER_TOKEN } from '../net/cluster-token.js'

export interface FoundingMember {
  readonly name: string
  /** The `host:port` at which the other members reach it. */
  readonly address: string
}

/** Hashes the parts to a positive 48-bit ID, which is exact as a number and prints as 12 hexadecimal digits. */
function idOf(parts: readonly string[]): number {
  const hash = createHash('sha256')
  // Length prefixes keep different lists of parts from producing the same bytes.
  for (const part of parts) hash.update(`${Buffer.byteLength(part)}:${part}`)
  return Math.max(1, hash.digest().readUIntBE(0, 6))
}

/** Derives a member's ID from the cluster token and its name, so the ID survives restarts and address changes. */
export const memberIdOf = (token: string, name: string): MemberId => asMemberId(idOf(['member', token, name]))

/** Derives the cluster ID from the token and the member list, so the first handshake detects members with different lists. */
export function clusterIdOf(token: string, members: readonly FoundingMember[]): number {
  const lines = members.map(({ name, address }) => JSON.stringify([name, address]))
  return idOf(['cluster', token, ...lines.sort()])
}

export interface ClusterIdentity {
  readonly clusterId: number
  readonly memberId: MemberId
  /** The initial members, including this one, sorted by name. */
  readonly members: readonly Member[]
}

/** The identity of an unnamed single-member cluster. `openStore` uses it too, so that balsad can open the same directory. */
export const DEFAULT_IDENTITY = { name: 'default', token: DEFAULT_CLUSTER_TOKEN, peerAddress: '127.0.0.1:2380' } as const

/** Returns the IDs and member list of the default single-member cluster. */
export function soleMember(): ClusterIdentity {
  const { name, token, peerAddress: address } = DEFAULT_IDENTITY
  return identityOf(token, name, [{ name, address }])
}

/** Derives the IDs and the initial members. Their client addresses stay empty, because members exchange those when they connect. */
export const identityOf = (token: string, own: string, initial: readonly FoundingMember[]): ClusterIdentity => ({
  clusterId: clusterIdOf(token, initial),
  memberId: memberIdOf(token, own),
  members: initial.map(({ name, address }) => ({ id: memberIdOf(token, name), name, address, clientAddress: '' })),
})
