/** The hosts, as this host's member of the list of groups and its connections show them. */
import type { MemberId } from '../base/types.js'
import type { Candidate } from './placement.js'
import type { HostPorts, OpenedMember } from './ports.js'

type Ports = Pick<HostPorts<OpenedMember>, 'link' | 'list' | 'listReplica'>

export function idsOf(ports: Ports, hosts: readonly string[]): MemberId[] {
  const { members } = ports.listReplica().status().configuration
  return members.flatMap(({ id, name }) => (hosts.includes(name) ? id : []))
}

export function isHostUp({ link }: Ports, host: string): boolean {
  const id = link.hostNamed(host)
  return id !== undefined && link.versionOf(id) !== null
}

/** The hosts that have joined, and are neither drained nor being removed. A host that was added gets its vote only once it runs. */
export function candidatesOf(ports: Ports): Candidate[] {
  const { list } = ports
  const { members, voters } = ports.listReplica().status().configuration
  const joined = members.flatMap(({ id, name }) => (voters.includes(id) ? name : []))
  const open = joined.filter((host) => !list.isDrained(host) && list.leaving(idsOf(ports, [host])) === undefined)
  return open.map((host) => ({ host, isUp: isHostUp(ports, host) }))
}
