import type { Configuration } from '../base/types.js'
import type { MemberPorts } from './options.js'

/**
 * Returns the configuration from the log, but with this member's new address if a running peer confirms that address.
 *
 * A member whose address changed while it was down still has the old address in its log. If its name changed too, its directory looks
 * like a copy of another member's, and would be refused. Only then are peers probed. If the old address responds, it really is a copy.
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
