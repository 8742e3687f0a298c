import { type CommandResult, type KvAnswer, type KvQuery, type KvStateMachine, LARGE_REQUEST_BYTES } from '@balsa/kv'
import type { Clock } from '@balsa/raft'
import type { ReplicaSettings } from '@balsa/raft/internal'
import type { MemberService } from '@balsa/service'
import type { MemberSettings } from './member-options.js'
import type { MemberMetrics } from '../base/metrics/member-metrics.js'
import { meteredStateMachine } from '../base/metrics/metered-ports.js'

/** A command is its key and value and at most this much beside them. */
const COMMAND_OVERHEAD_BYTES = 1024
/** Applied in one go, at some 20 us each, unless that takes too long: then others have their turn. */
const MAX_APPLY_ENTRIES = 256

/**
 * A timer can do no less. Whoever waits is mostly joined before: only what nobody joins takes so much longer, and that is not tried often.
 */
const GATHER_MS = 1
/**
 * Of three members one is idle for three quarters of the time, while a lone caller writes. Nobody notices: whoever reads or watches there
 * makes it get everything at once.
 */
const SPARE_DELAY_MS = 20
/** Longer than a restart takes, and a few seconds of writes are little beside the whole state. */
export const ABSENCE_MS = 10_000
/** A piece of a snapshot costs the event loop less than a millisecond. */
const SNAPSHOT_CHUNK_BYTES = 1024 * 1024
/** So much of it is under way: enough that its way there and back does not decide how long gigabytes take. */
const SNAPSHOT_WINDOW_BYTES = 16 * 1024 * 1024

/** The replica calls back into the service, which can only be created after it. */
export interface ReplicaHooks {
  service: Pick<MemberService, 'firstCommand'> | null
}

const isRead = ({ type }: KvQuery): boolean => type === 'get' || type === 'range' || type === 'scan' || type === 'txn'

/** Consensus with the limits of a server: a member answers thousands of callers, and what one of them wants may not hold up the others. */
export function replicaOptions(
  options: MemberSettings,
  parts: { readonly clock: Clock; readonly machine: KvStateMachine; readonly metrics: MemberMetrics; readonly hooks: ReplicaHooks },
): ReplicaSettings<CommandResult, KvQuery, KvAnswer> {
  const { clock, machine, metrics } = parts
  return {
    stateMachine: meteredStateMachine<CommandResult, KvQuery, KvAnswer>(machine, clock, metrics, isRead),
    maxClusterVersion: machine.maxClusterVersion,
    minClusterVersion: machine.clusterVersion,
    firstCommand: (context) => parts.hooks.service?.firstCommand(context) ?? null,
    core: {
      heartbeatIntervalMs: options.heartbeatIntervalMs,
      electionTimeoutMs: options.electionTimeoutMs,
      leaseReads: options.leaseReads,
      spareDelayMs: SPARE_DELAY_MS,
      absenceMs: ABSENCE_MS,
      snapshotChunkBytes: SNAPSHOT_CHUNK_BYTES,
      snapshotWindowBytes: SNAPSHOT_WINDOW_BYTES,
    },
    limits: {
      maxCommandBytes: LARGE_REQUEST_BYTES + COMMAND_OVERHEAD_BYTES,
      maxApplyEntries: MAX_APPLY_ENTRIES,
      snapshotBytesPerSecond: options.snapshotBytesPerSecond,
    },
    // Without a network all callers share the event loop, so their writes arrive together anyway.
    gatherMs: options.ports === 'none' ? 0 : GATHER_MS,
    busyPolling: options.busyPolling ?? true,
    ...(options.automaticTransfer ? {} : { slowness: null }),
    ...(options.maxLogBytes === undefined ? {} : { snapshots: { maxLogBytes: options.maxLogBytes } }),
  }
}
