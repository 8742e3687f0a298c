/** The options with which `openStore`, `replicate` and `Replica.open` describe a cluster. */
import {
  formatAddress,
  type HostPort,
  isLocalHost,
  parseAddress,
  type PeerSockets,
  PLAIN_SOCKETS,
  pskPeerSockets,
  requireSecret,
  requireTls,
  type TlsOptions,
  tlsPeerSockets,
} from '@balsa/host'
import { sameAddress } from '@balsa/host/internal'
import { BalsaError, type Member, type OptionKinds } from '@balsa/raft'
import { DEFAULT_IDENTITY, memberIdOf } from '@balsa/server'

export interface ClusterOptions {
  /** This member's name: a key of `members`, unless `joinAs` is given. */
  readonly id: string
  /**
   * The initial members: name -> `host:port` where the others reach it. The same on every member, also after membership changes.
   *
   * A sole initial member that loses its disk after others have joined must be added again under a new name. Restarted while they are
   * down, or on a loopback address, it would bootstrap a new cluster, and the writes it acknowledged there would be lost.
   */
  readonly members: Readonly<Record<string, string>>
  /**
   * The `host:port` of a member that is not in `members`. It joins once a membership change has added its name. A removed member needs a
   * new name to come back.
   */
  readonly joinAs?: string
  /** The `host:port` to listen on. Default: the address at which the others reach this member. */
  readonly listen?: string
  /** Authenticates and encrypts peer traffic without certificates (TLS-PSK). Random, at least 32 bytes, the same on every member. */
  readonly secret?: string | Uint8Array | undefined
  /**
   * Mutual TLS between members, in PEM: their certificate authority, and this member's certificate and key. The certificate must be valid
   * for this member's host, for both server and client authentication.
   */
  readonly tls?: Required<TlsOptions>
  /** Allows listening beyond loopback with neither `secret` nor `tls`. Default false. */
  readonly insecure?: boolean
  /** Gives different ids to clusters whose members have the same names. */
  readonly clusterToken?: string
}

export const CLUSTER_OPTIONS: OptionKinds<ClusterOptions> = {
  id: 'string',
  members: 'object',
  joinAs: 'string',
  listen: 'string',
  secret: 'any',
  tls: 'object',
  insecure: 'boolean',
  clusterToken: 'string',
}

/** Validated options. Plain data, so that it can be passed to a worker thread. */
export interface Cluster {
  readonly token: string
  /** The initial members, sorted by name. */
  readonly founding: readonly Member[]
  readonly own: Member
  /** This member is not among the initial ones. */
  readonly joins: boolean
  readonly listen: HostPort
  readonly secret: string | Uint8Array | undefined
  readonly tls: Required<TlsOptions> | undefined
}

export const configError = (message: string, hint?: string): BalsaError => new BalsaError('CONFIG', message, { hint })

/** Throws CONFIG (fatal). */
export function readClusterOptions(options: Partial<ClusterOptions>): Cluster {
  const { id, members, joinAs, secret, tls, clusterToken: token = DEFAULT_IDENTITY.token } = options
  if (id === undefined) throw configError('id is missing: the name of this member')
  if (members === undefined)
    throw configError('members is missing', "List the initial members, for example members: { a: '127.0.0.1:7001' }.")
  const founding = readMembers(members, token)
  const own = joinAs === undefined ? founding.find(({ name }) => name === id) : memberOf(token, id, readAddress('joinAs', joinAs))
  if (own === undefined)
    throw configError(`members does not list this member, ${JSON.stringify(id)}`, 'Set joinAs to join an existing cluster.')
  const joins = joinAs !== undefined
  if (joins && Object.hasOwn(members, id))
    throw configError(`joinAs: ${JSON.stringify(id)} is one of members`, 'Omit joinAs on an initial member.')
  if (founding.length === 0) throw configError('joinAs: members must list the initial members of the cluster')
  const listen = readAddress('listen', options.listen ?? own.address)
  if (secret !== undefined && tls !== undefined)
    throw configError('secret and tls are both set', 'Use one of them, the same on every member.')
  if (secret !== undefined) requireSecret(secret)
  else if (tls !== undefined) requireMutualTls('tls', tls)
  else if (options.insecure !== true && !isLocalHost(listen.host)) {
    const hint = 'Set secret or tls, listen on 127.0.0.1, or set insecure on a private network.'
    throw configError(`listen: ${formatAddress(listen)} is not loopback, and peers are not authenticated`, hint)
  }
  return { token, founding, own, joins, listen, secret, tls }
}

/** Without a CA of its own, a port would accept every publicly signed certificate. Throws CONFIG. */
export function requireMutualTls(option: string, tls: TlsOptions): void {
  if (!(tls.ca && tls.cert && tls.key)) throw configError(`${option} needs ca, cert and key`)
  requireTls(tls, 'CONFIG')
}

export function peerSocketsOf({ secret, tls }: Pick<Cluster, 'secret' | 'tls'>): PeerSockets {
  if (secret !== undefined) return pskPeerSockets(secret)
  return tls === undefined ? PLAIN_SOCKETS : tlsPeerSockets({ current: tls, onChange: () => undefined })
}

function readAddress(option: string, text: string): HostPort {
  if (typeof text !== 'string') throw configError(`${option} must be a "host:port" string, not ${typeof text}`)
  try {
    return parseAddress(text)
  } catch (error) {
    throw error instanceof BalsaError ? configError(`${option}: ${error.message}`, error.hint) : error
  }
}

const memberOf = (token: string, name: string, at: HostPort): Member => ({
  id: memberIdOf(token, name),
  name,
  address: formatAddress(at),
  clientAddress: '',
})

function readMembers(addresses: ClusterOptions['members'], token: string): readonly Member[] {
  const entries = Object.entries(addresses).sort(([a], [b]) => (a < b ? -1 : 1))
  const members = entries.map(([name, address]) => memberOf(token, name, readAddress(`members.${name}`, address)))
  members.forEach(({ name, address }, at) => {
    const other = members.slice(0, at).find((candidate) => sameAddress(candidate.address, address))
    if (other !== undefined) throw configError(`members ${other.name} and ${name} have the same address ${address}`)
  })
  return members
}
