/**
 * Decides about the directory of a member that a current list does not know. A host that returns with an old copy of its directory has
 * members that it had deleted, and that the list has therefore forgotten. Any other such directory may be the only copy of a group.
 *
 * So may one of those: acme has moved from a to b, and then both hosts start from older copies. Host a therefore deletes its copy only
 * once acme serves.
 */
import type { MemberId } from '../base/types.js'
import { IDENTITY_NAME } from '../log/identity-file.js'
import type { ListedGroup } from './group-list.js'
import { pathsOf, removeFiles } from './member-files.js'
import { readMemberLabel, writeMemberLabel } from './member-label.js'
import type { HostPorts, OpenedMember } from './ports.js'

const HINT = 'If its group is missing, stop the hosts and run balsactl recover --force. Otherwise delete the directory.'

export class Leftovers {
  readonly #ports: HostPorts<OpenedMember>
  readonly #untilServing: (group: ListedGroup) => Promise<void>
  readonly #reported = new Set<MemberId>()

  /** `untilServing` rejects if the group does not serve soon. */
  constructor(ports: HostPorts<OpenedMember>, untilServing: (group: ListedGroup) => Promise<void>) {
    this.#ports = ports
    this.#untilServing = untilServing
  }

  /**
   * Deletes the directory if this list has once recorded the member. Otherwise keeps it, and says so. Returns false if it is kept only
   * until its group serves. The member must be closed.
   */
  async clear(id: MemberId): Promise<boolean> {
    const ports = this.#ports
    const { root, raft } = pathsOf(ports, id)
    if (!(await ports.fileSystem.exists(root))) return true
    const label = await readMemberLabel(ports, root)
    // An interrupted deletion leaves no identity file, and perhaps no label.
    const wasListed =
      label === null ? !(await ports.fileSystem.exists(`${raft}/${IDENTITY_NAME}`)) : label.listId === ports.link.identity.clusterId
    // A lone host has no newer list to learn from, so its list must be the older of the two.
    const isAlone = ports.listReplica().status().configuration.members.length === 1
    const isOutdated = wasListed && !isAlone
    if (isOutdated && (await this.#isGoneOrServes(label?.group))) {
      await removeFiles(ports, id)
      return true
    }
    if (wasListed && isAlone && label !== null) await writeMemberLabel(ports, root, { ...label, listId: 0 })
    if (!this.#reported.has(id))
      ports.logger.error({ directory: root, group: label?.group, hint: HINT }, `the list of groups does not know ${root}, which is kept`)
    this.#reported.add(id)
    return !isOutdated
  }

  async #isGoneOrServes(name: string | undefined): Promise<boolean> {
    const group = name === undefined ? undefined : this.#ports.list.groups.get(name)
    try {
      if (group !== undefined) await this.#untilServing(group)
      return true
    } catch {
      return false
    }
  }
}
