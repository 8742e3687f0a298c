/**
 * The faults of hosts that break Raft's assumptions, so the invariants stop watching the list of groups. They strike hosts that have
 * settled, where every member has every acknowledged write. The groups' records therefore still hold.
 */
import { asMemberId, crc32, type SeededRandom } from '@balsa/raft'
import { type ListedGroup, planHostRecovery, recoverHosts, surveyHost } from '@balsa/raft/internal'
import { DiskPort } from '../disk/disk-port.js'
import { violate } from '../invariants/violate.js'
import type { SimMember } from '../world/sim-member.js'
import type { World } from '../world/world.js'
import type { GroupRecords } from './group-records.js'
import { FAILING } from './sim-host.js'

const OPERATOR = { alive: true, paused: false, hold: () => undefined }

/** Copies a host's directory. Returns a function that restarts the host on that copy. */
export function keepOldDirectory(world: World, host: SimMember): () => void {
  const putBack = host.disk.checkpoint()
  return () => {
    world.stopObserving()
    world.crash(host, 'gets an old directory')
    putBack()
    host.damaged = true
    host.start()
    world.coverage.hit('host returned with an old directory')
  }
}

/** Loses most hosts for good, runs the equivalent of `balsactl recover` on the others, and starts them. Returns the survivors' names. */
export async function loseMostHosts(records: GroupRecords, groups: readonly ListedGroup[], random: SeededRandom): Promise<string[]> {
  const { world } = records
  const hosts = random.shuffle(world.members.filter(({ out }) => !out))
  const survivors = hosts.slice(0, 1 + random.int(hosts.length >> 1))
  const names = survivors.map(({ listedId }) => `m${listedId}`)
  world.stopObserving()
  for (const host of hosts) {
    host.out = true
    world.crash(host, survivors.includes(host) ? 'stopped for a recovery' : 'lost')
  }
  const surveyed = survivors.map(({ disk, diskHooks }) => {
    const fileSystem = new DiskPort(world.scheduler, OPERATOR, disk, { ...diskHooks, crashHere: () => false })
    return surveyHost({ fileSystem, directory: disk.home, crc32, listFolders: async (path) => disk.foldersIn(path) })
  })
  const plan = planHostRecovery(await Promise.all(surveyed), { random, force: false, idOf: (name) => asMemberId(Number(name.slice(1))) })
  for (const group of groups) {
    const recovered = plan.groups.find(({ listed }) => listed.name === group.name)
    // The failing group may have lost its majority before a new member had received anything.
    const hasCopy = group.name !== FAILING && group.votes.flat().some(({ host }) => names.includes(host))
    if (recovered === undefined && (hasCopy || !plan.lostGroups.includes(group.name)))
      violate(world, 'recovery-keeps-groups', `the recovery on ${names.join()} ${hasCopy ? 'loses' : 'does not name'} ${group.name}`)
    if (recovered !== undefined) records.byId.set(recovered.listed.id, records.of(group))
    world.coverage.hit(recovered === undefined ? 'group lost' : recovered.forced === null ? 'group continued' : 'group forced anew')
  }
  await recoverHosts(plan, { random, ...world.options.storage })
  for (const host of survivors) {
    // The world knows only the first cluster's id, which it would demand of a host that may replace itself.
    Object.assign(host, { out: false, replacesLostDisk: false })
    host.start()
  }
  world.coverage.hit('most hosts lost')
  return names
}
