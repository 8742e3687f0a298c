import { Client, EtcdClient, EtcdStore } from '@balsa/client'
import type { ClientOptions } from '@balsa/client/internal'
import { crc32, NodeClock, NodeRandom } from '@balsa/host'
import { dialerFor, TcpDialer } from '@balsa/host/internal'
import type { KeyValueStore, Store } from '@balsa/kv'
import { type DialOptions, NodeHttp2Dialer } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import type { Dialer } from '@balsa/raft/internal'
import { escapeControl } from '@balsa/server/internal'
import { isEtcd } from './etcd-server.js'
import type { Io } from './io.js'
import { type CommonOptions, urlsOf } from './options.js'
import { memberTls, readTls } from './tls.js'

type Where = Pick<CommonOptions, 'endpoints' | 'secure' | 'timeoutMs' | 'tls' | 'login' | 'secret' | 'directory'> &
  Pick<ClientOptions, 'warn'>

/** Makes a command that waits without a time limit say why it cannot reach the cluster. */
export const withWarnings = (options: CommonOptions, io: Io): CommonOptions & Where => ({
  ...options,
  warn: (message) => io.err(`balsactl: ${escapeControl(message)}\n`),
})

const common = ({ endpoints, timeoutMs, login, warn }: Where) => ({
  warn,
  endpoints,
  login,
  clock: new NodeClock(),
  random: new NodeRandom(),
  deadlineMs: timeoutMs,
})

/** Runs `work` with a native client, and always closes it. Invalid TLS flags throw UsageError before any connection is made. */
export async function withClient<T>(options: Where, work: (client: Client) => Promise<T>): Promise<T> {
  const given = common(options)
  const tls = memberTls(options)
  const connect = tls?.connect
  const atPeerPorts = connect !== undefined
  const base = atPeerPorts ? new TcpDialer({ clock: given.clock, connect }) : dialerFor(given.clock, tls === null ? null : { current: tls })
  const dialer: Dialer = { dial: (endpoint, handlers) => base.dial(tls?.address ?? endpoint, handlers) }
  try {
    return await closing(Client.open({ ...given, dialer, crc32, atPeerPorts, lockLedger: options.directory?.lockLedger }), work)
  } catch (error) {
    if (!atPeerPorts && error instanceof BalsaError && error.code === 'DEADLINE') await refuseEtcd(options.endpoints, tls, error)
    throw error
  }
}

/** How long a command that has timed out spends on finding out whether it has asked etcd. */
const ETCD_CHECK_MS = 2000

/** Throws UNSUPPORTED if an endpoint is etcd, which leaves the native protocol's handshake unanswered. */
async function refuseEtcd(endpoints: readonly string[], tls: DialOptions | null, cause: BalsaError): Promise<void> {
  const found = await Promise.all(endpoints.map((endpoint) => isEtcd(endpoint, ETCD_CHECK_MS, tls)))
  const endpoint = endpoints[found.indexOf(true)]
  if (endpoint === undefined) return
  throw new BalsaError('UNSUPPORTED', `${endpoint} is an etcd server, which does not speak Balsa's protocol`, {
    hint: 'Add --etcd after the command name. For a command without that flag, use etcdctl.',
    cause,
  })
}

function etcdDialer(options: Where & Pick<CommonOptions, 'protocol'>): NodeHttp2Dialer {
  const hasOwnSchemes = options.protocol === 'etcd' && (options.secret ?? options.directory) === undefined
  return new NodeHttp2Dialer(hasOwnSchemes ? readTls(options.tls, options.endpoints) : (memberTls(options) ?? {}))
}

/** Like `withClient`, for work that needs only the key/value API and so supports --etcd. */
export async function withStore<T>(options: Where & Pick<CommonOptions, 'protocol'>, work: (store: Store) => Promise<T>): Promise<T> {
  if (options.protocol === 'balsa') return withClient(options, work)
  return closing(EtcdStore.open({ ...common(options), dialer: etcdDialer(options) }), work)
}

/** Returns options that reach the same members over the etcd API. Server flags can raise the request limits only for that API. */
export const overEtcd = (options: CommonOptions): CommonOptions => ({
  ...options,
  protocol: 'etcd',
  secure: false,
  endpoints: urlsOf(options),
})

const isOverLimit = (error: unknown): error is BalsaError =>
  error instanceof BalsaError && (error.code === 'TOO_LARGE' || error.code === 'TOO_MANY_OPERATIONS')

/** Like `withStore`, for one write. If the native protocol rejects it as too large, which applies nothing, retries over the etcd API. */
export async function withLargeWrite<T>(options: CommonOptions, write: (store: KeyValueStore) => Promise<T>): Promise<T> {
  try {
    return await withStore(options, write)
  } catch (error) {
    if (options.protocol === 'etcd' || !isOverLimit(error)) throw error
    return withStore(overEtcd(options), write).catch((cause: unknown) => {
      if (!(cause instanceof BalsaError) || (cause.code !== 'UNSUPPORTED' && !isOverLimit(cause))) throw cause
      const hint = `It was also refused over etcd's API, where --max-request-bytes and --max-txn-ops apply: ${cause.message}`
      throw new BalsaError(error.code, error.message, { cause, hint })
    })
  }
}

async function closing<Opened extends KeyValueStore, T>(store: Opened, work: (store: Opened) => Promise<T>): Promise<T> {
  try {
    return await work(store)
  } finally {
    await store.close()
  }
}

/** Runs `work` with a raw etcd RPC client, for calls that `KeyValueStore` does not have. Balsa members serve them too. */
export async function withCalls<T>(options: Where & Pick<CommonOptions, 'protocol'>, work: (client: EtcdClient) => Promise<T>): Promise<T> {
  const client = EtcdClient.open({ ...common(options), endpoints: urlsOf(options), dialer: etcdDialer(options) })
  try {
    return await work(client)
  } finally {
    await client.close()
  }
}
