import { rebaseSnapshot } from '@balsa/machine/internal'
import { crc32 } from '@balsa/raft'
import { foundFromState } from '@balsa/raft/internal'
import { invariant } from '@balsa/util/internal'
import { DiskPort } from '../disk/disk-port.js'
import type { KvMembers } from '../world/kv-members.js'
import type { SimMember } from '../world/sim-member.js'
import { sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'

/** The ways to re-create a cluster with a different history, but the same addresses, member ids and cluster id. */
export const RECREATIONS = ['empty', 'restored', 'rolled back'] as const
export type Recreation = (typeof RECREATIONS)[number]

/** Fills the empty disk of a member. */
export type Image = (member: SimMember) => Promise<void>

const OPERATOR = { alive: true, paused: false, hold: () => undefined }

/** Captures the disk contents from which the cluster will be re-created. */
export async function takeImage(world: World, members: KvMembers, kind: Recreation): Promise<Image> {
  if (kind === 'restored') return backUp(world, members)
  return kind === 'rolled back' ? copyDisks(world) : () => Promise.resolve()
}

/** Copies the disks of all members at one moment, as volume snapshots would. */
function copyDisks(world: World): Image {
  const restores = new Map(world.members.map((member) => [member, member.disk.checkpoint('live')]))
  return async (member) => restores.get(member)?.()
}

/** Takes a backup as `snapshot save` does. The returned image runs the equivalent of `snapshot restore` on a member. */
async function backUp(world: World, { serving }: KvMembers): Promise<Image> {
  const machine = serving.find(({ replica }) => replica.role === 'leader')?.machine
  invariant(machine !== undefined, 'a healed cluster has a leader')
  const { appliedIndex: index, timeMs } = machine
  const saved: Uint8Array[] = []
  for await (const chunk of machine.snapshot()) saved.push(chunk.slice())
  async function* backup(): AsyncGenerator<Uint8Array> {
    yield* saved
  }
  const bump = world.random.bool() ? { bumpRevision: 1000, markCompacted: true, awaitsClockRevision: true } : {}
  return ({ id, disk, diskHooks, random }) =>
    foundFromState({
      ...world.options.storage,
      fileSystem: new DiskPort(world.scheduler, OPERATOR, disk, { ...diskHooks, crashHere: () => false }),
      directory: disk.home,
      crc32,
      identity: { clusterId: world.options.clusterId, memberId: id },
      incarnation: 1 + random.int(2 ** 31),
      configuration: world.founding,
      state: { index, timeMs, chunks: rebaseSnapshot(backup(), bump) },
    })
}

/** Stops all members and starts them from `image`, while clients keep running. Turns off the invariants, which assume a single history. */
export async function recreate(world: World, image: Image): Promise<void> {
  world.stopObserving()
  for (const member of world.members) world.crash(member, 'cluster re-created')
  // Wait until all peer messages in flight have arrived, so that none reaches the re-created cluster.
  await sleep(world, Math.max(0, world.network.latestArrivalMs - world.nowMs) + 1 + world.random.next() * 500)
  for (const member of world.members) {
    member.disk.wipe()
    member.tables.wipe()
    await image(member)
  }
  for (const member of world.members) member.start()
}
