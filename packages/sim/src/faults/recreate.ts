import { rebaseSnapshot } from '@balsa/kv'
import { crc32, foundFromState, invariant } from '@balsa/raft'
import { DiskPort } from '../disk/disk-port.js'
import type { KvMembers } from '../world/kv-members.js'
import type { SimMember } from '../world/sim-member.js'
import { sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'

/** How a cluster comes back with another history, under the same addresses, member ids and cluster id. */
export const RECREATIONS = ['empty', 'restored', 'rolled back'] as const
export type Recreation = (typeof RECREATIONS)[number]

/** Fills the empty disk of a member. */
export type Image = (member: SimMember) => Promise<void>

const OPERATOR = { alive: true, paused: false, hold: () => undefined }

/** Captures what the cluster will come back with. */
export async function takeImage(world: World, members: KvMembers, kind: Recreation): Promise<Image> {
  if (kind === 'restored') return backUp(world, members)
  return kind === 'rolled back' ? copyDisks(world) : () => Promise.resolve()
}

/** Like volume snapshots of all members, taken at one moment. */
function copyDisks(world: World): Image {
  const restores = new Map(world.members.map((member) => [member, member.disk.checkpoint('live')]))
  return async (member) => restores.get(member)?.()
}

/** Like `snapshot save`, then `snapshot restore` on every member. */
async function backUp(world: World, { serving }: KvMembers): Promise<Image> {
  const machine = serving.find(({ replica }) => replica.role === 'leader')?.machine
  invariant(machine !== undefined, 'a healed cluster has a leader')
  const { appliedIndex: index, timeMs } = machine
  const saved: Uint8Array[] = []
  for await (const chunk of machine.snapshot()) saved.push(chunk.slice())
  async function* backup(): AsyncGenerator<Uint8Array> {
    yield* saved
  }
  const bump = world.random.bool() ? { bumpRevision: 1000, markCompacted: true } : {}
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

/** Stops all members and starts them from `image`. Clients keep running. The consensus invariants describe one history and end here. */
export async function recreate(world: World, image: Image): Promise<void> {
  world.stopObserving()
  for (const member of world.members) world.crash(member, 'cluster re-created')
  // No peer message outlives the processes at both of its ends.
  await sleep(world, Math.max(0, world.network.latestArrivalMs - world.nowMs) + 1 + world.random.next() * 500)
  for (const member of world.members) {
    member.disk.wipe()
    member.tables.wipe()
    await image(member)
  }
  for (const member of world.members) member.start()
}
