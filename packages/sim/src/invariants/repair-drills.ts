/**
 * Drills for repairs whose faults would break the other checks: a diverged member returns wrong results until it detects the divergence,
 * and a corrupted majority cannot survive further faults. They run last, in a healed cluster with a fixed membership and intact disks.
 */
import { encodeCommand } from '@balsa/machine/internal'
import type { SeededRandom } from '@balsa/raft'
import { converged, describeMembers } from '../swarm/convergence.js'
import type { KvMember, KvMembers } from '../world/kv-members.js'
import { holdsWithin, outcomeWithin } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { violate } from './violate.js'

/** The time limit for detecting a divergence: twice the longest interval between state comparisons, plus clock drift. */
const DETECTION_MS = 20_000
const RECOVERY_MS = 60_000

const put = (value: number): Uint8Array =>
  encodeCommand({ type: 'put', stamp: null, key: Uint8Array.of(0x64), value: Uint8Array.of(value) })

async function write(world: World, members: KvMembers): Promise<void> {
  const leader = members.serving.find(({ replica }) => replica.role === 'leader')
  if (leader !== undefined) await outcomeWithin(world, RECOVERY_MS, leader.replica.propose(put(1)))
}

const isHealthy = (world: World, members: KvMembers): boolean => converged(world) && members.serving.length === world.members.length

/** Makes the member apply another command in place of the next one. */
function corruptNextCommand({ machine, life: { member } }: KvMember): void {
  const apply = machine.apply.bind(machine)
  machine.apply = (batch) => {
    machine.apply = apply
    return apply(batch.map((entry) => ({ ...entry, command: put(2) })))
  }
  member.damaged = true
  member.repair.divergedGeneration = member.repair.generation
}

/** Checks that a member whose state diverges from the majority stops, never runs on the same files again, and recovers the right state. */
export async function checkDivergence(world: World, members: KvMembers, random: SeededRandom): Promise<void> {
  await holdsWithin(world, RECOVERY_MS, () => isHealthy(world, members))
  const victim = random.pick(members.serving)
  const { member } = victim.life
  world.coverage.hit(`${victim.replica.role} diverged`)
  corruptNextCommand(victim)
  await write(world, members)
  if (!(await holdsWithin(world, DETECTION_MS, () => !victim.life.alive)))
    violate(world, 'diverged-stops', `member ${member.id} still runs ${DETECTION_MS} ms after it diverged`)
  if (random.bool()) {
    await world.run(world.nowMs + 200 + random.next() * 1500)
    world.crash(member, 'during the repair of its divergence')
    member.start()
  }
  const agree = (): boolean => new Set(members.serving.map(({ machine }) => machine.stateHash)).size === 1
  if (!(await holdsWithin(world, RECOVERY_MS, () => isHealthy(world, members) && agree())))
    violate(world, 'damage-is-repaired', `member ${member.id} has not recovered from its divergence: ${describeMembers(world)}`)
}

/** Checks that the cluster recovers without a log reset when only the member with the shortest log keeps its state. */
export async function checkStateLoss(world: World, members: KvMembers, random: SeededRandom): Promise<void> {
  await holdsWithin(world, RECOVERY_MS, () => isHealthy(world, members))
  const { member: good } = random.pick(members.serving.filter(({ replica }) => replica.role !== 'leader')).life
  const others = world.members.filter((member) => member !== good)
  // Let the good member's last log write finish.
  await world.run(world.nowMs + 100)
  world.crash(good, 'keeps the only good state')
  await write(world, members)
  for (const member of others) world.crash(member, 'may lose its state')
  // Spare a member whose log starts after the good member's log ends, because no repair could fill that gap.
  for (const member of others.filter(({ disk }) => disk.durableLog().snapshotIndex <= good.disk.durableLog().lastIndex)) {
    member.damaged = true
    const { disk, tables } = member
    for (const name of disk.list(tables.directory)) disk.loseFile(name, tables.directory)
    tables.wipe()
  }
  for (const member of random.shuffle([...world.members])) {
    member.start()
    await world.run(world.nowMs + random.next() * 1000)
  }
  // Wait only 10 s. A member that cannot open gives up later than that, so this check is the first to report the failure.
  const haveOpened = await holdsWithin(world, 10_000, () => world.members.every(({ life }) => life?.core))
  const recovers = haveOpened && (await holdsWithin(world, RECOVERY_MS, () => isHealthy(world, members)))
  if (!recovers || others.some(({ repair }) => repair.generation > 0))
    violate(world, 'one-copy-suffices', `the state of member ${good.id} did not repair the others in place: ${describeMembers(world)}`)
}
