/** Finds out whether a command for a store has asked a host. */
import type { Io } from '../io.js'
import type { CommonFlags, CommonOptions } from '../options.js'
import { UsageError } from '../text.js'
import { hostOptions } from './host-cluster.js'
import { HostDialer } from './host-dialer.js'

/** How long a command that has failed spends on this. */
const CHECK_MS = 2000

/** Returns the first endpoint that says that it is a host, with the options that reach it. */
export async function findHost(flags: CommonFlags, io: Io): Promise<{ readonly endpoint: string; readonly options: CommonOptions } | null> {
  try {
    // The command has already warned about these flags.
    const options = hostOptions(flags, { ...io, err: () => undefined })
    const dialer = new HostDialer({ ...options, timeoutMs: Math.min(CHECK_MS, options.timeoutMs) })
    const peers = await Promise.all(options.endpoints.map((endpoint) => dialer.probe(endpoint)))
    const endpoint = options.endpoints[peers.findIndex((peer) => peer.type === 'running' && peer.kind === 'host')]
    return endpoint === undefined ? null : { endpoint, options }
  } catch (error) {
    // These flags cannot lead to a host.
    if (error instanceof UsageError) return null
    throw error
  }
}
