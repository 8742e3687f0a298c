import { sameAddress } from '@balsa/host/internal'
import type { Configuration } from '@balsa/raft'
import type { MemberOptions } from './member-options.js'

/**
 * etcd takes a member's name from its flags at every start, and restore runbooks rely on that. But in a cluster, a new name together with
 * a new address is more likely a copy of a running member's directory, which would vote twice.
 */
export function mayRename(
  { members }: Pick<Configuration, 'members'>,
  own: Pick<MemberOptions, 'name' | 'memberId' | 'advertisePeer' | 'members'>,
): boolean {
  if (members.some(({ name }) => name === own.name)) return false
  const logged = members.find(({ id }) => id === own.memberId)
  // The flags say that the directory's name is that of another member.
  if (own.members.some(({ name }) => name === logged?.name)) return false
  return members.length === 1 || (logged !== undefined && sameAddress(logged.address, own.advertisePeer ?? ''))
}
