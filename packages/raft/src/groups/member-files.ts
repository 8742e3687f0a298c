/**
 * The directories of a host's groups. A group's name is its user's text, so it appears in no path.
 *
 *   groups/MEMBER_ID/label    the group's name and the host (member-label.ts)
 *   groups/MEMBER_ID/raft     the data directory of an ordinary member
 *   groups/MEMBER_ID/machine  the state machine's own files
 */
import { asMemberId, formatId, foundingConfiguration, type Member, type MemberId } from '../base/types.js'
import { DurableStorage } from '../log/durable-storage.js'
import { type FoundingState, foundFromState } from '../log/found-from-state.js'
import { findIdentity, IDENTITY_NAME } from '../log/identity-file.js'
import { GROUPS_NAME } from '../member/directory-kind.js'
import { drawId } from '../member/draw-id.js'
import type { HostedMember, ListedGroup } from './group-list.js'
import { writeMemberLabel } from './member-label.js'
import type { HostPorts, OpenedMember } from './ports.js'

type Ports = HostPorts<OpenedMember>

/** A group's first log segment. Later ones grow to the usual size. */
export const FIRST_SEGMENT_BYTES: number = 256 * 1024

export function pathsOf({ directory }: Pick<Ports, 'directory'>, id: MemberId): Readonly<Record<'root' | 'raft' | 'machine', string>> {
  const root = `${directory}/${GROUPS_NAME}/${formatId(id)}`
  return { root, raft: `${root}/raft`, machine: `${root}/machine` }
}

/** Returns the ids of the members that have a directory. */
export async function findMembers(ports: Pick<Ports, 'directory' | 'fileSystem' | 'listFolders'>): Promise<MemberId[]> {
  const path = `${ports.directory}/${GROUPS_NAME}`
  const names = (await ports.fileSystem.exists(path)) ? await ports.listFolders(path) : []
  return names.filter((name) => formatId(Number.parseInt(name, 16)) === name).map((name) => asMemberId(Number.parseInt(name, 16)))
}

export const asMember = ({ id, host }: HostedMember): Member => ({ id, name: host, address: host, clientAddress: '' })

/** The initial members for a founder. Any other member starts without a configuration, and so waits for a leader. */
export const initialMembers = ({ founders }: ListedGroup, id: MemberId): Member[] =>
  founders.some((founder) => founder.id === id) ? founders.map(asMember) : []

/** Returns null if the member has no directory. Throws CORRUPT or IO_ERROR. */
export async function findIncarnation(ports: Ports, id: MemberId): Promise<number | null> {
  return (await findIdentity(ports.fileSystem, pathsOf(ports, id).raft, ports.crc32))?.incarnation ?? null
}

export function labelFiles(ports: Ports, group: string, id: MemberId): Promise<void> {
  const { clusterId: listId, memberId } = ports.link.identity
  const { members } = ports.listReplica().status().configuration
  const address = members.find((member) => member.id === memberId)?.address ?? ''
  const host = { id: memberId, name: ports.name, address, clientAddress: '' }
  return writeMemberLabel(ports, pathsOf(ports, id).root, { group, listId, host })
}

async function makeDirectories(ports: Ports, group: string, id: MemberId): Promise<string> {
  const { raft, machine } = pathsOf(ports, id)
  await ports.fileSystem.makeDirectory(machine)
  await ports.fileSystem.makeDirectory(raft)
  await labelFiles(ports, group, id)
  return raft
}

/** Creates an empty log, unless an earlier attempt has. Returns its incarnation. */
export async function createFiles(ports: Ports, group: ListedGroup, memberId: MemberId): Promise<number> {
  const storage = await DurableStorage.open({
    ...ports,
    directory: await makeDirectories(ports, group.name, memberId),
    identity: { clusterId: group.id, memberId },
    incarnation: drawId(ports.random),
    initialConfiguration: foundingConfiguration(initialMembers(group, memberId)),
    segmentBytes: FIRST_SEGMENT_BYTES,
  })
  await storage.close()
  return storage.incarnation
}

/** Deletes the identity file first. After a crash, a stale list may still show the member, which must not start on a part of its files. */
export async function removeFiles(ports: Ports, id: MemberId): Promise<void> {
  const { fileSystem } = ports
  const { root, raft } = pathsOf(ports, id)
  if (await fileSystem.exists(`${raft}/${IDENTITY_NAME}`)) {
    await fileSystem.remove(`${raft}/${IDENTITY_NAME}`)
    await fileSystem.syncDirectory(raft)
  }
  await ports.removeDirectory(root)
}

/** Writes a state into the directory of one of the group's members, with the incarnation that this member has. */
export async function restoreFiles(ports: Ports, group: ListedGroup, member: HostedMember, state: FoundingState): Promise<void> {
  await foundFromState({
    ...ports,
    directory: await makeDirectories(ports, group.name, member.id),
    identity: { clusterId: group.id, memberId: member.id },
    incarnation: member.incarnation,
    configuration: foundingConfiguration(group.votes.flat().map(asMember)),
    state,
    segmentBytes: FIRST_SEGMENT_BYTES,
  })
}
