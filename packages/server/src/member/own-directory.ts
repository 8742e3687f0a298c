/** What the data directory tells a member of itself before it starts. */
import { DEFAULT_LIMITS, isLocalHost, parseAddress } from '@balsa/host'
import type { Configuration, IncarnationTable, Storage } from '@balsa/raft'

type Recovered = Pick<Storage, 'recovered'>

const configurationIn = ({ recovered }: Recovered): Configuration =>
  recovered.configurations.at(-1)?.configuration ?? recovered.baseConfiguration

/** Members call one that is down at least this often; the rest is for being called back, and told. */
const HEARD_WITHIN_MS = DEFAULT_LIMITS.maxBackoffMs + 1000

/**
 * How long a member that is alone by its log keeps still before it leads. Whoever once founded a cluster alone does so again on an empty
 * disk, also when the cluster has grown since: what it acknowledged would be lost as soon as the others refuse it. They call it, and it
 * cannot call them. Nobody waits where nobody can be expected: the log has begun, or other machines were never told how to reach this one;
 * unless somebody has called whom the log does not tell of. `address`: where other members reach this one.
 */
export function aloneAfterMs(storage: Recovered, memory: Pick<IncarnationTable, 'hasOthersThan'>, address: string): number {
  const { members } = configurationIn(storage)
  if (memory.hasOthersThan(members.map(({ id }) => id))) return HEARD_WITHIN_MS
  return storage.recovered.lastIndex > 0 || isLocal(address) ? 0 : HEARD_WITHIN_MS
}

const isLocal = (address: string): boolean => address === '' || isLocalHost(parseAddress(address).host)
