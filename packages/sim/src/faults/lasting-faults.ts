/** Faults that a member of the minority keeps for a whole majority phase (invariants/majority.ts). */
import type { Link } from '../network/sim-network.js'
import type { SimMember } from '../world/sim-member.js'
import type { ConditionName } from './conditions.js'
import { type Arena, leaderOf } from './fault.js'

export interface Minority {
  readonly arena: Arena
  readonly members: readonly SimMember[]
  /** One voter of the majority. */
  readonly contact: SimMember
}

type LastingFault = (minority: Minority, victim: SimMember) => void

/** How long a member in a crash loop runs, and how long it is then down. */
const UP_MS = 6000
const DOWN_MS = 1000
export const CRASH_LOOP_MS = UP_MS + DOWN_MS
/** The length of each half of a flapping link's period, in election timeouts. */
const FLAP_TIMEOUTS = 5

const cut = ({ cuts }: Link): void => void cuts.add('lasting')
const loseLarge = (link: Link): void => void (link.mtuBytes = 1400)

/** Returns the links from the victim and to it, except those with the members that `spares` selects. */
function linksOf({ world }: Arena, victim: SimMember, spares: (other: SimMember) => boolean = () => false) {
  const others = world.members.filter((other) => other !== victim && !spares(other))
  const outbound = others.map(({ id }) => world.network.link(victim.id, id))
  const inbound = others.map(({ id }) => world.network.link(id, victim.id))
  return { outbound, inbound, both: [...outbound, ...inbound] }
}

function alternate(arena: Arena, forMs: number, thenMs: number, begin: () => void, then: () => void): void {
  arena.world.scheduler.unsettled = true
  begin()
  arena.later(forMs, () => alternate(arena, thenMs, forMs, then, begin))
}

export const LASTING_FAULTS = {
  mute: ({ arena }, victim) => linksOf(arena, victim).outbound.forEach(cut),
  deaf: ({ arena }, victim) => linksOf(arena, victim).inbound.forEach(cut),
  anyLinks: ({ arena }, victim) =>
    linksOf(arena, victim)
      .both.filter(() => arena.random.bool(0.4))
      .forEach(cut),
  onlyLeader: ({ arena }, victim) => linksOf(arena, victim, (other) => other === leaderOf(arena)).both.forEach(cut),
  oneHealthy: ({ arena, members, contact }, victim) =>
    linksOf(arena, victim, (other) => other === contact || members.includes(other)).both.forEach(cut),
  wrongMtu: ({ arena }, victim) => linksOf(arena, victim).both.forEach(loseLarge),
  wrongMtuOutbound: ({ arena }, victim) => linksOf(arena, victim).outbound.forEach(loseLarge),
  starved: ({ arena }, victim) => {
    for (const link of linksOf(arena, victim).outbound) link.isStarved = true
  },
  fullDisk: (_minority, victim) => void (victim.diskConditions.full = true),
  flaps: ({ arena }, victim) => {
    const { both } = linksOf(arena, victim)
    const halfMs = FLAP_TIMEOUTS * arena.plan.core.electionTimeoutMs
    const set = (change: 'add' | 'delete') => (): void => both.forEach(({ cuts }) => void cuts[change](`flap ${victim.id}`))
    alternate(arena, halfMs, halfMs, set('add'), set('delete'))
  },
  crashLoop: ({ arena }, victim) => {
    const start = (): void => {
      if (!victim.out) victim.start()
    }
    alternate(arena, DOWN_MS, UP_MS, () => arena.world.crash(victim, 'loop'), start)
  },
} satisfies Record<string, LastingFault>

export type LastingFaultName = keyof typeof LASTING_FAULTS

/** A situation that the `majority` profile plays: the fault of the leader, and that of a follower. */
export interface Situation {
  readonly size: number
  readonly leader?: LastingFaultName
  readonly follower?: LastingFaultName
  /** The conditions of the majority's members. */
  readonly conditions?: { readonly leader?: ConditionName; readonly follower?: ConditionName }
}

export const SITUATIONS: readonly Situation[] = [
  { size: 3, leader: 'wrongMtu' },
  { size: 3, follower: 'mute' },
  { size: 5, leader: 'oneHealthy', follower: 'onlyLeader' },
  { size: 5, leader: 'crashLoop', follower: 'onlyLeader' },
  { size: 3, leader: 'deaf' },
  { size: 3, follower: 'flaps' },
  { size: 5, leader: 'starved', follower: 'wrongMtu' },
  { size: 3, follower: 'wrongMtu' },
  { size: 3, leader: 'wrongMtu', conditions: { follower: 'busyLoop' } },
  { size: 3, leader: 'wrongMtuOutbound', conditions: { follower: 'unfit' } },
  { size: 3, leader: 'wrongMtuOutbound' },
  { size: 3, conditions: { leader: 'slowDisk', follower: 'cutLink' } },
  { size: 3, conditions: { leader: 'unfit', follower: 'cutLink' } },
  { size: 3, conditions: { leader: 'busyLoop', follower: 'shortOfSpace' } },
  { size: 5, conditions: { leader: 'slowDisk', follower: 'distant' } },
]
