import { Client, type EtcdStore, type Login } from '@balsa/client'
import { crc32, NodeClock, NodeRandom, type TlsOptions } from '@balsa/host'
import { dialerFor, formatAddress, outsideContext, parseAddress, requireNetwork, requireTls } from '@balsa/host/internal'
import { DEFAULT_DEADLINE_MS } from '@balsa/kv/internal'
import { BalsaError } from '@balsa/raft'
import { checkOptions, type OptionKinds } from '@balsa/util/internal'
import { ClientCredentials, type ClientTlsPaths } from './client-credentials.js'
import { NODE_JOB_PORTS } from './jobs/job-ports.js'
import { lateCode } from './late-code.js'
import { processWarning, SecretAccess } from './secret-access.js'

/** Options of {@link connect} for client ports. */
export interface ConnectOptions {
  /** Client addresses of one or more members, for example `127.0.0.1:2379`. */
  readonly endpoints: readonly string[]
  /** Default `balsa`. `etcd` uses the etcd v3 API, which etcd and Balsa both serve; see docs/connect.md. */
  readonly protocol?: 'balsa' | 'etcd'
  /** For `https://` endpoints: a custom CA, and a client certificate and key for mTLS. */
  readonly tls?: TlsOptions
  /** Like `tls`, but with file paths. The files are read again for each new connection, so they can be renewed. */
  readonly tlsFiles?: ClientTlsPaths
  /** Credentials for a cluster with authentication. Use TLS, or the password travels in clear text. */
  readonly login?: Login
  /** Cancels connecting with ABORTED. */
  readonly signal?: AbortSignal
  /** Time limit of each call and of connecting, in ms. Default 10,000. */
  readonly deadlineMs?: number
  /** Keeps the order of writes across keys even while one waits for a busy key, which then delays all later writes. Default false. */
  readonly strictOrder?: boolean
}

/** Options of {@link connect} for a cluster with a `secret`, which needs no client port. */
export interface SecretConnectOptions extends Pick<ConnectOptions, 'signal' | 'deadlineMs' | 'strictOrder'> {
  /** Maps the names of one or more members to the `host:port` of their peer ports, as in `openStore`. The client learns the others. */
  readonly members: Readonly<Record<string, string>>
  /** The cluster's secret. It gives all rights, even if users and roles are enabled. Default: the environment variable BALSA_SECRET. */
  readonly secret?: string | Uint8Array | undefined
  /** The secret that `secret` replaces, for the members that do not have the new one yet. */
  readonly previousSecret?: string | Uint8Array | undefined
  /** The `clusterToken` of the members. The client warns of a member that states another, and does not use it. */
  readonly clusterToken?: string | undefined
}

const SECRET_OPTIONS = { members: 'object', secret: 'any', previousSecret: 'any', clusterToken: 'string' } as const
const CLIENT_PORT_ONLY = ['endpoints', 'protocol', 'tls', 'tlsFiles', 'login'] as const
type AnyOptions = Partial<ConnectOptions & SecretConnectOptions>

const OPTIONS: OptionKinds<AnyOptions> = {
  ...SECRET_OPTIONS,
  endpoints: 'any',
  protocol: 'any',
  tls: 'object',
  tlsFiles: 'object',
  login: 'object',
  signal: 'signal',
  deadlineMs: 'number',
  strictOrder: 'boolean',
}
const TLS: OptionKinds<TlsOptions> = { ca: 'any', cert: 'any', key: 'any' }
const LOGIN: OptionKinds<Login> = { user: 'string', password: 'string' }

/**
 * Connects to the members' peer ports with the cluster's secret, and resolves when a member has responded. The client fails over, retries
 * and follows membership changes by itself. Each write is applied exactly once.
 * @throws INVALID for bad options; DEADLINE, with each member's reason, if none accepts the client; ABORTED.
 */
export function connect(options: SecretConnectOptions): Promise<Client>
/**
 * Connects to a cluster over the etcd v3 API. Writes are applied at most once: a lost response gives OUTCOME_UNKNOWN.
 * @throws INVALID for bad options; DEADLINE if no member responds; ABORTED; UNAUTHENTICATED.
 * @example
 * const store = await connect({ endpoints: ['127.0.0.1:2379'], protocol: 'etcd' })
 */
export function connect(options: ConnectOptions & { readonly protocol: 'etcd' }): Promise<EtcdStore>
/**
 * Connects to a Balsa cluster, and resolves when a member has responded. The client then finds the leader, fails over and retries by
 * itself. Each write is applied exactly once.
 * @throws INVALID for bad options; DEADLINE if no member responds; ABORTED; UNAUTHENTICATED.
 * @example
 * const store = await connect({ endpoints: ['127.0.0.1:2379'] })
 * await store.put('greeting', 'hello')
 * await store.close()
 */
export function connect(options: ConnectOptions & { readonly protocol?: 'balsa' }): Promise<Client>
export function connect(options: ConnectOptions): Promise<Client | EtcdStore>
export function connect(options: AnyOptions): Promise<Client | EtcdStore> {
  return outsideContext(async () => {
    // A failure to connect is an error, and needs no warning as well.
    let isConnected = false
    const client = await openClient(options, (message) => isConnected && processWarning(message))
    isConnected = true
    return client
  })
}

const usesSecret = (options: AnyOptions): boolean =>
  (options.members ?? options.secret ?? options.previousSecret ?? options.clusterToken) !== undefined

async function openClient(options: AnyOptions, warn: (message: string) => void): Promise<Client | EtcdStore> {
  checkOptions('connect', options, OPTIONS)
  const { signal, tls, tlsFiles, login = null, protocol = 'balsa', deadlineMs = DEFAULT_DEADLINE_MS, strictOrder = false } = options
  const call = { deadlineMs, ...(signal === undefined ? {} : { signal }) }
  if (usesSecret(options)) {
    const access = readAccess(options)
    requireNetwork('connect to a cluster')
    const client = Client.open({ ...access.clientOptions, deadlineMs, strictOrder, warn })
    return whenReachable(client, access, () => client.status(call))
  }
  if (tls !== undefined) checkOptions('tls', tls, TLS)
  if (tlsFiles !== undefined) checkOptions('tlsFiles', tlsFiles, { ca: 'string', cert: 'string', key: 'string' })
  if (login !== null) checkOptions('login', login, LOGIN)
  const { endpoints, secure } = readEndpoints(options.endpoints)
  if (secure === 0 && (tls ?? tlsFiles) !== undefined)
    throw new BalsaError('INVALID', 'connect: the tls option requires https:// endpoints')
  if (tls !== undefined) requireTls(tls, 'INVALID')
  requireNetwork('connect to a cluster')
  const credentials = new ClientCredentials(tls, tlsFiles)
  const clock = new NodeClock()
  const common = { endpoints, login, clock, random: new NodeRandom(), deadlineMs, strictOrder, jobs: NODE_JOB_PORTS, warn }
  switch (protocol) {
    case 'balsa': {
      if (secure > 0 && secure < endpoints.length) throw new BalsaError('INVALID', 'cannot mix https:// and plain endpoints')
      const dialer = dialerFor(clock, secure === 0 ? null : credentials)
      const addresses = endpoints.map((endpoint) => endpoint.replace('https://', ''))
      const client = Client.open({ ...common, endpoints: addresses, dialer, crc32 })
      return whenReachable(client, credentials, () => client.status(call))
    }
    case 'etcd': {
      const store = (await lateCode('connect', import('./etcd-store.js'))).openEtcdStore(common, credentials)
      return whenReachable(store, credentials, () => store.reached(call))
    }
    default:
      throw new BalsaError('INVALID', `connect: protocol must be balsa or etcd, not ${String(protocol)}`)
  }
}

function readAccess(options: AnyOptions): SecretAccess {
  const other = CLIENT_PORT_ONLY.find((name) => options[name] !== undefined && options[name] !== 'balsa')
  const hint = 'Use members and secret for peer ports, or endpoints for client ports.'
  if (other !== undefined) throw new BalsaError('INVALID', `connect: ${other} cannot be combined with members or secret`, { hint })
  try {
    return new SecretAccess(options)
  } catch (cause) {
    throw cause instanceof BalsaError ? new BalsaError('INVALID', `connect: ${cause.message}`, { hint: cause.hint, cause }) : cause
  }
}

/** Validates each endpoint as `host:port` or `https://host:port`. An invalid one would otherwise be retried until the deadline. */
function readEndpoints(given: unknown): { readonly endpoints: readonly string[]; readonly secure: number } {
  if (!Array.isArray(given) || !given.every((endpoint) => typeof endpoint === 'string'))
    throw new BalsaError('INVALID', 'endpoints must be a list of addresses, such as ["127.0.0.1:2379"]')
  const isSecure = (endpoint: string): boolean => /^https:/i.test(endpoint)
  const endpoints = given.map((endpoint) => `${isSecure(endpoint) ? 'https://' : ''}${formatAddress(parseAddress(endpoint))}`)
  return { endpoints, secure: endpoints.filter(isSecure).length }
}

async function whenReachable<Store extends { close(): Promise<void> }>(
  store: Store,
  credentials: Pick<ClientCredentials, 'explain'>,
  probe: () => Promise<unknown>,
): Promise<Store> {
  try {
    await probe()
    return store
  } catch (error) {
    const explained = credentials.explain(error)
    await store.close()
    throw explained
  }
}
