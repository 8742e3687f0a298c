import type { SimMember } from '../world/sim-member.js'
import { violate } from './violate.js'

/**
 * Checks at each checkpoint that the durable state is not ahead of the durable log. Such a state would be indistinguishable from a state
 * whose log was replaced (see the engine's DurableState).
 */
export function checkBehindLog(member: SimMember, appliedIndex: number): void {
  const { lastIndex, snapshotIndex } = member.disk.durableLog()
  if (appliedIndex <= Math.max(lastIndex, snapshotIndex) || member.damaged || !member.world.isObserved) return
  violate(
    member.world,
    'durable-state',
    `the state on the disk of member ${member.id} holds entry ${appliedIndex}, its log ends at ${lastIndex}, its snapshot at ${snapshotIndex}`,
  )
}
