/** The flags that say which cluster a member forms or joins, and under which peer address. */
import { isIP } from 'node:net'
import {
  type ClusterIdentity,
  DEFAULT_IDENTITY,
  formatAddress,
  type FoundingMember,
  identityOf,
  memberIdOf,
  parseAddress,
  preferredAddresses,
} from '@balsa/host/internal'
import type { MemberId } from '@balsa/raft'
import { parseDuration } from '@balsa/util/internal'
import { configError, quoted, type Settings } from './settings.js'
import { formatUrl, isSameAddress, isWildcard, parseUrl, readUrls, type Url } from './urls.js'

export interface Bootstrap extends ClusterIdentity {
  /** The `host:port` at which the other members reach this one. */
  readonly advertisePeer: string
  readonly advertisePeerUrls?: readonly string[]
  /** Every address that --initial-cluster gives for each member. */
  readonly peerAddresses?: ReadonlyMap<MemberId, readonly string[]>
  /** Whether --initial-cluster is set. Without it, `members` holds only this member. */
  readonly hasMemberList?: boolean
  /** The value of --initial-cluster-token, unless it is the default. */
  readonly clusterToken?: string
  /** What to do with an empty data directory: bootstrap a cluster, or join a running one. */
  readonly state: 'new' | 'existing'
  /** Client addresses of the cluster to join. */
  readonly join: readonly string[]
  /** How long an empty member waits for all initial members before it starts. Absent: it listens, but stays silent. */
  readonly waitForAllMembersMs?: number
  /** Whether a member with an empty data directory replaces the member of its name. Default false. */
  readonly replaceLostDisk?: boolean
}

interface Context {
  readonly name: string
  readonly isRestart: boolean
  readonly hasPeerTls: boolean
  readonly hasClientTls: boolean
}

/** Member names may be as long as a DNS name, because kubeadm names a member after its node. */
const MAX_NAME_LENGTH = 253
const MAX_INITIAL_MEMBERS = 15

/** Returns null for a valid member name, and otherwise the rule that it breaks. */
export const memberNameFault = (name: string): string | null =>
  name.length <= MAX_NAME_LENGTH && /^[A-Za-z0-9][A-Za-z0-9._-]*$/.test(name)
    ? null
    : `1 to ${MAX_NAME_LENGTH} letters, digits, dots, dashes or underscores, not ${quoted(name)}`

export function memberName(name: string, source: string): string {
  const fault = memberNameFault(name)
  if (fault !== null) throw configError(`${source} must be ${fault}`)
  return name
}

/** Reads the flags that define the initial cluster. Throws CONFIG. */
export function readBootstrap(settings: Settings, context: Context): Bootstrap {
  const { name } = context
  const token = settings.text('initial-cluster-token') ?? ''
  if (!/^\P{Cc}+$/u.test(token)) throw configError('--initial-cluster-token must be one or more printable characters')
  const { state, join } = readState(settings, context)
  const listed = readInitialCluster(settings, state === 'existing')
  const replaceLostDisk = settings.boolean('replace-lost-disk')
  if (replaceLostDisk && (listed.size === 0 || join.length > 0))
    throw configError('--replace-lost-disk needs the peer URLs of the other members', 'Set --initial-cluster, and omit --join.')
  const advertised = readAdvertised(settings, listed.get(name), context)
  const advertisePeer = ownAddress(settings, listed, advertised, context)
  const cluster = listed.has(name) ? listed : new Map([[name, advertised]])
  checkCluster(settings, cluster, state, context)
  const initial = [...cluster].map(([member, urls]) => ({ name: member, address: mainAddress(urls) }))
  const tlsByDefault = readUrls(settings, 'listen-peer-urls')[0]?.tls === true
  return {
    ...identityOf(
      token,
      name,
      initial.sort((a, b) => (a.name < b.name ? -1 : 1)),
    ),
    advertisePeer,
    advertisePeerUrls: advertised.map((url) => formatUrl(url, tlsByDefault)),
    peerAddresses: new Map([...cluster].map(([member, urls]) => [memberIdOf(token, member), addressesOf(urls)])),
    ...(listed.has(name) ? { hasMemberList: true } : {}),
    ...(token === DEFAULT_IDENTITY.token ? {} : { clusterToken: token }),
    state,
    join,
    ...(replaceLostDisk ? { replaceLostDisk } : {}),
    ...readWaitForAll(settings),
  }
}

function readWaitForAll(settings: Settings): Pick<Bootstrap, 'waitForAllMembersMs'> {
  // A user who says that the cluster is new gets etcd's rule: a majority suffices.
  if (!settings.has('wait-for-all-members')) return settings.has('initial-cluster-state') ? { waitForAllMembersMs: 0 } : {}
  const text = settings.text('wait-for-all-members') ?? ''
  const ms = text === 'forever' ? Infinity : parseDuration(text)
  if (ms === null) throw settings.invalid('wait-for-all-members', "a duration such as 30s, or 'forever'")
  return { waitForAllMembersMs: ms }
}

const addressesOf = (urls: readonly Url[]): readonly string[] =>
  preferredAddresses(urls.map(({ at }) => at).filter(({ port }) => port !== 0))

/** Returns the address for the Raft configuration. A single member that listens on port 0 gets the default address, as in etcd. */
const mainAddress = (urls: readonly Url[]): string => addressesOf(urls)[0] ?? DEFAULT_IDENTITY.peerAddress

function readState(settings: Settings, { hasClientTls }: Context): Pick<Bootstrap, 'state' | 'join'> {
  const state = settings.choice('initial-cluster-state', ['new', 'existing'])
  if (!settings.has('join')) return { state, join: [] }
  if (state === 'new' && settings.has('initial-cluster-state'))
    throw configError('--join names a running cluster, but --initial-cluster-state is new', 'Remove one of them.')
  const urls = settings.list('join').map((text) => parseUrl('--join', text))
  if (urls.length === 0 || urls.some(({ at, tls }) => at.path !== undefined || tls === !hasClientTls))
    throw settings.invalid('join', `${hasClientTls ? 'https' : 'http'} URLs, like --listen-client-urls`)
  return { state: 'existing', join: [...new Set(urls.map(({ at }) => formatAddress(at)))] }
}

type Cluster = ReadonlyMap<string, readonly Url[]>

function readInitialCluster(settings: Settings, joins: boolean): Cluster {
  const cluster = new Map<string, readonly Url[]>()
  const parts = settings.list('initial-cluster')
  // Refuse an empty value, so that an unset shell variable does not make the member form a cluster of its own.
  if (parts.length === 0 && settings.has('initial-cluster')) throw configError('--initial-cluster: "" is not name=url')
  for (const part of parts) {
    const equals = part.indexOf('=')
    if (equals < 0) throw configError(`--initial-cluster: ${quoted(part)} is not name=url`)
    // Skip entries without a name, which `etcdctl member add` prints for members that have not started yet.
    if (equals === 0 && joins) continue
    const name = memberName(part.slice(0, equals).trim(), '--initial-cluster: a name')
    cluster.set(name, [...(cluster.get(name) ?? []), parseUrl(`--initial-cluster: ${name}`, part.slice(equals + 1).trim(), true)])
  }
  return cluster
}

function readAdvertised(settings: Settings, listed: readonly Url[] | undefined, { isRestart }: Context): readonly Url[] {
  const given = readUrls(settings, 'initial-advertise-peer-urls')
  if (given.length > 0) return given
  const listened = readUrls(settings, 'listen-peer-urls')
  if (!listened.some(({ at }) => isWildcard(at.host))) return listened
  if (listed !== undefined) return listed
  const message = '--listen-peer-urls listens on all addresses: set --initial-advertise-peer-urls to the URL that other members use'
  if (settings.has('join') && !isRestart) throw configError(message)
  settings.warnings.push(message)
  return []
}

function ownAddress(settings: Settings, listed: Cluster, advertised: readonly Url[], { name, isRestart }: Context): string {
  const own = listed.get(name) ?? []
  const address = mainAddress(advertised)
  const wanted = parseAddress(mainAddress(own))
  const candidates = advertised.map(({ at: { host, port } }) => (port === 0 ? parseAddress(DEFAULT_IDENTITY.peerAddress) : { host, port }))
  if (listed.size === 0) return address
  if (own.length > 0 && candidates.some((at) => isSameAddress(at, wanted))) return mainAddress(own)
  // If the ports match and either host is a DNS name, both may name one machine. Accept that: balsad resolves them before bootstrap.
  const mayBeAlias =
    own.length > 0 && candidates.some(({ host, port }) => port === wanted.port && (isIP(host) === 0 || isIP(wanted.host) === 0))
  if (mayBeAlias) return address
  const fault =
    own.length === 0
      ? `--initial-cluster (${[...listed.keys()].join(', ')}) does not list this member, --name ${name}`
      : `--initial-cluster says ${name}=${mainAddress(own)}, but this member's peer address is ${address}`
  if (!isRestart) throw configError(fault, 'Make --name, --initial-advertise-peer-urls and --initial-cluster agree.')
  settings.warnings.push(`${fault}; the membership in the data directory is used`)
  return address
}

function checkCluster(settings: Settings, cluster: Cluster, state: Bootstrap['state'], { hasPeerTls }: Context): void {
  if (cluster.size > MAX_INITIAL_MEMBERS)
    throw configError(`--initial-cluster lists ${cluster.size} members, the limit is ${MAX_INITIAL_MEMBERS}`)
  if (cluster.size === 1 && state === 'new') return
  if (readUrls(settings, 'listen-peer-urls').every(({ at }) => at.port === 0))
    throw configError('--listen-peer-urls needs a fixed port: port 0 and socket paths work only in a cluster of one')
  const seen: FoundingMember[] = []
  for (const [name, urls] of cluster) {
    if (urls.every(({ at }) => at.port === 0)) throw configError(`--initial-cluster gives ${name} no URL with a host and a fixed port`)
    if (!hasPeerTls && urls.every(({ tls }) => tls === true))
      throw configError(`--initial-cluster gives ${name} an https URL, which needs --peer-cert-file and --peer-key-file on this member`)
    for (const address of addressesOf(urls)) {
      const other = seen.find((earlier) => earlier.name !== name && isSameAddress(parseAddress(earlier.address), parseAddress(address)))
      if (other !== undefined) throw configError(`--initial-cluster gives ${other.name} and ${name} the same address ${address}`)
      seen.push({ name, address })
    }
  }
  if (cluster.size % 2 === 0)
    settings.warnings.push(`${cluster.size} members tolerate no more failures than ${cluster.size - 1}: an odd number is better`)
}
