/**
 * The directories of a host's groups. A group's name is its user's text, so it appears in no path.
 *
 *   groups/MEMBER_ID/raft     the data directory of an ordinary member
 *   groups/MEMBER_ID/machine  the state machine's own files
 */
import { formatId, foundingConfiguration, type Member, type MemberId } from '../base/types.js'
import { DurableStorage } from '../log/durable-storage.js'
import { type FoundingState, foundFromState } from '../log/found-from-state.js'
import { findIdentity, IDENTITY_NAME } from '../log/identity-file.js'
import { GROUPS_NAME } from '../member/directory-kind.js'
import { drawId } from '../member/draw-id.js'
import type { HostedMember, ListedGroup } from './group-list.js'
import type { HostPorts, OpenedMember } from './ports.js'

type Ports = Pick<HostPorts<OpenedMember>, 'directory' | 'fileSystem' | 'crc32' | 'random'>

/** A group's first log segment. Later ones grow to the usual size. */
export const FIRST_SEGMENT_BYTES: number = 256 * 1024

export function pathsOf({ directory }: Ports, id: MemberId): Readonly<Record<'root' | 'raft' | 'machine', string>> {
  const root = `${directory}/${GROUPS_NAME}/${formatId(id)}`
  return { root, raft: `${root}/raft`, machine: `${root}/machine` }
}

export const asMember = ({ id, host }: HostedMember): Member => ({ id, name: host, address: host, clientAddress: '' })

/** The initial members for a founder. Any other member starts without a configuration, and so waits for a leader. */
export const initialMembers = ({ founders }: ListedGroup, id: MemberId): Member[] =>
  founders.some((founder) => founder.id === id) ? founders.map(asMember) : []

/** Returns null if the member has no directory. Throws CORRUPT or IO_ERROR. */
export async function findIncarnation(ports: Ports, id: MemberId): Promise<number | null> {
  return (await findIdentity(ports.fileSystem, pathsOf(ports, id).raft, ports.crc32))?.incarnation ?? null
}

async function makeDirectories(ports: Ports, id: MemberId): Promise<string> {
  const { raft, machine } = pathsOf(ports, id)
  await ports.fileSystem.makeDirectory(machine)
  await ports.fileSystem.makeDirectory(raft)
  return raft
}

/** Creates an empty log, unless an earlier attempt has. Returns its incarnation. */
export async function createFiles(ports: Ports, group: ListedGroup, memberId: MemberId): Promise<number> {
  const storage = await DurableStorage.open({
    ...ports,
    directory: await makeDirectories(ports, memberId),
    identity: { clusterId: group.id, memberId },
    incarnation: drawId(ports.random),
    initialConfiguration: foundingConfiguration(initialMembers(group, memberId)),
    segmentBytes: FIRST_SEGMENT_BYTES,
  })
  await storage.close()
  return storage.incarnation
}

/** Deletes the identity file first. After a crash, a stale list may still show the member, which must not start on a part of its files. */
export async function removeFiles(ports: Ports & Pick<HostPorts<OpenedMember>, 'removeDirectory'>, id: MemberId): Promise<void> {
  const { fileSystem } = ports
  const { root, raft } = pathsOf(ports, id)
  if (await fileSystem.exists(`${raft}/${IDENTITY_NAME}`)) {
    await fileSystem.remove(`${raft}/${IDENTITY_NAME}`)
    await fileSystem.syncDirectory(raft)
  }
  await ports.removeDirectory(root)
}

/** Writes a state into the directory of the first of `members`, with the incarnation that this member has. */
export async function restoreFiles(
  ports: Ports,
  clusterId: number,
  members: readonly [HostedMember, ...HostedMember[]],
  state: FoundingState,
): Promise<void> {
  const [{ id: memberId, incarnation }] = members
  await foundFromState({
    ...ports,
    directory: await makeDirectories(ports, memberId),
    identity: { clusterId, memberId },
    incarnation,
    configuration: foundingConfiguration(members.map(asMember)),
    state,
    segmentBytes: FIRST_SEGMENT_BYTES,
  })
}
