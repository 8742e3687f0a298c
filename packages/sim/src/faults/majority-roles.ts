/** Picks the minority of a majority phase (invariants/majority.ts), and the conditions of the other members. */
import { SeededRandom } from '@balsa/raft'
import type { SimMember } from '../world/sim-member.js'
import { type ConditionName, drawConditions } from './conditions.js'
import { SITUATIONS } from './lasting-faults.js'
import type { Nemesis } from './nemesis.js'

/** A prime, which keeps the stream apart from that of the plan. */
const SEED_STRIDE = 104_729

export interface Roles {
  readonly minority: readonly SimMember[]
  readonly conditions: readonly { readonly name: ConditionName; readonly member: SimMember; readonly other: SimMember }[]
}

/** Picks the members that are already lost, and as many others as the cluster can do without. Most often the leader is among them. */
function pickMinority({ world, plan, random, survival }: Nemesis): SimMember[] {
  const { situation } = plan
  const leaders = world.members.filter(({ life }) => life?.core?.role === 'leader')
  const followers = random.shuffle(world.members.filter((member) => member.lives > 0 && !leaders.includes(member)))
  if (situation !== undefined) return [...(situation.leader ? leaders : []), ...followers.slice(0, situation.follower ? 1 : 0)]
  const minority = world.members.filter(({ lost }) => lost)
  for (const member of [...(random.bool(0.7) ? leaders : []), ...followers])
    if (!member.lost && survival.mayDoWithout([...minority, member])) minority.push(member)
  return survival.mayDoWithout(minority) ? minority : []
}

/** Gives the conditions to members of the majority, most often one of them to the leader. */
export function pickRoles(nemesis: Nemesis): Roles {
  const { world, plan, survival } = nemesis
  const minority = pickMinority(nemesis)
  // A stream of its own, so that the seed's faults do not depend on its conditions.
  const random = new SeededRandom(plan.seed * SEED_STRIDE)
  const { situation } = plan
  // The default cool-down makes the phase last much longer, and the `majority` profile covers it.
  const share = plan.slowness.coolDownMs === undefined ? 0.15 : 0.5
  const isDrawn = situation === undefined ? random.bool(share) : plan.seed > SITUATIONS.length
  const names = isDrawn && situation?.conditions === undefined ? drawConditions(nemesis, random) : []
  // A cut link takes the place of a member of the minority.
  if (situation === undefined && names.includes('cutLink') && minority.at(-1)?.lost === false) minority.pop()
  const majority = random.shuffle(world.members.filter((member) => member.lives > 0 && !member.lost && !minority.includes(member)))
  const leader = majority.find(({ life }) => life?.core?.role === 'leader')
  const followers = majority.filter((member) => member !== leader)
  const wanted: (readonly [ConditionName | undefined, SimMember | undefined])[] = [
    [situation?.conditions?.leader, leader],
    [situation?.conditions?.follower, followers[0]],
    ...names.map(
      (name) => [name, random.bool(0.4) ? (leader ?? majority[0]) : majority[random.int(Math.max(1, majority.length))]] as const,
    ),
  ]
  const conditions = wanted.flatMap(([name, member]) => {
    if (name === undefined || member === undefined) return []
    const other = followers.find((follower) => follower !== member) ?? member
    // Raft serves beside a cut link only if it can do without either end.
    const mayCut = other !== member && [member, other].every((end) => survival.mayDoWithout([...minority, end]))
    return name !== 'cutLink' || mayCut ? [{ name, member, other }] : []
  })
  return { minority, conditions: survival.mayDoWithout(minority) ? conditions : [] }
}
