import type { Socket } from 'node:net'
import { certificateNameOf } from '@balsa/host/internal'

/** What the transport knows about a client. */
export interface Remote {
  readonly address: string
  /** The common name of the client's verified certificate, or empty if there is none. */
  readonly certificateName: string
  readonly isEncrypted?: boolean
  /** Whether the client has authenticated with the cluster's secret, which gives it a member's rights. */
  readonly hasSecret?: boolean
}

const withSecret = new WeakSet<Socket>()

/** Records that the peer port has authenticated this connection with the cluster's secret. */
export const markHasSecret = (socket: Socket): void => void withSecret.add(socket)
export const hasSecret = (socket: Socket): boolean => withSecret.has(socket)

const IPV6_GROUPS = 8

/** Returns the remote IP address, without the `::ffff:` prefix that Node.js gives IPv4 addresses on a dual-stack listener. */
export const addressOf = (socket: Socket): string => (socket.remoteAddress ?? 'unknown').replace(/^::ffff:/, '')

/** Returns an IPv4 address as it is, and the /64 prefix of an IPv6 address, because one client usually controls the whole prefix. */
export function networkOf(address: string): string {
  const [head = '', tail] = address.split('::')
  if (!address.includes(':')) return address
  const groups = head === '' ? [] : head.split(':')
  const rest = tail === undefined || tail === '' ? [] : tail.split(':')
  const zeros = tail === undefined ? 0 : IPV6_GROUPS - groups.length - rest.length
  return [...groups, ...Array.from({ length: zeros }, () => '0'), ...rest].slice(0, IPV6_GROUPS / 2).join(':')
}

export const remoteOf = (socket: Socket): Remote => ({
  address: addressOf(socket),
  certificateName: certificateNameOf(socket),
  ...('encrypted' in socket ? { isEncrypted: true } : {}),
  ...(hasSecret(socket) ? { hasSecret: true } : {}),
})
