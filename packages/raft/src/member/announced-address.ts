import type { Configuration } from '../types.js'
import type { MemberPorts } from './options.js'

/**
 * Returns the logged configuration, with this member's new address if a running peer lists the member there. A member that was down when
 * its address changed still has the old one in its log, so under a new name its directory looks like a copy of another member's. It really
 * is a copy if the member still responds at the old address. Peers are probed only if the name would otherwise be refused.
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
  const addresses = new Set([...logged.members, ...discovery.peers].map(({ address }) => address))
  const isSame = discovery.sameAddress ?? Object.is
  const responses = await Promise.all([...addresses].map(async (address) => ({ address, state: await discovery.probe(address) })))
  const running = responses.flatMap(({ address, state }) =>
    state.type === 'running' && state.clusterId === identity.clusterId ? [{ address, state }] : [],
  )
  const atOld = running.find(({ address }) => address === own.address)?.state
  if (atOld?.members.some(({ id, address }) => id !== own.id && isSame(address, own.address)) === false) return logged
  for (const { state } of running) {
    if (state.members.some((member) => member.id !== own.id && member.name === name)) continue
    const listed = state.members.find(({ id }) => id === own.id)
    if (listed !== undefined && isSame(listed.address, accepted)) return movedTo(accepted)
  }
  return logged
}
