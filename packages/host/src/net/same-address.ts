/** Compares addresses by value. Their text is never rewritten, because cluster ids are derived from it. */
import { isIP, SocketAddress } from 'node:net'

/** Normalizes a host: lower case for names, the shortest form for IPv6, and plain IPv4 for an IPv4-mapped address. */
export function canonicalHost(host: string): string {
  if (isIP(host) !== 6) return host.toLowerCase()
  const shortest = host.replace(/^[^%]+/, (address) => new SocketAddress({ address, family: 'ipv6' }).address)
  return shortest.replace(/^::ffff:(?=\d+\.)/, '')
}

const canonical = (address: string): string =>
  address.replace(/^\[?(.*?)\]?:0*(\d+)$/, (_all, host: string, port: string) => `${canonicalHost(host)} ${port}`)

/** Compares two `host:port` addresses without resolving names. */
export const sameAddress = (a: string, b: string): boolean => a === b || canonical(a) === canonical(b)
