/** Turns a node that has always been alone into the listed cluster, in one membership change. The others join as learners first. */
import type { MembershipChange } from '../core/membership-change.js'
import { BalsaError } from '../errors.js'
import type { Configuration } from '../types.js'
import { describePeer } from './cluster-view.js'
import type { MemberPorts } from './options.js'

/** Empty unless the member is to grow. */
export function growthChanges({ growth, members, name, identity }: MemberPorts, now: Configuration): readonly MembershipChange[] {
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

/** Throws IDENTITY_MISMATCH if the member is to grow and a listed peer already belongs to a cluster. */
export async function refuseRivals(ports: MemberPorts, now: Configuration): Promise<void> {
  if (ports.growth === undefined || growthChanges(ports, now).length === 0) return
  const rivals = (await ports.growth.runningPeers()).map(describePeer).join(', ')
  if (rivals === '') return
  throw new BalsaError('IDENTITY_MISMATCH', `cannot grow the single node in ${ports.directory}: another cluster runs at ${rivals}`, {
    hint: 'Only one instance can bring data. Stop all, move the directories of the others aside and keep them, and start that instance first.',
  })
}
