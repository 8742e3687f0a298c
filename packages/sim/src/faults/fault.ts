import type { SeededRandom } from '@balsa/raft'
import type { SimStreams } from '../network/sim-streams.js'
import type { FaultName, Plan } from '../swarm/plan.js'
import type { SimMember } from '../world/sim-member.js'
import type { World } from '../world/world.js'
import type { Survival } from './survival.js'

/** The context in which faults run. */
export interface Arena {
  readonly world: World
  readonly streams: SimStreams
  readonly plan: Plan
  readonly random: SeededRandom
  /** Decides which members may be corrupted or lost permanently, so that a quorum always remains. */
  readonly survival: Survival
  /** Incremented whenever the cluster is healed. A change cancels the steps that faults have scheduled. */
  healed: number
  /** Schedules `run`, unless the cluster is healed first. */
  later(delayMs: number, run: () => void): void
  /** Restarts the member after `delayMs`. */
  restartLater(member: SimMember, delayMs: number): void
}

/** Starts one fault and schedules its end. */
export type Fault = (arena: Arena) => void
export type FaultTable = Readonly<Record<FaultName, Fault>>

/** Draws a fault's duration, between 0.5 and 20 election timeouts. */
export function duration(arena: Arena): number {
  const { electionTimeoutMs } = arena.plan.core
  return electionTimeoutMs * 0.5 * 40 ** arena.random.next()
}

export const running = (arena: Arena): SimMember[] => arena.world.members.filter((member) => member.running)

export function leaderOf(arena: Arena): SimMember | undefined {
  return running(arena).find(({ life }) => life?.core?.role === 'leader')
}

/** Cuts each directed link in `pairs` for `forMs`. */
export function cut(arena: Arena, reason: string, pairs: readonly (readonly [number, number])[], forMs: number): void {
  const { world } = arena
  const id = `${reason} ${world.trace.count}`
  world.coverage.hit(`fault ${reason}`)
  world.trace.add(
    world.nowMs,
    0,
    `fault ${reason}`,
    0,
    pairs.length,
    Math.round(forMs),
    pairs.map(([from, to]) => `${from}>${to}`).join(' '),
  )
  for (const [from, to] of pairs) world.network.link(from, to).cuts.add(id)
  arena.later(forMs, () => {
    for (const [from, to] of pairs) world.network.link(from, to).cuts.delete(id)
    world.trace.add(world.nowMs, 0, `end ${reason}`)
  })
}

export function acrossGroups(left: readonly number[], right: readonly number[]): [number, number][] {
  return left.flatMap((a) =>
    right.flatMap((b): [number, number][] => [
      [a, b],
      [b, a],
    ]),
  )
}

export function requestTransfer(arena: Arena, target: SimMember['id']): void {
  arena.world.scheduler.unsettled = true
  leaderOf(arena)
    ?.life?.replica?.transferLeadership(target, { timeoutMs: 5000 })
    .catch(() => undefined)
}
