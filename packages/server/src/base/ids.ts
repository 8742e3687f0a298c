import { createHash } from 'node:crypto'
import { asMemberId, fromPublicId, BalsaError, type MemberId } from '@balsa/raft'

export { formatId } from '@balsa/raft'
export { drawId } from '@balsa/service'

/** A founding member as the operator names it. */
export interface FoundingMember {
  readonly name: string
  /** `host:port` under which the others reach it. */
  readonly address: string
}

/** 48 bits: positive, exact as a number, and 12 hexadecimal digits to read. */
function idOf(parts: readonly string[]): number {
  const hash = createHash('sha256')
  // Lengths first, so that no two lists of parts give the same bytes.
  for (const part of parts) hash.update(`${Buffer.byteLength(part)}:${part}`)
  return Math.max(1, hash.digest().readUIntBE(0, 6))
}

/** Stable over restarts and address changes: the same token and name always give the same member. */
export const memberIdOf = (token: string, name: string): MemberId => asMemberId(idOf(['member', token, name]))

/** Equal on all founding members exactly when they were told the same members, so a difference is noticed at the first handshake. */
export function clusterIdOf(token: string, members: readonly FoundingMember[]): number {
  const lines = members.map(({ name, address }) => JSON.stringify([name, address]))
  return idOf(['cluster', token, ...lines.sort()])
}

/** The inverse of {@link formatId}. INVALID (refused) for anything else. */
export function parseId(text: string): number {
  const id = /^[0-9a-f]{1,16}$/.test(text) ? Number(fromPublicId(BigInt(`0x${text}`))) : 0
  if (!Number.isSafeInteger(id) || id === 0)
    throw new BalsaError('INVALID', `${JSON.stringify(text)} is not an id: hexadecimal digits, as status shows them`)
  return id
}
