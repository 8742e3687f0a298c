import type { SeededRandom } from '@balsa/raft'
import { invariantsOf } from '../invariants/index.js'
import type { Life, Service, SimMember } from '../world/sim-member.js'
import { World } from '../world/world.js'

const UNBOUNDED = { maxPendingProposals: Infinity, maxPendingReads: Infinity, maxUncommittedBytes: Infinity, maxCommandBytes: Infinity }

/** Starts three members whose clocks have different offsets and rates, so that cluster time must carry over between leaders. */
export function openWorld(seed: number, maxLogBytes: number, service: (life: Life) => Service): World {
  const world = new World({
    seed,
    size: 3,
    clusterId: 1,
    core: { electionTimeoutMs: 400, heartbeatIntervalMs: 50 },
    snapshots: { maxLogBytes, trailingEntries: 5 },
    limits: {},
    storage: { segmentBytes: 64 * 1024 },
    network: {},
    disk: {},
    crashStyle: { lost: 0.4, prefix: 0.2, subset: 0.2, torn: 0.2 },
    killShare: 0.3,
    clock: (_member, random) => ({ offsetMs: random.int(1_000_000), rate: 0.98 + random.next() * 0.04, turnMs: 0 }),
    service,
    observers: invariantsOf(UNBOUNDED).all,
  })
  for (const member of world.members) member.start()
  return world
}

const ALWAYS = { alive: true, paused: false, hold: () => undefined }

/** Repeatedly crashes, pauses or partitions one member for a while: the leader, the member that `preferred` returns, or a random one. */
export function disturb(world: World, random: SeededRandom, preferred: () => SimMember | undefined): void {
  const leader = world.members.find(({ life }) => life?.core?.role === 'leader')
  const member = [leader, preferred(), undefined][random.int(3)] ?? world.members[random.int(world.members.length)]
  const durationMs = 50 + random.next() ** 2 * 4000
  if (member !== undefined) {
    const chosen = random.int(3)
    if (chosen === 0) world.crash(member, 'test')
    else if (chosen === 1) world.pause(member)
    else for (const other of world.members) cut(world, member.id, other.id)
    world.scheduler.after(durationMs, ALWAYS, () => {
      world.network.heal()
      if (chosen === 0) member.start()
      else world.resume(member)
    })
  }
  world.scheduler.after(durationMs + 300 + random.next() * 1500, ALWAYS, () => disturb(world, random, preferred))
}

function cut(world: World, from: number, to: number): void {
  if (from === to) return
  world.network.link(from, to).cuts.add('test')
  world.network.link(to, from).cuts.add('test')
}

/** Advances time to `untilMs`, and calls `check` every `everyMs`. */
export async function passTime(world: World, untilMs: number, everyMs: number, check: () => void = () => undefined): Promise<void> {
  while (world.nowMs < untilMs) {
    world.scheduler.unsettled = true
    await world.run(world.nowMs + everyMs)
    check()
  }
}
