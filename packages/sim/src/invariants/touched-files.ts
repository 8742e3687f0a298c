/**
 * A drill in which another program removes, replaces or truncates the same kind of file on every running member, as a clean-up job would.
 * No peer has a good copy on disk, so each member must rewrite its own. It runs last, because the other invariants read the disks.
 */
import { encodeCommand } from '@balsa/machine/internal'
import type { SeededRandom } from '@balsa/raft'
import { bytesOf } from '../clients/direct-client.js'
import { converged, describeMembers } from '../swarm/convergence.js'
import type { KvMembers } from '../world/kv-members.js'
import type { SimMember } from '../world/sim-member.js'
import { holdsWithin, outcomeWithin } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { violate } from './violate.js'

const NOTICE_MS = 5000
const RECOVERY_MS = 60_000
const PATTERNS = [
  /^wal-/,
  /^wal-/,
  /^snapshot-\d/,
  /^identity$/,
  /^peers$/,
  /^spare-/,
  /\.seg$/,
  /^MANIFEST$/,
  /^(?:wal|snapshot)-\d|\.seg$/,
]

type Touch = 'removed' | 'replaced' | 'cut'

function touch({ disk, tables, world }: SimMember, pattern: RegExp, how: Touch): void {
  for (const directory of [disk.home, tables.directory].filter((each) => disk.exists(each))) {
    for (const name of disk.list(directory).filter((each) => pattern.test(each))) {
      const path = `${directory}/${name}`
      // The engine's segments are the only copy of its state, so truncating them on every member would really lose data.
      if (how === 'cut' && name.endsWith('.seg')) continue
      world.coverage.hit(`file in use ${how}`)
      if (how === 'cut') disk.file(path)?.resize(0)
      else disk.loseFile(name, directory)
      if (how === 'replaced') disk.create(path)
    }
  }
}

export async function checkTouchedFiles(world: World, members: KvMembers, random: SeededRandom): Promise<void> {
  const isHealthy = (): boolean => converged(world) && members.serving.length === world.members.length
  const acknowledged: string[] = []
  const writeFor = async (ms: number): Promise<void> => {
    for (const untilMs = world.nowMs + ms; world.nowMs < untilMs; await world.run(world.nowMs + random.next() * 200)) {
      const key = `touched/${world.nowMs}`
      const put = encodeCommand({ type: 'put', stamp: null, key: bytesOf(key), value: bytesOf(key) })
      const proposal = members.serving.find(({ replica }) => replica.role === 'leader')?.replica.propose(put)
      if (proposal !== undefined && (await outcomeWithin(world, 1000, proposal)).state === 'fulfilled') acknowledged.push(key)
    }
  }
  await holdsWithin(world, RECOVERY_MS, isHealthy)
  world.stopObserving()
  const how = random.pick(['removed', 'removed', 'replaced', 'cut'] as const)
  const pattern = random.pick(PATTERNS)
  await writeFor(500)
  await world.run(world.nowMs + 1000)
  for (const member of world.members) touch(member, pattern, how)
  // After a truncation, pause the writes: a member can rewrite its log only up to the last committed entry.
  await (how === 'cut' ? world.run(world.nowMs + NOTICE_MS) : writeFor(NOTICE_MS))
  await writeFor(1000)
  for (const member of world.members) world.crash(member, 'after its files were touched', 'power')
  for (const member of world.members) member.start()
  const what = `files that match ${pattern.source} were ${how}`
  if (!(await holdsWithin(world, RECOVERY_MS, isHealthy)))
    violate(world, 'touched-files', `the cluster does not restart after ${what}: ${describeMembers(world)}`)
  for (const { machine, replica } of members.serving.filter(({ life }) => !life.member.isWitness)) {
    const lost = acknowledged.find((key) => machine.query({ type: 'get', key: bytesOf(key) }).record === null)
    if (lost !== undefined) violate(world, 'touched-files', `member ${replica.id} lacks the acknowledged key ${lost} after ${what}`)
  }
}
