import { meteredStateMachine } from '@balsa/host/internal'
import { type CommandResult, type KvAnswer, type KvQuery, type KvStateMachine, LARGE_REQUEST_BYTES } from '@balsa/machine/internal'
import type { Clock } from '@balsa/raft'
import { ABSENCE_MS, type ReplicaSettings } from '@balsa/raft/internal'
import type { MemberService } from '@balsa/service/internal'
import type { MemberSettings } from './member-options.js'
import type { MemberMetrics } from '../base/metrics/member-metrics.js'

/** An upper bound on a command's encoded size beyond its keys and values. */
const COMMAND_OVERHEAD_BYTES = 1024
/** The most entries applied in one batch, at about 20 µs each. A slow batch yields to the event loop earlier. */
const MAX_APPLY_ENTRIES = 256

/**
 * How long a write may wait for others to share its fsync: the timer's minimum. Most batches fill sooner. If waiting gathers no more
 * writes, the replica rarely waits again.
 */
const GROUP_COMMIT_MS = 1
/**
 * How long appends may be delayed to a follower that the quorum does not need. With three members and one sequential writer, that follower
 * then idles three quarters of the time. A read or watch on it makes it catch up at once.
 */
const SPARE_DELAY_MS = 20
/** The snapshot chunk size. Handling one chunk takes less than a millisecond of the event loop. */
const SNAPSHOT_CHUNK_BYTES = 1024 * 1024
/** The snapshot bytes in flight: enough that the round-trip time does not limit a transfer of gigabytes. */
const SNAPSHOT_WINDOW_BYTES = 16 * 1024 * 1024

/** Lets the replica's callbacks reach the service. The service is created after the replica, so `service` is null at first. */
export interface ReplicaHooks {
  service: Pick<MemberService, 'firstCommand'> | null
}

function readsIn({ type }: KvQuery, answer: KvAnswer): number {
  if (answer.type === 'gets') return answer.outcomes.reduce((served, outcome) => served + Number(outcome !== 'skipped'), 0)
  return Number(type === 'get' || type === 'range' || type === 'scan' || type === 'txn')
}

/** The replica's settings for a server, where thousands of clients share a member and none may hold up the others. */
export function replicaOptions(
  options: MemberSettings,
  parts: { readonly clock: Clock; readonly machine: KvStateMachine; readonly metrics: MemberMetrics; readonly hooks: ReplicaHooks },
): ReplicaSettings<CommandResult, KvQuery, KvAnswer> {
  const { clock, machine, metrics } = parts
  return {
    stateMachine: meteredStateMachine<CommandResult, KvQuery, KvAnswer>(machine, clock, metrics, readsIn),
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
    // Skip the group commit delay without a network: all callers share the event loop, so their writes arrive together anyway.
    gatherMs: options.ports === 'none' ? 0 : GROUP_COMMIT_MS,
    busyPolling: options.busyPolling ?? true,
    ...(options.automaticTransfer ? {} : { slowness: null }),
    ...(options.maxLogBytes === undefined ? {} : { snapshots: { maxLogBytes: options.maxLogBytes } }),
  }
}
