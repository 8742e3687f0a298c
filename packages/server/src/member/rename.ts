import { sameAddress } from '@balsa/host/internal'
import type { Configuration } from '@balsa/raft'
import type { MemberOptions } from './member-options.js'

/**
 * Whether the member may take a new name from its flags. etcd allows that at every start, and restore procedures rely on it. In a
 * cluster, changing both name and address is refused: the directory is probably a copy, and the copied member would then vote twice.
 */
export function mayRename(
  { members }: Pick<Configuration, 'members'>,
  own: Pick<MemberOptions, 'name' | 'memberId' | 'advertisePeer' | 'members'>,
): boolean {
  if (members.some(({ name }) => name === own.name)) return false
  const logged = members.find(({ id }) => id === own.memberId)
  // Refuse if the flags still list the stored name, because the directory then belongs to that member.
  if (own.members.some(({ name }) => name === logged?.name)) return false
  return members.length === 1 || (logged !== undefined && sameAddress(logged.address, own.advertisePeer ?? ''))
}
