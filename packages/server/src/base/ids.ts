import { createHash } from 'node:crypto'
import { asMemberId, type MemberId } from '@balsa/raft'

export { formatId } from '@balsa/raft'
export { drawId } from '@balsa/service/internal'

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
