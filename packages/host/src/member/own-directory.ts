/** What a member learns from its data directory before it starts. */
import type { Configuration, Storage } from '@balsa/raft'
import type { IncarnationTable } from '@balsa/raft/internal'
import { isLocalHost, parseAddress } from '../net/address.js'
import { DEFAULT_LIMITS } from '../net/peer-context.js'

type Recovered = Pick<Storage, 'recovered'>

const configurationIn = ({ recovered }: Recovered): Configuration =>
  recovered.configurations.at(-1)?.configuration ?? recovered.baseConfiguration

/** How long former peers need to reach this member: their maximum redial backoff, plus a second for the return connection and a message. */
const HEARD_WITHIN_MS = DEFAULT_LIMITS.maxBackoffMs + 1000

/**
 * Returns how long a member that is alone in its configuration waits before it leads.
 * `mayHaveGrown` says whether it would have the same options if its cluster had grown.
 *
 * A member that founded a cluster alone founds it again after losing its disk, even if the cluster has grown since. The other members
 * will reject it, and any writes that it has acknowledged are then lost. It therefore waits for them to connect.
 * - It always waits if it has met a peer that is not in its configuration.
 * - Otherwise it waits only if its log is empty, and its cluster may have grown.
 */
export function aloneAfterMs(storage: Recovered, memory: Pick<IncarnationTable, 'hasOthersThan'>, mayHaveGrown: boolean): number {
  const { members } = configurationIn(storage)
  if (members.length === 0) return 0
  if (memory.hasOthersThan(members.map(({ id }) => id))) return HEARD_WITHIN_MS
  return storage.recovered.lastIndex === 0 && mayHaveGrown ? HEARD_WITHIN_MS : 0
}

/** A library lists the members that it adds, so it waits only at an address that other machines can reach. */
export const isReachable = (address: string): boolean => address !== '' && !isLocalHost(parseAddress(address).host)
