import { lookup } from 'node:dns/promises'
import type { LookupAddress, LookupOptions } from 'node:dns'
import type { LookupFunction } from 'node:net'

type LookupAll = (host: string, options: LookupOptions) => Promise<LookupAddress[]>

const systemLookup: LookupAll = (host, options) => lookup(host, { ...options, all: true })

/**
 * Returns a socket `lookup` that rotates through a host's addresses, one per connection. Node.js tries the next address only if a
 * connection fails, but a frozen or repairing member still accepts connections.
 */
export function rotatingLookup(lookupAll: LookupAll = systemLookup): LookupFunction {
  const connections = new Map<string, number>()
  return (host, options, callback) => {
    const count = connections.get(host) ?? 0
    connections.set(host, count + 1)
    lookupAll(host, options).then(
      (found) => {
        const first = count % found.length
        if (options.all === true) callback(null, [...found.slice(first), ...found.slice(0, first)])
        else callback(null, found[first]?.address ?? '', found[first]?.family)
      },
      (error: NodeJS.ErrnoException) => callback(error, ''),
    )
  }
}
