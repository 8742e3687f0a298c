/**
 * Decides about the directory of a member that a current list does not know. A host that returns with an old copy of its directory has
 * members that it had deleted, and that the list has therefore forgotten. Any other such directory may be the only copy of a group.
 */
import type { MemberId } from '../base/types.js'
import { IDENTITY_NAME } from '../log/identity-file.js'
import { pathsOf, removeFiles } from './member-files.js'
import { readMemberLabel, writeMemberLabel } from './member-label.js'
import type { HostPorts, OpenedMember } from './ports.js'

const HINT = 'If its group is missing, stop the hosts and run balsactl recover --force. Otherwise delete the directory.'

/** Deletes the directory if this list has once recorded the member. Otherwise keeps it, and says so. The member must be closed. */
export async function clearLeftover(ports: HostPorts<OpenedMember>, id: MemberId): Promise<void> {
  const { root, raft } = pathsOf(ports, id)
  if (!(await ports.fileSystem.exists(root))) return
  const label = await readMemberLabel(ports, root)
  // An interrupted deletion leaves no identity file, and perhaps no label.
  const wasListed =
    label === null ? !(await ports.fileSystem.exists(`${raft}/${IDENTITY_NAME}`)) : label.listId === ports.link.identity.clusterId
  // A lone host has no newer list to learn from, so its list must be the older of the two.
  const isAlone = ports.listReplica().status().configuration.members.length === 1
  if (wasListed && !isAlone) return removeFiles(ports, id)
  if (wasListed && label !== null) await writeMemberLabel(ports, root, { ...label, listId: 0 })
  ports.logger.error({ directory: root, group: label?.group, hint: HINT }, `the list of groups does not know ${root}, which is kept`)
}
