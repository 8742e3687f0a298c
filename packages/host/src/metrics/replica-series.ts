/** The metrics that every member has, whatever its state machine: those of Raft, the peers and the disk. */
import type { MessageType, ReplicaStatus, Role } from '@balsa/raft'
import { MESSAGE_TYPES, roleOf } from '@balsa/raft/internal'
import { PeerMetrics } from './peer-metrics.js'
import { exponentialBounds, Registry } from './registry.js'

const ROLES: readonly Role[] = ['follower', 'preCandidate', 'candidate', 'leader']
const MEMBERSHIP_KINDS = ['voter', 'learner', 'witness', 'none'] as const
const REPLICA_TYPES = ['forward', 'forwardResponse', 'call', 'callResponse'] as const
export type MessageTypeName = MessageType | (typeof REPLICA_TYPES)[number] | 'unknown'
const MESSAGE_LABELS: readonly MessageTypeName[] = [...MESSAGE_TYPES.map((type) => type ?? 'unknown'), ...REPLICA_TYPES]
const LANE_NAMES = ['control', 'append', 'snapshot'] as const

/** Histogram buckets from 50 µs to about 13 s, by factors of two. */
export const LATENCY_BOUNDS = exponentialBounds(0.000_05, 2, 19)

export interface ReplicaSeries extends ReturnType<typeof replicaSeries> {}

export function replicaSeries() {
  const registry = new Registry()
  return { registry, peers: new PeerMetrics(), ...consensusSeries(registry), ...storageSeries(registry) }
}

function consensusSeries(r: Registry) {
  return {
    role: r.gauge('balsa_role', '1 for the role that the member has now, 0 for the others.', {
      role: ['follower', 'preCandidate', 'candidate', 'leader'],
    }),
    membership: r.gauge('balsa_membership', '1 for the kind of this member in the newest configuration, 0 for the others.', {
      kind: MEMBERSHIP_KINDS,
    }),
    members: r.gauge('balsa_members', 'Members in the newest configuration, by kind.', { kind: ['voter', 'learner', 'witness'] }),
    hasLeader: r.gauge('balsa_has_leader', '1 when the member knows a leader.'),
    term: r.gauge('balsa_term', 'Current term.'),
    commitIndex: r.gauge('balsa_commit_index', 'Highest log index known to be committed.'),
    appliedIndex: r.gauge('balsa_applied_index', 'Highest log index that the store has applied.'),
    firstIndex: r.gauge('balsa_log_first_index', 'First log index that is still in the log.'),
    lastIndex: r.gauge('balsa_log_last_index', 'Last log index in the log.'),
    followerLag: r.gauge('balsa_follower_lag_entries', 'On the leader: lag of the slowest follower or learner. 0 on other members.'),
    elections: r.counter('balsa_elections_started_total', 'Elections that this member started.'),
    preVotes: r.counter('balsa_pre_votes_started_total', 'Pre-vote rounds that this member started.'),
    leaderChanges: r.counter('balsa_leader_changes_total', 'Leader changes that this member saw.'),
    automaticTransfers: r.counter('balsa_automatic_transfers_total', 'Leadership transfers that this member began of its own accord.', {
      outcome: ['done', 'failed'],
    }),
    proposals: r.counter('balsa_proposals_total', 'Commands proposed through this member, by outcome. Each write of a batch counts.', {
      outcome: ['ok', 'refused', 'unknown', 'fatal'],
    }),
    truncations: r.counter('balsa_log_truncations_total', 'Truncations of uncommitted log entries.'),
    peersUp: r.gauge('balsa_peers_connected', 'Other members with a connection to this one.'),
    messagesSent: r.counter('balsa_peer_messages_sent_total', 'Messages sent to peers.', {
      type: MESSAGE_LABELS,
      lane: LANE_NAMES,
    }),
    bytesSent: r.counter('balsa_peer_bytes_sent_total', 'Bytes sent to peers, without framing.', {
      type: MESSAGE_LABELS,
      lane: LANE_NAMES,
    }),
    messagesReceived: r.counter('balsa_peer_messages_received_total', 'Messages from other members.', { type: MESSAGE_LABELS }),
    bytesReceived: r.counter('balsa_peer_bytes_received_total', 'Bytes received from peers, without framing.', { type: MESSAGE_LABELS }),
  }
}

function storageSeries(r: Registry) {
  return {
    commitLatency: r.histogram('balsa_commit_duration_seconds', 'From proposal to applied result, successful ones only.', LATENCY_BOUNDS),
    applyLatency: r.histogram(
      'balsa_apply_batch_duration_seconds',
      'Time that the state machine took for one batch of commands.',
      LATENCY_BOUNDS,
    ),
    appliedCommands: r.counter('balsa_applied_commands_total', 'Commands applied by the state machine.'),
    syncDuration: r.histogram('balsa_disk_sync_duration_seconds', 'Duration of one fsync of the log or a snapshot.', LATENCY_BOUNDS),
    writtenBytes: r.counter('balsa_disk_written_bytes_total', 'Bytes written to files of the data directory.'),
    diskFull: r.gauge('balsa_disk_full', '1 while writes wait for free disk space.'),
    corruptions: r.counter('balsa_corruptions_total', 'Times that the member found its storage corrupt.'),
    repairs: r.counter('balsa_repairs_total', 'Automatic repairs, by method.', {
      method: ['patch', 'rebuild', 'trim', 'rewind', 'compact', 'reopen', 'fetch', 'reset'],
    }),
    diskFree: r.gauge('balsa_disk_free_bytes', 'Free space on the disk of the data directory.'),
    logBytes: r.gauge('balsa_log_bytes', 'Size of the log that a compaction now would free.'),
    snapshotIndex: r.gauge('balsa_snapshot_index', 'Log index of the newest snapshot; 0 when there is none.'),
    snapshotsTaken: r.counter('balsa_snapshots_taken_total', 'Snapshots that this member took.'),
    snapshotsFailed: r.counter('balsa_snapshots_failed_total', 'Snapshots that the state machine failed to produce.'),
    snapshotsInstalled: r.counter('balsa_snapshots_installed_total', 'Snapshots received from a leader and installed.'),
  }
}

export function collectConsensus(metrics: ReplicaSeries, status: ReplicaStatus): void {
  for (const role of ROLES) metrics.role.set({ role }, status.role === role ? 1 : 0)
  collectMembership(metrics, status)
  metrics.hasLeader.set({}, status.leaderId === null ? 0 : 1)
  metrics.term.set({}, status.term)
  metrics.commitIndex.set({}, status.commitIndex)
  metrics.appliedIndex.set({}, status.appliedIndex)
  metrics.firstIndex.set({}, status.firstIndex)
  metrics.lastIndex.set({}, status.lastIndex)
  metrics.followerLag.set({}, Math.max(0, ...status.peers.map((peer) => peer.lag)))
  metrics.logBytes.set({}, status.logBytes)
  metrics.snapshotIndex.set({}, status.snapshotIndex)
}

function collectMembership(metrics: ReplicaSeries, { id, configuration }: ReplicaStatus): void {
  const kinds = new Map(configuration.members.map((member) => [member.id, roleOf(configuration, member.id)]))
  const own = kinds.get(id) ?? 'none'
  for (const kind of MEMBERSHIP_KINDS) {
    metrics.membership.set({ kind }, own === kind ? 1 : 0)
    if (kind !== 'none') metrics.members.set({ kind }, [...kinds.values()].filter((candidate) => candidate === kind).length)
  }
}
