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

/** What each report means. `speed` orders the members that can commit. */
export const MEANING: Readonly<Record<Health, { readonly fitness: Fitness; readonly canCommit: boolean; readonly speed: number }>> = {
  healthy: { fitness: 'fit', canCommit: true, speed: 3 },
  unknown: { fitness: 'unknown', canCommit: true, speed: 2 },
  slow: { fitness: 'reluctant', canCommit: true, speed: 1 },
  reportedUnfit: { fitness: 'reluctant', canCommit: true, speed: 0 },
  largeMessagesLost: { fitness: 'cannotLead', canCommit: false, speed: 0 },
  fullDisk: { fitness: 'cannotWrite', canCommit: false, speed: 0 },
  stalledDisk: { fitness: 'cannotWrite', canCommit: false, speed: 0 },
  unhealthy: { fitness: 'unknown', canCommit: false, speed: 0 },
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
  /** Higher if the application prefers it as the leader. */
  readonly priority: number
  readonly matchIndex: LogIndex
}

/** The criteria of the order. Each counts only if those before it are equal. */
const CRITERIA = {
  ability: ({ health }: Standing): number => Number(MEANING[health].canCommit),
  log: ({ isCurrent }: Standing): number => Number(isCurrent),
  reach: ({ reach }: Standing): number => reach,
  space: ({ hasSpace }: Standing): number => Number(hasSpace),
  speed: ({ health }: Standing): number => MEANING[health].speed,
  priority: ({ priority }: Standing): number => priority,
}

export type Criterion = keyof typeof CRITERIA
const IN_ORDER = Object.keys(CRITERIA) as readonly Criterion[]

/** Returns the first criterion by which two members differ, and by how much the first is ahead. */
function compare(one: Standing, other: Standing): { readonly by: Criterion; readonly margin: number } {
  const by = IN_ORDER.find((criterion) => CRITERIA[criterion](one) !== CRITERIA[criterion](other)) ?? 'priority'
  return { by, margin: CRITERIA[by](one) - CRITERIA[by](other) }
}

/** Returns why the peer would be a better leader, or null if it would not. */
export function advantageOf(peer: Standing, leader: Standing): Criterion | null {
  if (!MEANING[peer.health].canCommit) return null
  const { by, margin } = compare(peer, leader)
  // A member that is reported unfit takes over only to end an outage.
  if (peer.health === 'reportedUnfit' && by !== 'ability') return null
  // Unknown speed lies between slow and healthy, and may turn out to be either.
  if (by === 'speed' && (peer.health !== 'healthy' || leader.health === 'unknown')) return null
  if (by === 'priority' && peer.health !== 'healthy') return null
  return margin > 0 ? by : null
}

/** Returns the first of the peers in the order. With a `leader`, only a peer that is better than it. Null if there is none. */
export function pickSuccessor(peers: readonly Standing[], leader: Standing | null): Standing | null {
  const candidates = peers.filter((peer) => leader === null || advantageOf(peer, leader) !== null)
  return candidates.sort((one, other) => compare(other, one).margin || other.matchIndex - one.matchIndex)[0] ?? null
}
