import { isIP } from 'node:net'
import { BalsaError } from '@balsa/raft'
import { canonicalHost } from './same-address.js'

export interface HostPort {
  /** A name or an IP literal; IPv6 without brackets. */
  readonly host: string
  readonly port: number
}

export interface ListenAddress extends HostPort {
  /** A Unix socket, instead of host and port. */
  readonly path?: string
  /** With a wildcard host, listens on both IPv4 and IPv6 where the system supports them. */
  readonly dualStack?: boolean
}

export interface Listener extends ListenAddress {
  /** Accepts connections without TLS although the member has certificates. */
  readonly plain?: boolean
}

const MAX_HOST_LENGTH = 253

/**
 * Parses `host:port` or `[ipv6]:port`, with an optional `http://`, `https://` or `tcp://` prefix and an optional trailing `/`. Throws
 * INVALID for anything else, such as user names, paths, queries, IPv6 without brackets, or a port outside 1 to 65535.
 */
export function parseAddress(text: string): HostPort {
  const bare = text.replace(/^(?:https?|tcp):\/\//i, '').replace(/\/$/, '')
  if (bare.includes('://')) refuse(text, 'the scheme must be http://, https:// or tcp://')
  const colon = bare.lastIndexOf(':')
  if (colon < 0) refuse(text, 'it has no port')
  const portText = bare.slice(colon + 1)
  const port = Number(portText)
  if (!/^\d{1,5}$/.test(portText) || port > 65_535) refuse(text, `"${printable(portText)}" is not a valid port`)
  if (port === 0) refuse(text, 'port 0 cannot be reached')
  return { host: parseHost(text, bare.slice(0, colon)), port }
}

export function formatAddress({ host, port }: HostPort): string {
  return isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`
}

/** True for 127.0.0.0/8, ::1 and IPv4-mapped loopback addresses. False for host names. */
export function isLoopback(host: string): boolean {
  const plain = canonicalHost(host)
  return isIP(plain) === 4 ? plain.startsWith('127.') : plain === '::1'
}

/** Whether only this machine can reach a listener on this host: a loopback address or `localhost`. */
export const isLocalHost = (host: string): boolean => host.toLowerCase() === 'localhost' || isLoopback(host)

export const isLocalListener = ({ host, path }: ListenAddress): boolean => path !== undefined || isLocalHost(host)

/** Returns a member's addresses, sorted and without duplicates. Loopback addresses are omitted unless there are no others. */
export function preferredAddresses(all: readonly ListenAddress[]): readonly string[] {
  const remote = all.filter((at) => !isLocalListener(at))
  return [...new Set((remote.length > 0 ? remote : all).map(formatAddress))].sort()
}

function parseHost(text: string, host: string): string {
  if (host.startsWith('[')) {
    const inner = host.endsWith(']') ? host.slice(1, -1) : ''
    if (isIP(inner) !== 6) refuse(text, 'the brackets do not hold an IPv6 address')
    return inner
  }
  if (host.includes(':')) refuse(text, 'an IPv6 address needs brackets, as in [::1]:2380')
  if (host.length === 0) refuse(text, 'it has no host')
  if (host.length > MAX_HOST_LENGTH || !/^[\w.-]+$/.test(host)) refuse(text, 'the host name has invalid characters or is too long')
  // Refuse an invalid dotted number, which would go to the resolver as a name. Old resolvers read 010 as octal.
  if (/^[\d.]+$/.test(host) && isIP(host) !== 4) refuse(text, 'the host is neither an IPv4 address nor a name')
  return host
}

function refuse(text: string, reason: string): never {
  throw new BalsaError('INVALID', `invalid address "${printable(text)}": ${reason}`, {
    hint: 'Write host:port, for example 127.0.0.1:2380.',
  })
}

/** Sanitizes an untrusted address for log lines. */
function printable(text: string): string {
  return text.slice(0, 100).replace(/[^\x20-\x7e]/g, '?')
}
