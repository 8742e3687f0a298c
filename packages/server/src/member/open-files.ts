import { readFileSync } from 'node:fs'
import { BalsaError } from '@balsa/raft'
import type { ClientLimits } from '@balsa/service'

/** Log, snapshots, tables, connections to other members, and what the runtime holds itself. */
const FEWEST_OWN_FILES = 96
/** A large store has about a hundred data files, and the file watch holds a second descriptor of each. */
const OWN_FILES = 320
/** Below this nobody could even ask what is wrong. */
const FEWEST_CONNECTIONS = 16
/** To the port for members, where anybody can knock. */
const MOST_PEER_CONNECTIONS = 256
const FEWEST_FILES: number = FEWEST_OWN_FILES + 2 * FEWEST_CONNECTIONS

/** How many files and connections this process may have open at once (RLIMIT_NOFILE); null when the system does not say so in /proc. */
export function openFileLimit(limits: string = '/proc/self/limits'): number | null {
  try {
    const soft = /^Max open files\s+(\d+|unlimited)/m.exec(readFileSync(limits, 'utf8'))?.[1]
    if (soft === undefined) return null
    return soft === 'unlimited' ? Number.POSITIVE_INFINITY : Number(soft)
  } catch {
    return null
  }
}

/** Comes before any file is opened: which one fails for want of a number is chance. CONFIG (fatal). */
export function demandOpenFiles(openFiles: number | null): void {
  if (openFiles === null || openFiles >= FEWEST_FILES) return
  throw new BalsaError('CONFIG', `this process may open ${openFiles} files and connections, and a member needs ${FEWEST_FILES}`, {
    hint: 'Raise the limit to 65536 (ulimit -n, or LimitNOFILE= in systemd) and restart.',
  })
}

export interface AllowedConnections {
  readonly limits: ClientLimits
  /** To the port for members. */
  readonly peerConnections: number
  /** For the operator: why there are fewer than were asked for; null when there are not. */
  readonly warning: string | null
}

/**
 * Connections come out of the same number as the files of the log: neither clients nor who knocks at the port for members must be able to
 * use it up, because a member that cannot open its next file stops.
 */
export function withinOpenFiles(limits: ClientLimits, openFiles: number | null): AllowedConnections {
  const total = openFiles ?? Number.POSITIVE_INFINITY
  const forConnections = total - Math.max(FEWEST_OWN_FILES, Math.min(OWN_FILES, Math.floor(total / 3)))
  const peerConnections = Math.min(MOST_PEER_CONNECTIONS, Math.max(FEWEST_CONNECTIONS, Math.floor(forConnections / 2)))
  const most = Math.max(FEWEST_CONNECTIONS, forConnections - peerConnections)
  if (limits.maxConnections <= most) return { limits, peerConnections, warning: null }
  const { maxConnections, maxConnectionsPerAddress } = limits
  return {
    limits: { ...limits, maxConnections: most, maxConnectionsPerAddress: Math.min(most, maxConnectionsPerAddress) },
    peerConnections,
    warning:
      `this process may open ${openFiles} files: clients get ${most} connections instead of ${maxConnections}; ` +
      `allow it ${maxConnections + MOST_PEER_CONNECTIONS + OWN_FILES} (ulimit -n, LimitNOFILE= of systemd), or lower --max-connections`,
  }
}
