/**
 * Carries out a plan of recovery-plan.ts on the directories of stopped hosts. If it is interrupted, a new plan finishes the work: each
 * copy has its label before any list is replaced, and a host whose list is missing refuses to start.
 */
import { foundFromState } from '../log/found-from-state.js'
import { IDENTITY_NAME } from '../log/identity-file.js'
import { PEERS_NAME } from '../log/incarnation-table.js'
import { refoundStore } from '../log/refound.js'
import { writeLabel } from '../member/directory-kind.js'
import { drawId } from '../member/draw-id.js'
import type { Random } from '../ports/clock.js'
import { encodeJson, type ListSnapshot } from './group-list.js'
import { FIRST_SEGMENT_BYTES, pathsOf } from './member-files.js'
import { writeMemberLabel } from './member-label.js'
import type { HostRecovery, RecoveredGroup, SurvivingHost } from './recovery-plan.js'

interface Settings {
  readonly random: Random
  /** The length of the list's log segments. Default: the usual one. */
  readonly segmentBytes?: number
}

/** Returns the cluster id of the new list. The old hosts cannot connect to it. */
export async function recoverHosts(plan: HostRecovery, settings: Settings): Promise<number> {
  for (const group of plan.groups) await recoverGroup(group, plan.formerId)
  const clusterId = drawId(settings.random)
  for (const host of plan.survivors) await replaceList(host, plan, clusterId, settings)
  return clusterId
}

async function recoverGroup({ listed, kept, unused, forced }: RecoveredGroup, listId: number): Promise<void> {
  for (const { root, host } of [...kept, ...unused])
    await writeMemberLabel(host.files, root, { group: listed.name, listId, host: host.member })
  const [copy, holder] = [kept[0], listed.votes[0]?.[0]]
  if (forced === null || copy === undefined || holder === undefined) return
  await refoundStore({
    ...copy.host.files,
    directory: pathsOf(copy.host.files, holder.id).raft,
    identity: { clusterId: listed.id, memberId: holder.id },
    incarnation: holder.incarnation,
    configuration: forced,
    segmentBytes: FIRST_SEGMENT_BYTES,
  })
}

async function replaceList({ files, member }: SurvivingHost, plan: HostRecovery, clusterId: number, settings: Settings): Promise<void> {
  const { fileSystem, directory } = files
  const { random, ...storage } = settings
  for (const name of [IDENTITY_NAME, PEERS_NAME]) {
    if (await fileSystem.exists(`${directory}/${name}`)) await fileSystem.remove(`${directory}/${name}`)
  }
  await fileSystem.syncDirectory(directory)
  const incarnation = drawId(random)
  await writeLabel(files, { kind: 'host', incarnation, owner: '' })
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield encodeJson({ groups: plan.groups.map(({ listed }) => listed) } satisfies Partial<ListSnapshot>)
  }
  await foundFromState({
    ...files,
    ...storage,
    identity: { clusterId, memberId: member.id },
    incarnation,
    configuration: plan.configuration,
    state: { index: plan.index, timeMs: 0, chunks: chunks() },
  })
}
