/** The inputs of the metrics that etcd's dashboards and alerts use. `/metrics` lists these metrics after Balsa's own. */
import { readdirSync, statSync } from 'node:fs'
import { formatValue, metricHeader } from '@balsa/host/internal'
import type { MemberStatus } from '@balsa/kv'
import type { BackendDisk, KvStats } from '@balsa/machine/internal'
import { toPublicId } from '@balsa/raft/internal'
import type { MemberMetrics } from '../../base/metrics/member-metrics.js'
import { ETCD_API_VERSION } from './version.js'

export interface EtcdFigures {
  readonly status: MemberStatus
  readonly stats: KvStats
  readonly pendingProposals: number
  readonly failedProposals: number
  readonly leaderChanges: number
  readonly watchers: number
  readonly disk: BackendDisk
  /** Infinity if there is no quota. */
  readonly quotaBytes: number
  /** Null if unknown. */
  readonly diskFreeBytes: number | null
  readonly metrics: Pick<MemberMetrics, 'peers' | 'syncDuration' | 'cpu' | 'applyLatency'>
  /** Null or absent if unknown. */
  readonly maxOpenFiles?: number | null
}

const WAL_FSYNC = 'etcd_disk_wal_fsync_duration_seconds'

type Row = readonly [name: string, type: 'gauge' | 'counter', help: string, value: number, labels?: string]

/**
 * Returns the file descriptor metrics (Linux only). From Linux 6.2, the size of /proc/self/fd is its entry count, which saves a listing.
 */
function fileRows(maxOpenFiles: number | null): readonly Row[] {
  if (maxOpenFiles === null) return []
  const limit: Row = ['process_max_fds', 'gauge', 'Limit on open file descriptors.', maxOpenFiles]
  try {
    return [
      limit,
      ['process_open_fds', 'gauge', 'Open file descriptors.', statSync('/proc/self/fd').size || readdirSync('/proc/self/fd').length],
    ]
  } catch {
    return [limit]
  }
}

export function etcdMetrics(figures: EtcdFigures): string {
  const { status, stats, pendingProposals, failedProposals, leaderChanges, watchers, disk, quotaBytes, diskFreeBytes, metrics } = figures
  const { leaderId, memberId, commitIndex, appliedIndex, members } = status
  const { usedBytes, totalBytes = usedBytes } = disk
  const isLearner = members.some(({ id, role }) => id === memberId && role === 'learner')
  // Without a quota, the reported limit is the data file's size plus the free disk space, so that low-space alerts still fire.
  // A quota ignores garbage in the data files. etcd's alerts compare the size with the quota, so the size then ignores it too.
  const [sizeBytes, limitBytes] = Number.isFinite(quotaBytes)
    ? [usedBytes, quotaBytes]
    : [totalBytes, totalBytes + (diskFreeBytes ?? Infinity)]
  const rows: readonly Row[] = [
    ['etcd_server_has_leader', 'gauge', 'Whether a leader is known.', Number(leaderId !== null)],
    ['etcd_server_is_leader', 'gauge', 'Whether this member leads.', Number(leaderId === memberId)],
    ['etcd_server_is_learner', 'gauge', 'Whether this member is a learner.', Number(isLearner)],
    ['etcd_server_leader_changes_seen_total', 'counter', 'Changes of leader that this member saw.', leaderChanges],
    ['etcd_server_proposals_committed_total', 'gauge', 'Newest entry known to be committed.', commitIndex],
    ['etcd_server_proposals_applied_total', 'gauge', 'Newest entry applied.', appliedIndex],
    ['etcd_server_proposals_pending', 'gauge', 'Proposals without an outcome.', pendingProposals],
    ['etcd_server_proposals_failed_total', 'counter', 'Proposals that failed.', failedProposals],
    ['etcd_server_version', 'gauge', 'Version of the API.', 1, `server_version="${ETCD_API_VERSION}"`],
    ['etcd_server_id', 'gauge', 'Id of this member.', 1, `server_id="${toPublicId(memberId).toString(16)}"`],
    ['etcd_cluster_version', 'gauge', 'Version of the API.', 1, `cluster_version="${ETCD_API_VERSION.replace(/\.\d+$/, '')}"`],
    ['etcd_server_quota_backend_bytes', 'gauge', 'The quota, or without one the data file plus the free disk space.', limitBytes],
    ['process_cpu_seconds_total', 'counter', 'CPU time since the start.', metrics.cpu.get({})],
    ['etcd_mvcc_db_total_size_in_bytes', 'gauge', 'Bytes that count towards the quota, or without one those of the data file.', sizeBytes],
    ['etcd_mvcc_db_total_size_in_use_in_bytes', 'gauge', 'Bytes in use in the data file, pending writes included.', usedBytes],
    ['etcd_debugging_mvcc_keys_total', 'gauge', 'Keys.', stats.keys],
    ['etcd_debugging_mvcc_current_revision', 'gauge', 'Revision of the store.', stats.revision],
    ['etcd_debugging_mvcc_compact_revision', 'gauge', 'Newest compacted revision.', stats.compactedRevision],
    ['etcd_debugging_mvcc_watcher_total', 'gauge', 'Open watches.', watchers],
    ['etcd_server_slow_apply_total', 'counter', 'Batches that took more than about 100 ms to apply.', metrics.applyLatency.countAbove(0.1)],
    ...fileRows(figures.maxOpenFiles ?? null),
  ]
  const lines = rows.flatMap(([name, type, help, value, labels]) => [
    metricHeader(name, type, help),
    `${name}${labels === undefined ? '' : `{${labels}}`} ${formatValue(value)}`,
  ])
  lines.push(metricHeader(WAL_FSYNC, 'histogram', 'Duration of one fsync of the log.'))
  metrics.syncDuration.render(lines, WAL_FSYNC)
  metrics.peers.render(lines, new Map(members.filter(({ id }) => id !== memberId).map(({ id }) => [id, toPublicId(id).toString(16)])))
  return `${lines.join('\n')}\n`
}
