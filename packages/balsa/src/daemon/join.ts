/** Asks a running cluster which member this process is. */
import { formatAddress, parseAddress, type TlsOptions } from '@balsa/host'
import { asMemberId, BalsaError, type Identity, type Member } from '@balsa/raft'
import { formatId, type Logger, parseId, type ServerConfig } from '@balsa/server'
import { type HttpAnswer, httpGet } from '../http-get.js'

export interface JoinOptions {
  readonly logger: Pick<Logger, 'info' | 'warn'>
  /** For client ports. Default: no TLS. */
  readonly tls?: TlsOptions | null
  /** Gets a page from a client port. */
  readonly get?: typeof httpGet
  /** Gets the member list from a peer port. */
  readonly getMembers?: (address: string, timeoutMs: number) => Promise<HttpAnswer>
  readonly pause?: (ms: number) => Promise<void>
}

/** A membership change takes a moment to reach every member. */
const ATTEMPTS = 20
const PAUSE_MS = 250
const TIMEOUT_MS = 2000

interface ClusterView {
  readonly clusterId: number
  readonly members: readonly (Member & { readonly role: string })[]
}

interface Source {
  readonly address: string
  /** The view, or why there is none. */
  readonly ask: () => Promise<ClusterView | string>
}

/** Waits until the cluster lists this member. Throws CONFIG (fatal) if it does not, or if no member responds. */
export async function joinCluster(config: ServerConfig, options: JoinOptions): Promise<Identity> {
  const { logger, pause = (ms) => new Promise<void>((wake) => setTimeout(wake, ms)) } = options
  const sources = sourcesOf(config, options)
  if (sources.length === 0)
    throw new BalsaError('CONFIG', `cannot join a cluster: ${config.dataDir} is empty, and no other member is named`, {
      hint: 'Set --initial-cluster or --join. To bootstrap a cluster, set --initial-cluster-state new.',
    })
  const problems = new Map<string, string>()
  for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
    if (attempt > 1) await pause(PAUSE_MS)
    for (const { address, ask } of sources) {
      const view = await ask()
      const own = typeof view === 'string' ? null : ownEntry(view, config)
      if (typeof view === 'string') problems.set(address, view)
      else if (own === null) {
        const names = view.members.map((member) => member.name || member.address).join(', ')
        problems.set(address, `cluster ${formatId(view.clusterId)} has no member ${config.name} yet, only ${names}`)
      }
      // A voter has run before. Either its replacement of the same name is about to be listed, or its disk is lost, which its peers report.
      else if (own.role !== 'voter' || attempt === ATTEMPTS) {
        logger.info({ clusterId: formatId(view.clusterId), memberId: formatId(own.id), endpoint: address }, 'joining the cluster')
        return { clusterId: view.clusterId, memberId: own.id }
      }
    }
  }
  const listed = [...problems].map(([address, problem]) => `${address}: ${problem}`).join('; ')
  const endpoints = config.join.length === 0 ? '' : ` --endpoints ${config.join.join(',')}`
  const hint = listed.includes('has no member')
    ? `First: balsactl${endpoints} member add ${config.name} ${config.advertisePeer}`
    : 'Check that the members are running. --initial-cluster takes their peer URLs, --join their client addresses.'
  throw new BalsaError('CONFIG', `cannot join the cluster: ${listed}`, { hint })
}

/** How the cluster of --join contradicts the identity in the data directory. Null if it agrees or does not respond. */
export async function identityMismatch(config: ServerConfig, stored: Identity, options: JoinOptions): Promise<string | null> {
  for (const endpoint of config.join) {
    const view = await askClientPort(endpoint, options)
    if (typeof view === 'string') continue
    if (view.clusterId !== stored.clusterId) return `${endpoint} belongs to cluster ${formatId(view.clusterId)}`
    const own = ownEntry(view, config)
    return own === null || own.id === stored.memberId ? null : `the cluster knows ${config.name} as member ${formatId(own.id)}`
  }
  return null
}

function sourcesOf({ join, members, name, peerAddresses }: ServerConfig, options: JoinOptions): readonly Source[] {
  if (join.length > 0) return join.map((address) => ({ address, ask: () => askClientPort(address, options) }))
  const others = members.filter((member) => member.name !== name)
  return others
    .flatMap(({ id, address }) => peerAddresses?.get(id) ?? [address])
    .map((address) => ({ address, ask: () => askPeerPort(address, options) }))
}

const askClientPort = (endpoint: string, { get = httpGet, tls = null }: JoinOptions): Promise<ClusterView | string> =>
  viewOf(get(endpoint, '/status', TIMEOUT_MS, tls))

async function askPeerPort(address: string, options: JoinOptions): Promise<ClusterView | string> {
  const view = options.getMembers === undefined ? null : await viewOf(options.getMembers(address, TIMEOUT_MS))
  // Release 0.1.0 hangs up on the question. By convention its client port is the one before its peer port.
  if (view !== null && !(typeof view === 'string' && /hang up|ECONNRESET/.test(view))) return view
  const { host, port } = parseAddress(address)
  const older = await askClientPort(formatAddress({ host, port: port - 1 }), options)
  return typeof older === 'string' ? (view ?? older) : older
}

/** The entry with this member's name, or without a name at its address. During a replacement under the same name, the new one. */
function ownEntry({ members }: ClusterView, config: ServerConfig): ClusterView['members'][number] | null {
  const addresses = [config.advertisePeer, ...(config.peerAddresses?.get(config.memberId) ?? []), ...(config.advertisePeerUrls ?? [])]
  const isHere = ({ address }: Member): boolean => addresses.some((own) => own.replace(/^\w+:\/\//, '') === address)
  const named = members.filter((member) => member.name === config.name)
  // etcd's API adds a member without a name.
  const unnamed = members.find((member) => member.name === '' && isHere(member))
  // The newest entry is last. A new witness has the same role as the one that it replaces.
  const fresh = named.filter(({ role }) => role !== 'voter')
  return fresh.findLast(isHere) ?? fresh.at(-1) ?? named.at(-1) ?? unnamed ?? null
}

async function viewOf(response: Promise<HttpAnswer>): Promise<ClusterView | string> {
  try {
    const { code, body } = await response
    if (code !== 200) return `HTTP status ${code}`
    return readView(JSON.parse(body)) ?? 'the response is not from a Balsa member'
  } catch (error) {
    return error instanceof SyntaxError ? 'the response is not JSON' : (error as Error).message
  }
}

function readView(value: unknown): ClusterView | null {
  if (!isRecord(value) || typeof value['clusterId'] !== 'string' || !Array.isArray(value['members'])) return null
  const members = value['members'].flatMap((entry: unknown) => {
    if (!isRecord(entry)) return []
    const { id, name, address, clientAddress, role } = entry
    const texts = [id, name, address, clientAddress, role].every((text) => typeof text === 'string')
    return texts
      ? [
          {
            id: asMemberId(parseId(String(id))),
            name: String(name),
            address: String(address),
            clientAddress: String(clientAddress),
            role: String(role),
          },
        ]
      : []
  })
  return { clusterId: parseId(value['clusterId']), members }
}

const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> => typeof value === 'object' && value !== null
