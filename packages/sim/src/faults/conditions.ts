/**
 * Conditions that a member of the healthy majority keeps for a whole majority phase (invariants/majority.ts). Each makes its member a worse
 * leader, but leaves it able to serve.
 */
import type { SeededRandom, SlownessPolicy } from '@balsa/raft'
import { DEFAULT_SLOWNESS } from '@balsa/raft/internal'
import type { Plan } from '../swarm/plan.js'
import { hasSpareCapacity } from '../swarm/spare-capacity.js'
import type { SimMember } from '../world/sim-member.js'
import { GOOD_DISK } from '../world/world.js'
import type { Arena } from './fault.js'

/** Begins a condition, and returns the function that ends it. `other` is a second member of the majority. */
type Condition = (arena: Arena, member: SimMember, other: SimMember) => () => void

/** A quarter of what a member considers ample, in the MiB of the simulated disk. */
const SHORT_MIB = 256
/** A busy event loop is blocked this many times as long as it runs. */
const BLOCKED_RATIO = 30
const MIN_CHUNK_BYTES = 1000

export const slownessOf = (plan: Plan): SlownessPolicy => ({ ...DEFAULT_SLOWNESS, ...plan.slowness })

/** The time in which a member notices that it is slow, and tells its leader. */
export function noticedWithinMs(plan: Plan): number {
  const { windows, windowMs } = slownessOf(plan)
  return (windows + 2) * windowMs
}

/** These delays exceed the thresholds for slowness, unless the election timeout is so short that elections would then fail. */
const syncMs = (plan: Plan): number => Math.min(1.2 * slownessOf(plan).slowDiskMs, 0.5 * plan.core.electionTimeoutMs)
const blockedMs = (plan: Plan): number => Math.min(3 * slownessOf(plan).slowTimerMs, 0.6 * plan.core.electionTimeoutMs)
export const distanceMs = (plan: Plan): number => 0.1 * plan.core.electionTimeoutMs

/** Runs `step` now, and again after each pause that it returns, until the returned function is called. */
export function repeat(arena: Arena, step: () => number): () => void {
  let isStopped = false
  const run = (): void => {
    if (isStopped) return
    arena.world.scheduler.unsettled = true
    arena.later(step(), run)
  }
  run()
  return () => void (isStopped = true)
}

export const CONDITIONS = {
  slowDisk: ({ plan }, { diskConditions }) => {
    diskConditions.syncMinMs = syncMs(plan)
    return () => void (diskConditions.syncMinMs = GOOD_DISK.syncMinMs)
  },
  busyLoop: (arena, member) => {
    const { world, plan } = arena
    const stop = repeat(arena, () => {
      const isBlocked = member.life?.paused === true
      if (isBlocked) world.resume(member)
      else world.pause(member)
      return blockedMs(plan) / (isBlocked ? BLOCKED_RATIO : 1)
    })
    return () => {
      stop()
      world.resume(member)
    }
  },
  unfit: (arena, member) => {
    // The member may still be starting.
    const stop = repeat(arena, () => {
      member.life?.replica?.reportUnfit('a condition of the simulation')
      return arena.plan.core.electionTimeoutMs
    })
    return () => {
      stop()
      member.life?.replica?.reportUnfit(null)
    }
  },
  shortOfSpace: ({ world }, { disk }) => {
    disk.capacityBytes = disk.fileBytes + SHORT_MIB * (world.options.mibBytes ?? Infinity)
    return () => void (disk.capacityBytes = Infinity)
  },
  distant: ({ world, plan }, { id }) => {
    const links = world.members.flatMap((other) => [world.network.link(id, other.id), world.network.link(other.id, id)])
    for (const link of links) link.extraDelayMs = distanceMs(plan)
    return () => {
      for (const link of links) link.extraDelayMs = 0
    }
  },
  cutLink: ({ world: { network } }, member, other) => {
    const links = [network.link(member.id, other.id), network.link(other.id, member.id)]
    for (const { cuts } of links) cuts.add('condition')
    return () => {
      for (const { cuts } of links) cuts.delete('condition')
    }
  },
} satisfies Record<string, Condition>

export type ConditionName = keyof typeof CONDITIONS

/** Draws a pair of conditions under which the plan's cluster can serve. */
export function drawConditions({ world, plan }: Arena, random: SeededRandom): ConditionName[] {
  const names: ConditionName[] = ['unfit', 'cutLink']
  if (world.options.mibBytes !== undefined) names.push('shortOfSpace')
  // Either of the two conditions may delay both the leader's side of a round trip and the follower's.
  const longestMs = Math.max(syncMs(plan), blockedMs(plan), 2 * distanceMs(plan))
  // Job workers keep writing. A slow disk could not create the simulator's tiny log segments fast enough, at five fsyncs each.
  const slowDisk = plan.profile === 'jobs' ? [] : (['slowDisk'] as const)
  // A busy member stores about six chunks a second. With tiny ones, it would not finish a snapshot within the phase.
  const busyLoop = (plan.core.snapshotChunkBytes ?? Infinity) < MIN_CHUNK_BYTES ? [] : (['busyLoop'] as const)
  // A request that a follower forwards takes two such round trips.
  const fitsTimeout = 4 * longestMs < plan.requestTimeoutMs
  if (fitsTimeout && hasSpareCapacity(plan, 2 * longestMs)) names.push(...slowDisk, ...busyLoop, 'distant')
  const first = random.pick(names)
  // Two cuts could split the majority, and two blocks of one event loop would undo each other.
  return [first, random.pick(names.filter((name) => name !== first || (name !== 'cutLink' && name !== 'busyLoop')))]
}
