import { violate } from '../invariants/violate.js'
import type { SimMember } from '../world/sim-member.js'
import type { World } from '../world/world.js'

/** Returns the leader, and the members that must converge: those in its configuration that are not permanently down. */
function expected(world: World): { readonly leader: SimMember | null; readonly members: readonly SimMember[] } {
  let leader: SimMember | null = null
  for (const member of world.members) {
    const core = member.life?.core
    if (core?.role === 'leader' && core.term >= (leader?.life?.core?.term ?? 0)) leader = member
  }
  const configuration = leader?.life?.core?.configuration
  const listed = new Set([...(configuration?.voters ?? []), ...(configuration?.votersOutgoing ?? []), ...(configuration?.learners ?? [])])
  return { leader, members: world.members.filter(({ id, out }) => listed.has(id) && !out) }
}

/** Whether all members follow one leader, and have equal logs that are fully committed and applied. */
export function converged(world: World, ofRunning = false): boolean {
  const { leader, members } = expected(world)
  const core = leader?.life?.core
  if (leader === null || core === undefined || core === null || core.configuration.votersOutgoing.length > 0) return false
  // Not converged while a removed leader still leads, which it does until it has a successor.
  if (!core.configuration.voters.includes(leader.id)) return false
  // Not converged while a data member is joining, because its automatic promotion may replace the leader. Ignore a joining witness, which
  // never replaces the leader, and whose promotion may have to wait for another data member.
  const { joining, witnesses } = core.configuration
  if (joining.some(({ id }) => !witnesses.includes(id) && world.find(id)?.lost === false)) return false
  const { term, lastIndex } = core
  return members.every(({ life }) => {
    if (ofRunning && life === null) return true
    const own = life?.core
    if (own === undefined || own === null || life?.replica === null) return false
    return (
      own.term === term &&
      own.leaderId === leader.id &&
      own.commitIndex === lastIndex &&
      own.lastIndex === lastIndex &&
      own.inner.appliedIndex === lastIndex
    )
  })
}

/** Summarizes every member's state for failure messages. */
export function describeMembers(world: World): string {
  const lines = world.members.map((member) => {
    const { life, id, out, lastError } = member
    const core = life?.core
    const why = lastError === null ? '' : ` (${lastError.code}: ${lastError.message})`
    if (core === undefined || core === null) return `m${id} ${out ? 'out' : life === null ? 'down' : 'starting'}${why}`
    return `m${id} ${core.role} term ${core.term} leader ${core.leaderId ?? '-'} commit ${core.commitIndex} last ${core.lastIndex} applied ${core.inner.appliedIndex}`
  })
  return lines.join('; ')
}

export function checkConverged(world: World): void {
  if (converged(world)) return
  violate(world, 'converges-after-healing', `members still disagree long after all faults were healed: ${describeMembers(world)}`)
}
