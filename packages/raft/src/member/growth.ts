/** Turns a node that has always been alone into the listed cluster, in one membership change. The others join as learners first. */
import type { MembershipChange } from '../core/membership-change.js'
import type { Configuration } from '../types.js'
import type { MemberPorts } from './options.js'

/** Empty unless the member is to grow. */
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
