import type { PeerState } from '@balsa/raft/internal'
import { formatAddress, parseAddress } from '../net/address.js'

/**
 * Release 0.1.0 closes the connection when its peer port is probed. If `state` shows that, this probes the member's client port, which by
 * convention is one below the peer port. Returns `state` unless a member is running there.
 */
export async function retryAtClientPort(
  address: string,
  state: PeerState,
  probe: (endpoint: string) => Promise<PeerState>,
): Promise<PeerState> {
  if (state.type !== 'unreachable' || !/hang up|ECONNRESET/.test(state.reason)) return state
  const { host, port } = parseAddress(address)
  const older = await probe(formatAddress({ host, port: port - 1 }))
  return older.type === 'running' ? older : state
}
