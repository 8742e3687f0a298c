import { type DialOptions, httpGet } from '@balsa/node/internal'
import type { PeerReplication } from '@balsa/raft'

/** The response of a member's /status page. Other fields are passed through to JSON output. */
export interface MemberReport {
  readonly clusterId: string
  readonly memberId: string
  readonly name: string
  readonly version: string
  readonly clusterVersion?: number
  readonly maxClusterVersion?: number
  readonly role: string
  readonly term: number
  readonly leaderId: string | null
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly lastIndex: number
  readonly keys: number
  readonly logBytes: number
  /** Free space on the data directory's disk. Null or absent if unknown. */
  readonly diskFreeBytes?: number | null
  readonly storage?: { readonly diskFull: boolean; readonly lastCorruption: string | null }
  readonly ready: boolean
  readonly reason: string
  readonly stateHash: string
  readonly stateHashIndex: number
  /** Set if the member has detected that another member's state differs from its own. */
  readonly divergence?: { readonly text: string } | null
  /** The leader's view of the others. */
  readonly peers?: readonly (Pick<PeerReplication, 'snapshot'> & { readonly id: string })[]
  readonly members: readonly {
    readonly id: string
    readonly name: string
    readonly address: string
    readonly clientAddress: string
    readonly role?: string
  }[]
}

export interface EndpointReport {
  /** Empty when the member is known but its client address is not. */
  readonly endpoint: string
  readonly name: string
  readonly status: MemberReport | null
  /** Why there is no status. */
  readonly error: string | null
}

const NUMBERS = ['term', 'commitIndex', 'appliedIndex', 'lastIndex', 'keys', 'logBytes', 'stateHashIndex'] as const
const TEXTS = ['clusterId', 'memberId', 'name', 'version', 'role', 'reason', 'stateHash'] as const

/** Checks the shape of a response, since the endpoint may not be a Balsa member. */
function isReport(value: unknown): value is MemberReport {
  if (typeof value !== 'object' || value === null) return false
  const fields = new Map<string, unknown>(Object.entries(value))
  return (
    NUMBERS.every((name) => Number.isSafeInteger(fields.get(name))) &&
    TEXTS.every((name) => typeof fields.get(name) === 'string') &&
    Array.isArray(fields.get('members'))
  )
}

export async function fetchStatus(endpoint: string, timeoutMs: number, tls: DialOptions | null = null): Promise<EndpointReport> {
  try {
    const { code, body } = await httpGet(endpoint, '/status', timeoutMs, tls)
    if (code !== 200) {
      // A member that is starting or being repaired says so in the `reason` field of the body.
      const reason = /"reason":"([\w ]{1,100})"/.exec(body)?.[1]
      return { endpoint, name: '', status: null, error: `HTTP ${code}${reason === undefined ? '' : `: ${reason}`}` }
    }
    const status: unknown = JSON.parse(body)
    if (!isReport(status)) return { endpoint, name: '', status: null, error: 'the response is not a status: is this a Balsa member?' }
    return { endpoint, name: status.name, status, error: null }
  } catch (error) {
    const reason = error instanceof SyntaxError ? 'the response is not JSON: is this a Balsa member?' : String((error as Error).message)
    return { endpoint, name: '', status: null, error: reason }
  }
}

/** Fetches the status of the given endpoints and of every member that they list. */
export async function fetchCluster(
  endpoints: readonly string[],
  timeoutMs: number,
  tls: DialOptions | null = null,
): Promise<readonly EndpointReport[]> {
  const reports = await Promise.all(endpoints.map((endpoint) => fetchStatus(endpoint, timeoutMs, tls)))
  const seen = new Set(reports.flatMap(({ status }) => (status === null ? [] : [status.memberId])))
  const members = new Map(reports.flatMap(({ status }) => status?.members ?? []).map((member) => [member.id, member]))
  const missing = [...members.values()].filter(({ id }) => !seen.has(id))
  const elsewhere = missing.filter(({ clientAddress }) => clientAddress !== '' && !endpoints.includes(clientAddress))
  const unlocated = missing.filter(({ clientAddress }) => clientAddress === '')
  const named = reports.map((report) => {
    if (report.status !== null) return report
    return { ...report, name: missing.find(({ clientAddress }) => clientAddress === report.endpoint)?.name ?? '' }
  })
  const others = await Promise.all(
    elsewhere.map(async ({ name, clientAddress }) => ({ ...(await fetchStatus(clientAddress, timeoutMs, tls)), name })),
  )
  return [...withUnlocated(named, unlocated), ...others]
}

/**
 * Adds a row for each member whose client address is unknown. Adds none if there are at least as many unnamed, unreachable endpoints,
 * because those may be the same members. If there is exactly one of each, the endpoint's row gets the member's name.
 */
function withUnlocated(reports: readonly EndpointReport[], unlocated: MemberReport['members']): readonly EndpointReport[] {
  const unnamed = reports.filter(({ status, name }) => status === null && name === '')
  if (unnamed.length < unlocated.length) {
    const error = (address: string): string => `client address not known (peer address ${address}): add it to --endpoints`
    return [...reports, ...unlocated.map(({ name, address }) => ({ endpoint: '', name, status: null, error: error(address) }))]
  }
  const [only] = unnamed
  const [member] = unlocated
  if (unnamed.length !== 1 || only === undefined || member === undefined) return reports
  return reports.map((report) => (report === only ? { ...report, name: member.name } : report))
}

/** `status` and `doctor` warn when less disk space than this is free. The log, or one flush of the tables, can need this much. */
export const LOW_DISK_BYTES: number = 256 * 1024 * 1024

/** Two members share a name only while the one that is listed later replaces the other. */
function unfinishedReplacements(alive: readonly MemberReport[]): readonly string[] {
  const { members = [] } = alive.find(({ role }) => role === 'leader') ?? alive[0] ?? {}
  return members.flatMap(({ id, name }, at) => {
    const former = members.slice(0, at).find((other) => other.name === name)
    if (name === '' || former === undefined) return []
    const ending = 'If the new member has run and stays silent while the former one responds, the leader drops it'
    return `the replacement of ${name} (${former.id}) by a new member (${id}) has not finished. ${ending}`
  })
}

/** Describes problems for the operator: mixed clusters, no leader, unfinished replacements, divergence and low disk space. */
export function warnings(reports: readonly EndpointReport[]): readonly string[] {
  const found: string[] = []
  const alive = reports.flatMap(({ status }) => (status === null ? [] : [status]))
  const clusters = new Set(alive.map(({ clusterId }) => clusterId))
  if (clusters.size > 1) found.push(`the endpoints belong to different clusters: ${[...clusters].join(', ')}`)
  else if (alive.length > 0 && !alive.some(({ role }) => role === 'leader')) found.push('no leader among the members that answered')
  found.push(...unfinishedReplacements(alive))
  for (const { name, divergence } of alive) {
    if (divergence !== undefined && divergence !== null)
      found.push(`${name} reports: ${divergence.text}; see "Diverged members" in docs/troubleshooting.md`)
  }
  for (const { name, diskFreeBytes } of alive) {
    if (typeof diskFreeBytes === 'number' && diskFreeBytes < LOW_DISK_BYTES)
      found.push(
        `the disk of ${name} has ${Math.floor(diskFreeBytes / 1024 ** 2)} MiB left, and the member refuses writes when it is full: enlarge it, or free space on it`,
      )
  }
  const hashes = new Map<number, string>()
  for (const { stateHashIndex, stateHash, name } of clusters.size > 1 ? [] : alive) {
    const other = hashes.get(stateHashIndex)
    if (other !== undefined && other !== stateHash)
      found.push(`the state of ${name} differs from another member's at index ${stateHashIndex}: report this`)
    hashes.set(stateHashIndex, stateHash)
  }
  return found
}
