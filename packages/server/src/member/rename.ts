import { sameAddress } from '@balsa/host/internal'
import type { Configuration } from '@balsa/raft'
import type { MemberOptions } from './member-options.js'

/**
 * Whether the member may take a new name from its flags, as etcd does at every start and restore runbooks expect. In a cluster, a new name
 * together with a new address is refused: the directory is probably a copy of a running member's, which would vote twice.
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
