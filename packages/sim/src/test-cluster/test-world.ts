/** The simulation behind a test cluster. It is apart from the class, so that `balsa` can export the class without loading the simulator. */
import { BalsaError, type Member } from '@balsa/raft'
import { invariantsOf } from '../invariants/index.js'
import { converged, describeMembers } from '../swarm/convergence.js'
import { memberOf, World } from '../world/world.js'
import { SharedTime } from './shared-time.js'
import type { TestClusterOptions } from './test-cluster.js'
import { TestMachines } from './test-machines.js'

const CLUSTER_ID = 1

export interface TestWorld {
  readonly seed: number
  readonly world: World
  readonly time: SharedTime
  readonly machines: TestMachines
  /** Returns the entry of a member for a membership change. */
  memberOf(id: number): Member
  /** Whether all running members have one leader and equal logs, fully committed and applied. */
  hasConverged(): boolean
  describeMembers(): string
}

/** Creates the world, with members that have not started, on the clock of `beside` if that is given. Throws INVALID for bad options. */
export function createTestWorld(options: TestClusterOptions<unknown, unknown, unknown>, beside?: TestWorld): TestWorld {
  const { size = 3, seed = 1 } = options
  const machines = new TestMachines(options)
  if (!(Number.isInteger(size) && size >= 1 && size <= 7)) throw new BalsaError('INVALID', `a test cluster has 1 to 7 members, not ${size}`)
  const bounds = { maxPendingProposals: Infinity, maxPendingReads: Infinity, maxUncommittedBytes: Infinity, maxCommandBytes: Infinity }
  const world = new World({
    seed,
    size,
    clusterId: CLUSTER_ID,
    core: options.core ?? {},
    snapshots: options.snapshots ?? {},
    limits: options.limits ?? {},
    storage: { segmentBytes: 64 * 1024 },
    network: options.network ?? {},
    disk: {},
    crashStyle: { lost: 0.4, prefix: 0.2, subset: 0.2, torn: 0.2 },
    killShare: 0.3,
    clock: (_member, random) => ({ offsetMs: random.int(1_000_000), rate: 1, turnMs: 0 }),
    sharesTimeWith: beside?.world,
    ...machines.worldOptions,
    observers: [...invariantsOf(bounds).all, ...machines.observers],
  })
  return {
    seed,
    world,
    time: beside?.time ?? new SharedTime(world),
    machines,
    memberOf,
    hasConverged: () => converged(world, true),
    describeMembers: () => describeMembers(world),
  }
}
