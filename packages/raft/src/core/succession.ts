/**
 * The order of the members as leaders. Every handover picks its target here.
 *
 * The order depends only on each member's own facts, not on who compares them, and a leader hands over of its own accord only to a member
 * that is strictly ahead of it. On unchanged facts, leadership therefore cannot circle.
 */
import type { LogIndex, MemberId } from '../base/types.js'
import type { Health } from './messages.js'

/** How well a member could lead. `reluctant`: it would rather not. `unknown`: it has not measured itself yet, or gives no details. */
export type Fitness = 'fit' | 'reluctant' | 'cannotLead' | 'cannotWrite' | 'unknown'

/**
 * What each report means. A member that is reported unfit can still commit, so it ranks above one that cannot, and is the last resort.
 * A member whose large messages are lost commits as little as one that cannot write.
 */
export const MEANING: Readonly<Record<Health, { readonly fitness: Fitness; readonly ability: number; readonly speed: number }>> = {
  healthy: { fitness: 'fit', ability: 2, speed: 2 },
  unknown: { fitness: 'unknown', ability: 2, speed: 1 },
  slow: { fitness: 'reluctant', ability: 2, speed: 0 },
  reportedUnfit: { fitness: 'cannotLead', ability: 1, speed: 0 },
  largeMessagesLost: { fitness: 'cannotLead', ability: 0, speed: 0 },
  fullDisk: { fitness: 'cannotWrite', ability: 0, speed: 0 },
  stalledDisk: { fitness: 'cannotWrite', ability: 0, speed: 0 },
  unhealthy: { fitness: 'unknown', ability: 0, speed: 0 },
}

/** The facts about one member that may lead. */
export interface Standing {
  readonly id: MemberId
  readonly health: Health
  /** Whether it would have the whole log within the time of a transfer. */
  readonly isCurrent: boolean
  /** Higher if it reaches more voters, or as many voters and more learners. */
  readonly reach: number
  /** False if a peer needs a copy of the state, and this member's disk has no space for one. */
  readonly hasSpace: boolean
  readonly matchIndex: LogIndex
}

/** The criteria of the order. Each counts only if those before it are equal. */
const CRITERIA = {
  ability: ({ health }: Standing): number => MEANING[health].ability,
  log: ({ isCurrent }: Standing): number => Number(isCurrent),
  reach: ({ reach }: Standing): number => reach,
  space: ({ hasSpace }: Standing): number => Number(hasSpace),
  speed: ({ health }: Standing): number => MEANING[health].speed,
}

export type Criterion = keyof typeof CRITERIA
const IN_ORDER = Object.keys(CRITERIA) as readonly Criterion[]

/** Returns the first criterion by which two members differ, and by how much the first is ahead. */
function compare(one: Standing, other: Standing): { readonly by: Criterion; readonly margin: number } {
  const by = IN_ORDER.find((criterion) => CRITERIA[criterion](one) !== CRITERIA[criterion](other)) ?? 'speed'
  return { by, margin: CRITERIA[by](one) - CRITERIA[by](other) }
}

/** Returns why the peer would be a better leader, or null if it would not. */
export function advantageOf(peer: Standing, leader: Standing): Criterion | null {
  if (CRITERIA.ability(peer) === 0) return null
  const { by, margin } = compare(peer, leader)
  // Unknown speed lies between slow and healthy, and may turn out to be either.
  return margin >= (by === 'speed' ? 2 : 1) ? by : null
}

/** Returns the first of the peers in the order. With a `leader`, only a peer that is better than it. Null if there is none. */
export function pickSuccessor(peers: readonly Standing[], leader: Standing | null): Standing | null {
  const candidates = peers.filter((peer) => leader === null || advantageOf(peer, leader) !== null)
  return candidates.sort((one, other) => compare(other, one).margin || other.matchIndex - one.matchIndex)[0] ?? null
}
