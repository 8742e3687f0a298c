import type { Configuration } from '../types.js'
import type { MemberPorts } from './options.js'

/**
 * A member that was down while the cluster changed its peer address still has the old one in its log, so under a new name it looks like
 * a copy of another member's directory. Returns the logged configuration, with the new address if a running peer lists the member there.
 * Probes only if the name would be refused.
 */
export async function withAnnouncedAddress(
  { identity, name, network, discovery }: Pick<MemberPorts, 'identity' | 'name' | 'network' | 'discovery'>,
  logged: Configuration,
): Promise<Configuration> {
  const own = logged.members.find(({ id }) => id === identity.memberId)
  if (discovery === undefined || own === undefined || ['', name].includes(own.name)) return logged
  const movedTo = (address: string): Configuration => ({
    ...logged,
    members: logged.members.map((member) => (member === own ? { ...member, address } : member)),
  })
  const accepted = discovery.addresses.find((address) => network?.mayRename?.(movedTo(address)) === true)
  if (accepted === undefined || network?.mayRename?.(logged) === true) return logged
  const peers = new Set([...logged.members.filter((member) => member !== own), ...discovery.peers].map(({ address }) => address))
  const isSame = discovery.sameAddress ?? Object.is
  for (const state of await Promise.all([...peers].map((address) => discovery.probe(address)))) {
    if (state.type !== 'running' || state.clusterId !== identity.clusterId) continue
    if (state.members.some((member) => member.id !== own.id && member.name === name)) continue
    const listed = state.members.find(({ id }) => id === own.id)
    if (listed !== undefined && isSame(listed.address, accepted)) return movedTo(accepted)
  }
  return logged
}
