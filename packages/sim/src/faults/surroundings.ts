/** Faults of a member's environment: wrong wall clocks, programs that hold its files, restarts during a repair, and slow restores. */
import { SeededRandom } from '@balsa/raft'
import type { DiskOperation } from '../disk/disk-port.js'
import type { Plan } from '../swarm/plan.js'
import type { SlowRestore } from '../world/sim-member.js'
import { type Arena, leaderOf } from './fault.js'

export interface Surroundings {
  readonly hasWrongClocks: boolean
  readonly hasPassingErrors: boolean
  readonly crashPerRepairCall: number
  readonly slowRestore: SlowRestore | null
}

/** An offset for the seed, which makes these random draws independent of the run's other draws. */
const STREAM = 0x5a5a_0000
const MIN_CLOCK_ERROR_MS = 20_000
/** About fifty years. */
const MAX_CLOCK_ERROR_MS = 1.6e12
/** The longest durations of transient errors. Each is shorter than the time for which the operation is retried. */
const READS_FAIL_MS = 1500
const CHANGES_FAIL_MS = 5000

export function drawSurroundings({ seed, calm, size, rates, profile, service, core }: Plan): Surroundings {
  const random = new SeededRandom(seed + STREAM)
  const draws = (share: number): boolean => random.bool(share) && !calm
  return {
    // Wrong clocks must stay a minority.
    hasWrongClocks: draws(0.4) && size >= 3 && rates.change === 0 && service !== undefined,
    hasPassingErrors: draws(profile === 'disk' ? 0.7 : 0.2),
    crashPerRepairCall: draws(profile === 'repair' ? 0.7 : 0.4) ? random.pick([0.01, 0.03]) : 0,
    slowRestore: draws(profile === 'snapshots' ? 0.5 : 0)
      ? { awaitsMs: random.pick([0, 20]), blocksMs: random.pick([2, 12, 30]) * core.electionTimeoutMs }
      : null,
  }
}

export function disturbSurroundings(arena: Arena): void {
  const { world, plan } = arena
  const { hasWrongClocks, hasPassingErrors, crashPerRepairCall, slowRestore } = drawSurroundings(plan)
  const random = new SeededRandom(plan.seed + 2 * STREAM)
  const repeat = (meanPauseMs: number, fault: () => void): void =>
    arena.later(2 * meanPauseMs * random.next(), () => {
      fault()
      repeat(meanPauseMs, fault)
    })
  world.crashPerRepairCall = crashPerRepairCall
  for (const member of world.members) member.slowRestore = slowRestore
  if (hasPassingErrors) repeat(1000, () => refuseForAWhile(arena, random))
  if (!hasWrongClocks) return
  const minority = random.shuffle([...world.members]).slice(0, (plan.size - 1) >> 1)
  repeat(1500, () => {
    const victim = random.pick(minority)
    const errorMs = Math.round(random.pick([1, 1, -1, 0]) * MIN_CLOCK_ERROR_MS * (MAX_CLOCK_ERROR_MS / MIN_CLOCK_ERROR_MS) ** random.next())
    victim.clockShape.wallErrorMs = errorMs
    world.coverage.hit('wall clock set')
    world.trace.add(world.nowMs, victim.id, 'wall clock set', 0, 0, 0, `${errorMs} ms ahead`)
    // Sometimes make the victim leader, which is the member that logs the wall time.
    world.scheduler.unsettled = true
    const leader = leaderOf(arena)?.life?.replica
    if (random.bool()) leader?.transferLeadership(victim.id, { timeoutMs: 5000 }).catch(() => undefined)
  })
}

/** Fails some file operations with transient errors, which the member must survive. */
function refuseForAWhile(arena: Arena, random: SeededRandom): void {
  const { world } = arena
  const { id, diskConditions, life } = random.pick(world.members)
  // Skip a member that is still retrying, because two periods of errors in a row could exceed the retry time limit.
  if (diskConditions.refused.length > 0 || (life?.port.refusals.pending ?? 0) > 0) return
  const refused = random.pick<readonly DiskOperation[]>([['read'], ['rename', 'remove'], ['open', 'create', 'rename', 'remove']])
  const forMs = random.next() * (refused.includes('read') ? READS_FAIL_MS : CHANGES_FAIL_MS)
  diskConditions.refused = refused
  world.trace.add(world.nowMs, id, 'fault refuses', 0, Math.round(forMs), 0, refused.join())
  arena.later(forMs, () => (diskConditions.refused = []))
}
