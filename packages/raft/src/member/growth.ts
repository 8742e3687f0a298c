/** Turns a single node into the cluster in its member list, with one membership change. The other members join as learners first. */
import type { MembershipChange } from '../core/membership-change.js'
import type { Configuration } from '../base/types.js'
import type { MemberPorts } from './options.js'

/** Returns the changes that grow the single node into the cluster. Empty if the member should not grow. */
export function growthChanges(
  { growth, members, name, identity }: Pick<MemberPorts, 'growth' | 'members' | 'name' | 'identity'>,
  now: Configuration,
): readonly MembershipChange[] {
  const id = identity.memberId
  const wasAlwaysAlone = now.members.length === 1 && now.voters.includes(id) && now.removed.length === 0
  if (growth === undefined || !wasAlwaysAlone || members.length < 2) return []
  const own = members.filter((member) => member.name === name)
  const others = members.filter((member) => member.name !== name)
  return [
    ...own.map((member): MembershipChange => ({ type: 'update', member: { ...member, id } })),
    ...others.map((member): MembershipChange => ({ type: 'add', member, promote: true, witness: false })),
  ]
}
