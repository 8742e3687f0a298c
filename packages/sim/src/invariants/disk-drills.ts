/** Drills for disks that fill up, and for a single node that loses its newest checkpoint. They run last, in a healed cluster. */
import { type Command, encodeCommand } from '@balsa/machine/internal'
import type { SeededRandom } from '@balsa/raft'
import { LASTING_MS } from '@balsa/raft/internal'
import { bytesOf } from '../clients/direct-client.js'
import { converged, describeMembers } from '../swarm/convergence.js'
import type { KvMembers } from '../world/kv-members.js'
import type { SimMember } from '../world/sim-member.js'
import { holdsWithin, outcomeWithin } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { violate } from './violate.js'

/** What members count as one MiB in the `space` profile. It puts their thresholds in proportion to the simulated engine's limits. */
export const SMALL_MIB = 4096
const DISK_MIB = 256
const RECOVERY_MS = 60_000

const put = (key: string, bytes: number): Command => ({ type: 'put', stamp: null, key: bytesOf(key), value: new Uint8Array(bytes).fill(1) })

function drillOf(world: World, members: KvMembers) {
  const leader = () => members.serving.find(({ replica }) => replica.role === 'leader')
  const attempt = async (command: Command): Promise<boolean> => {
    const proposal = leader()?.replica.propose(encodeCommand(command))
    const isDone = proposal !== undefined && (await outcomeWithin(world, 1000, proposal)).state === 'fulfilled'
    await world.run(world.nowMs + (isDone ? 20 : 500))
    return isDone
  }
  const commits = async (command: Command): Promise<boolean> => {
    for (const untilMs = world.nowMs + RECOVERY_MS; world.nowMs < untilMs;) if (await attempt(command)) return true
    return false
  }
  const isHealthy = () =>
    converged(world) && members.serving.filter(({ life }) => life.space?.isFull !== true).length === world.members.length
  return { leader, attempt, commits, recovers: () => holdsWithin(world, RECOVERY_MS, isHealthy) }
}

/** Fills disks for a moment or for long, and then writes more than the smallest one holds. */
export async function checkSpace(world: World, members: KvMembers, random: SeededRandom): Promise<void> {
  const { leader, attempt, commits, recovers } = drillOf(world, members)
  const overwrite = put('space', SMALL_MIB)
  const compacted = (): number => Math.max(...members.serving.map(({ machine }) => machine.history.compactedRevision))
  const makeRoom = ({ disk }: SimMember): void => void (disk.capacityBytes = disk.fileBytes + DISK_MIB * SMALL_MIB)
  const fill = async (victims: readonly SimMember[], forMs: number): Promise<void> => {
    const [before, untilMs] = [compacted(), world.nowMs + forMs]
    const what = `${victims.length} of ${world.members.length} disks were full for ${forMs} ms`
    world.coverage.hit(forMs < LASTING_MS ? 'disk full for a moment' : 'disk full for long')
    for (const { disk } of victims) disk.capacityBytes = disk.fileBytes
    for (let count = 0; count < 4 && world.nowMs < untilMs; count++) await attempt(overwrite)
    await world.run(Math.max(world.nowMs, untilMs))
    victims.forEach(makeRoom)
    if (!(await recovers()) || !(await commits(overwrite))) violate(world, 'space-suffices', `no recovery after ${what}`)
    if (compacted() > before && forMs < LASTING_MS) violate(world, 'history-kept', `the history was compacted because ${what}`)
  }
  await recovers()
  for (let count = 0; count < 30; count++) await commits(overwrite)
  world.members.forEach(makeRoom)
  // A fault may have filled a disk just as its member started. That counts as lasting, and so does a shortage that follows it too soon.
  await world.run(world.nowMs + LASTING_MS)
  const some = (): SimMember[] => random.shuffle([...world.members]).slice(0, random.pick([1, 3]))
  await fill(some(), 1000 + random.int(15_000))
  await fill(some(), LASTING_MS + 10_000)
  for (const { disk } of random.shuffle([...world.members]).slice(random.pick([1, 3]))) disk.capacityBytes += 8 * DISK_MIB * SMALL_MIB
  for (let count = 0; count < 1.25 * DISK_MIB; count++) {
    // A state in memory is never compacted early.
    if (world.options.durableState !== true && count % 10 === 0)
      await attempt({ type: 'compact', stamp: null, revision: leader()?.machine.revision ?? 1 })
    if (!(await commits(overwrite))) violate(world, 'space-suffices', `overwriting one key has filled a disk: ${describeMembers(world)}`)
  }
  if (!(await recovers())) violate(world, 'space-suffices', `overwriting one key has filled the smallest disk: ${describeMembers(world)}`)
}

/** Removes the manifest of a single node, or puts an older one in its place. The node must return with every acknowledged write. */
export async function checkRewind(world: World, members: KvMembers, random: SeededRandom): Promise<void> {
  const { leader, commits, recovers } = drillOf(world, members)
  const member = world.member(1)
  const { disk, tables } = member
  const path = `${tables.directory}/MANIFEST`
  const keys: string[] = []
  await recovers()
  const older = random.bool() ? disk.file(path)?.read(0, Infinity) : undefined
  for (let count = 30 + random.int(60); count > 0; count--) if (await commits(put(`rewind/${count}`, 200))) keys.push(`rewind/${count}`)
  world.crash(member, 'loses its manifest')
  member.damaged = true
  disk.loseFile('MANIFEST', tables.directory)
  if (older !== undefined) disk.create(path).write(0, older)
  disk.kill()
  tables.wipe()
  world.crashPerRepairCall = random.pick([0, 0.03])
  member.start()
  if (!(await recovers())) violate(world, 'damage-is-repaired', `the node has not returned to a checkpoint: ${describeMembers(world)}`)
  const lost = keys.find((key) => !leader()?.machine.query({ type: 'get', key: bytesOf(key) }).record)
  if (lost !== undefined) violate(world, 'damage-is-repaired', `the acknowledged key ${lost} is missing after a rewind`)
}
