import { readFileSync } from 'node:fs'
import { BalsaError } from '@balsa/raft'
import type { ClientLimits } from '@balsa/service/internal'

/** Descriptors reserved for the log, snapshots, tables, outgoing peer connections and the runtime. */
const MIN_OWN_FILES = 96
/** The descriptors to reserve if possible. A large store has about 100 data files, and the check for removed files opens each again. */
const OWN_FILES = 320
/** The lowest connection limit per port, so that an operator can still connect and diagnose the member. */
const MIN_CONNECTIONS = 16
/** The highest connection limit for the peer port, which unauthenticated hosts can connect to as well. */
const MAX_PEER_CONNECTIONS = 256
/** Enough peer connections for a cluster of twenty members: each peer opens three. */
const ENOUGH_PEER_CONNECTIONS = 64
const MIN_FILES: number = MIN_OWN_FILES + 2 * MIN_CONNECTIONS

/** Returns this process's descriptor limit (RLIMIT_NOFILE), or null if /proc does not report it. */
export function openFileLimit(limits: string = '/proc/self/limits'): number | null {
  try {
    const soft = /^Max open files\s+(\d+|unlimited)/m.exec(readFileSync(limits, 'utf8'))?.[1]
    if (soft === undefined) return null
    return soft === 'unlimited' ? Number.POSITIVE_INFINITY : Number(soft)
  } catch {
    return null
  }
}

/** Throws CONFIG if the limit is too low. Call it before opening any file, because running out later would fail at a random place. */
export function requireOpenFiles(openFiles: number | null): void {
  if (openFiles === null || openFiles >= MIN_FILES) return
  throw new BalsaError('CONFIG', `this process may open ${openFiles} files and connections, and a member needs ${MIN_FILES}`, {
    hint: 'Raise the limit to 65536 (ulimit -n, or LimitNOFILE= in systemd) and restart.',
  })
}

export interface AllowedConnections {
  readonly limits: ClientLimits
  readonly peerConnections: number
  /** Tells the operator why the configured limit was lowered. Null if it was not. */
  readonly warning: string | null
}

/**
 * Lowers the connection limits to fit the descriptor limit. Connections must never use up the descriptors, because writes wait while a
 * member cannot open its next log file.
 */
export function withinOpenFiles(limits: ClientLimits, openFiles: number | null): AllowedConnections {
  const total = openFiles ?? Number.POSITIVE_INFINITY
  const peerShare = Math.min(MAX_PEER_CONNECTIONS, Math.max(MIN_CONNECTIONS, Math.floor((total - MIN_OWN_FILES) / 2)))
  const allowed = Math.max(MIN_CONNECTIONS, total - MIN_OWN_FILES - peerShare)
  // To reserve all of `OWN_FILES`, lower the peer port's limit and not the clients'. Members never use up the peer port's share.
  const left = Number.isFinite(total) ? total - Math.min(allowed, limits.maxConnections) - OWN_FILES : total
  const peerConnections = Math.min(peerShare, Math.max(ENOUGH_PEER_CONNECTIONS, left))
  if (limits.maxConnections <= allowed) return { limits, peerConnections, warning: null }
  const { maxConnections, maxConnectionsPerAddress } = limits
  return {
    limits: { ...limits, maxConnections: allowed, maxConnectionsPerAddress: Math.min(allowed, maxConnectionsPerAddress) },
    peerConnections,
    warning:
      `this process may open ${openFiles} files: clients get ${allowed} connections instead of ${maxConnections}; ` +
      `allow it ${maxConnections + MAX_PEER_CONNECTIONS + OWN_FILES} (ulimit -n, LimitNOFILE= in systemd), or lower --max-connections`,
  }
}
