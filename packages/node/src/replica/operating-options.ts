/** The options and calls for operating a member, which `replicate` and `Replica.open` share with `openStore`. */
import { DEFAULT_LIMITS } from '@balsa/host/internal'
import { BalsaError, type ReplicaOptions } from '@balsa/raft'
import type { Logger } from '@balsa/raft/internal'
import type { OptionKinds } from '@balsa/util/internal'
import { configError } from '../cluster-options.js'
import type { MembershipCalls } from '../embedded/management-types.js'
import { requireLogger, timingOf } from '../embedded/store-options.js'
import { aliased } from './aliases.js'

type Tuning = ReplicaOptions<unknown, unknown, unknown>

export interface OperatingOptions {
  /** The directory for this member's files. It is created if it is missing. One process at a time can use it. */
  readonly dataDir: string
  /** How long to wait while another process still holds `dataDir`, in ms, before failing with LOCKED. May be Infinity. Default 0. */
  readonly waitForDataDirMs?: number
  /**
   * If true, opening fails with DATA_DIRECTORY if `dataDir` is on the root file system or in memory. Set it in a container, so that a
   * missing volume is not taken for a lost disk. Default false.
   */
  readonly requireVolume?: boolean
  /**
   * If true, a member with an empty directory waits until a running cluster lists it, and never bootstraps a new one. It then waits for the
   * data and its vote, but warns and opens anyway if it finds no leader, or gets no further within `openTimeoutMs` (at most 30 s). Default
   * false.
   */
  readonly join?: boolean
  /** How long a member with an empty directory waits for a cluster to join, in ms. May be Infinity. Default 30,000. */
  readonly openTimeoutMs?: number
  /** Aborting it makes the open call fail with ABORTED. A member that only waits for its data opens instead. It has no later effect. */
  readonly signal?: AbortSignal
  /** Receives the member's log. A pino or Fastify logger works. Default: errors and repairs become process warnings. */
  readonly logger?: Logger
  /** As in `openStore`: sets `core.electionTimeoutMs`, and the heartbeat interval to a fifth of it unless `core` sets that. */
  readonly electionTimeoutMs?: number
  /** The log size that triggers a snapshot, in bytes; -1 = never. An alias of `snapshots.maxLogBytes`. */
  readonly maxLogBytes?: number
  /** Timeouts and sizes of the consensus protocol. */
  readonly core?: Tuning['core']
  /** When to take a snapshot, and how much of the log to keep. */
  readonly snapshots?: Tuning['snapshots']
  /** Limits on commands, reads and snapshot transfers. `maxCommandBytes` is at most 15 MiB. */
  readonly limits?: Tuning['limits']
}

export interface OperatingCalls extends Omit<MembershipCalls, 'transferLeadership'> {
  /** This member's consensus, peer and disk metrics in the Prometheus text format, under the same names as those of the store. */
  metrics(): string
}

export const OPERATING_OPTIONS: OptionKinds<OperatingOptions> = {
  dataDir: 'string',
  waitForDataDirMs: 'number',
  requireVolume: 'boolean',
  join: 'boolean',
  openTimeoutMs: 'number',
  signal: 'signal',
  logger: 'object',
  electionTimeoutMs: 'number',
  maxLogBytes: 'number',
  core: 'object',
  snapshots: 'object',
  limits: 'object',
}

/** The space reserved in a peer message for the headers of thousands of commands. */
const OVERHEAD_BYTES = 1024 * 1024
const MAX_SENDABLE_BYTES = DEFAULT_LIMITS.maxFrameBytes - OVERHEAD_BYTES

/** Validates the options before a member opens. Throws CONFIG, DATA_DIRECTORY or ABORTED. */
export function checkOperatingOptions(call: string, { dataDir, core, limits, logger, signal, openTimeoutMs = 1 }: OperatingOptions): void {
  const sizes = {
    'limits.maxCommandBytes': limits?.maxCommandBytes,
    'core.maxMessageBytes': core?.maxMessageBytes,
    'core.snapshotChunkBytes': core?.snapshotChunkBytes,
  }
  // Reject sizes above the peer message limit: such a message could never be sent, and nothing after it could be committed.
  for (const [name, bytes = 0] of Object.entries(sizes)) {
    if (bytes > MAX_SENDABLE_BYTES)
      throw configError(`${name} must be at most ${MAX_SENDABLE_BYTES}, not ${bytes}: that is the limit of a peer message`)
  }
  if (openTimeoutMs <= 0) throw configError(`openTimeoutMs must be greater than 0, not ${openTimeoutMs}`)
  requireLogger(call, logger, 'CONFIG')
  // Reject an empty path too, which would mean the working directory.
  if (!dataDir)
    throw new BalsaError('DATA_DIRECTORY', 'no data directory is given', { hint: "Set a data directory, for example dataDir: './data'." })
  if (signal?.aborted === true) throw new BalsaError('ABORTED', `${call} was aborted before it began`, { cause: signal.reason })
}

/** Merges the options that `openStore` also has into `core` and `snapshots`. Throws CONFIG if one is set twice. */
export function replicaTuning(options: OperatingOptions): { [Name in 'core' | 'snapshots']: NonNullable<Tuning[Name]> } {
  const { core = {}, snapshots = {}, electionTimeoutMs, maxLogBytes } = options
  return {
    core: { ...timingOf(electionTimeoutMs), ...aliased(core, 'electionTimeoutMs', 'electionTimeoutMs', electionTimeoutMs, 'CONFIG') },
    snapshots: aliased(snapshots, 'maxLogBytes', 'maxLogBytes', maxLogBytes, 'CONFIG'),
  }
}
