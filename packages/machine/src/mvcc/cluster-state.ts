/**
 * Replicated facts about the cluster itself, under the key `cluster` of the table `meta`. The record is absent at cluster version 1.
 *
 *     varint version | varint maxHistoryBytes | varint restartedAtMs + 1 (0 = never) | varint epochs |
 *     per epoch, oldest first: varint number | varint id | varint term | varint revision |
 *     from cluster version 6: the age of the revisions (revision-ages.ts) |
 *     from cluster version 8: u8 flags (1 = has a clock, 2 = awaitsClockRevision) | [the clock of expiring keys (key-clock.ts)] |
 *     from cluster version 9: u8 isLimitSet | the retention (retention-setting.ts) |
 *     after the first `clock` command: varint epoch number | varint downtimeMs | signed offsetMs | signed previousOffsetMs
 */
import { BalsaError } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import type { TableReader, WriteBatch } from '../backend/backend.js'
import { MIN_CLUSTER_VERSION, requireSupported } from '../model/cluster-version.js'
import type { EpochCommand } from '../model/command-types.js'
import { MAX_HISTORY_BYTES } from '../model/limits.js'
import { DEFAULT_RETENTION, readRetention, type RetentionSetting, writeRetention } from '../model/retention-setting.js'
import { type KeyClock, readKeyClock, writeKeyClock } from './key-clock.js'
import { type DowntimeClock, readDowntimeClock, writeDowntimeClock } from './legacy/downtime-clock.js'
import { type AgeSpan, readAgeSpans, writeAgeSpans } from './revision-ages.js'

/**
 * The part of the history that one leader wrote. Indexes, terms and revisions repeat when a cluster is re-created, restored or rolled
 * back. Epoch ids are random, so they do not.
 */
export interface Epoch {
  /** The epoch's sequence number, starting at 1. */
  readonly number: number
  readonly id: number
  readonly term: number
  /** The store's revision when the epoch began, which is the last revision of the previous epoch. */
  readonly revision: number
}

export interface ClusterState {
  readonly version: number
  readonly maxHistoryBytes: number
  /** From cluster version 9: whether a leader was given `maxHistoryBytes`, so that it outlasts a leader that is given none. */
  readonly isLimitSet?: boolean
  /** From cluster version 9: the latest retention that a leader was given. */
  readonly retention?: RetentionSetting
  /** The cluster time at which the whole cluster last restarted. The grace period of leases starts then. */
  readonly restartedAtMs: number | null
  /** The most recent epochs, oldest first. */
  readonly epochs: readonly Epoch[]
  /** The clock of expiring keys. Absent until a leader has logged the wall time at cluster version 8. */
  readonly keyClock?: KeyClock
  /** The clock of earlier versions, if a leader has logged the wall time at one of them. */
  readonly oldClock?: DowntimeClock
  /** When the revisions were written. No command's result depends on it. Before cluster version 6 each member has its own, in memory. */
  readonly ages?: readonly AgeSpan[]
  /** Whether the cluster has been restored, and its first leader has yet to raise the revision (clock-revision.ts). */
  readonly awaitsClockRevision?: boolean
}

/** The time that cluster time has missed, which counts toward the age of the history. */
export const downtimeOf = ({ keyClock, oldClock }: ClusterState): number => (keyClock ?? oldClock)?.downtimeMs ?? 0

/** How far the time in which the index lists expiring keys is ahead of cluster time. */
export const shiftOf = ({ keyClock, oldClock }: ClusterState): number => keyClock?.shiftMs ?? oldClock?.downtimeMs ?? 0

/** Wall time minus cluster time, as last logged. Null before the first reading. */
export const wallOffsetOf = ({ keyClock, oldClock }: ClusterState): number | null =>
  keyClock?.offsetMs ?? (oldClock === undefined ? null : oldClock.downtimeMs + oldClock.offsetMs)

/** Whether the wall time has been logged in the current epoch. If not, it lacks the downtime before that epoch. */
export function isKeyClockSet({ keyClock, oldClock, epochs }: ClusterState): boolean {
  const clock = keyClock ?? oldClock
  return clock !== undefined && clock.epoch === epochs.at(-1)?.number
}

/** Whether a new key can follow the wall clock. The raise to version 8 begins an epoch, but no time is missing in a term. */
export function knowsWallTime(cluster: ClusterState): boolean {
  if (isKeyClockSet(cluster)) return true
  const { version, keyClock, oldClock, epochs } = cluster
  const before = epochs.at(-2)
  if (!hasRule(version, 'wallDeadlines') || keyClock !== undefined || before === undefined) return false
  return before.number === oldClock?.epoch && before.term === epochs.at(-1)?.term
}

/** The newest epoch and the highest revision that a client has seen. */
export interface HistoryPosition {
  readonly epoch: Pick<Epoch, 'number' | 'id'>
  readonly revision: number
}

/**
 * The result of `checkHistory`. `ahead`: the client has seen more than this member has applied; if that persists after a linearizable read,
 * the histories differ. `unknown`: the client's position is older than the retained epochs.
 */
export type HistoryVerdict = 'same' | 'different' | 'ahead' | 'unknown'

export const INITIAL_CLUSTER: ClusterState = {
  version: MIN_CLUSTER_VERSION,
  maxHistoryBytes: MAX_HISTORY_BYTES,
  restartedAtMs: null,
  epochs: [],
}

/** A client detects a replaced cluster exactly only within this many of the latest leader terms. */
const MAX_EPOCHS = 512
/** This key must sort before the other keys of `meta`, because a replacement writes it first and needs ascending order. */
const CLUSTER_KEY = 'cluster'
const Flag = { hasKeyClock: 1, awaitsClockRevision: 2 } as const

export function withEpoch(cluster: ClusterState, epoch: Omit<Epoch, 'number'>): ClusterState {
  const number = (cluster.epochs.at(-1)?.number ?? 0) + 1
  return { ...cluster, epochs: [...cluster.epochs.slice(1 - MAX_EPOCHS), { number, ...epoch }] }
}

/** Returns the settings of the history after an epoch command. A setting that the leader was not given stays as it is recorded. */
export function historySettingsAfter(
  cluster: ClusterState,
  command: Pick<EpochCommand, 'maxHistoryBytes' | 'isLimitSet' | 'retention'>,
  version: number,
): Pick<ClusterState, 'maxHistoryBytes' | 'isLimitSet' | 'retention'> {
  const { maxHistoryBytes, retention = cluster.retention ?? DEFAULT_RETENTION } = command
  if (!hasRule(version, 'recordedRetention')) return { maxHistoryBytes }
  if (command.isLimitSet === true) return { maxHistoryBytes, isLimitSet: true, retention }
  if (cluster.isLimitSet === true && command.retention?.mode !== 'default')
    return { maxHistoryBytes: cluster.maxHistoryBytes, isLimitSet: true, retention }
  return { maxHistoryBytes: retention.mode === 'default' ? maxHistoryBytes : Number.MAX_SAFE_INTEGER, isLimitSet: false, retention }
}

/** Tells whether everything that a client has seen is part of the history of a store at `revision`. */
export function checkHistory({ epochs }: ClusterState, revision: number, seen: HistoryPosition): HistoryVerdict {
  const at = seen.epoch.number - (epochs[0]?.number ?? 1)
  if (at < 0) return 'unknown'
  const [epoch, next] = [epochs[at], epochs[at + 1]]
  if (epoch === undefined) return 'ahead'
  if (epoch.id !== seen.epoch.id) return 'different'
  if (next !== undefined) return seen.revision <= next.revision ? 'same' : 'different'
  return seen.revision <= revision ? 'same' : 'ahead'
}

export function encodeCluster({
  version,
  maxHistoryBytes,
  isLimitSet = false,
  retention = DEFAULT_RETENTION,
  restartedAtMs,
  epochs,
  keyClock,
  oldClock,
  ages = [],
  awaitsClockRevision = false,
}: ClusterState): Uint8Array {
  const writer = new ByteWriter(256)
  for (const field of [version, maxHistoryBytes, (restartedAtMs ?? -1) + 1, epochs.length]) writer.varint(field)
  for (const { number, id, term, revision } of epochs) for (const field of [number, id, term, revision]) writer.varint(field)
  if (hasRule(version, 'revisionAges')) writeAgeSpans(writer, ages)
  const flags = (keyClock === undefined ? 0 : Flag.hasKeyClock) | (awaitsClockRevision ? Flag.awaitsClockRevision : 0)
  if (hasRule(version, 'wallDeadlines')) writer.u8(flags)
  if (keyClock !== undefined) writeKeyClock(writer, keyClock)
  if (hasRule(version, 'recordedRetention')) {
    writer.boolean(isLimitSet)
    writeRetention(writer, retention)
  }
  if (oldClock !== undefined) writeDowntimeClock(writer, oldClock)
  return writer.take()
}

/** @throws MALFORMED (refused), NEWER_VERSION (fatal) */
export function decodeCluster(bytes: Uint8Array): ClusterState {
  const reader = new ByteReader(bytes, 'cluster state')
  const version = reader.varint('version')
  requireSupported('the key/value state', version)
  const maxHistoryBytes = reader.varint('maxHistoryBytes')
  const restarted = reader.varint('restartedAtMs')
  const epochs = Array.from({ length: reader.count('epochs', 4) }, () => ({
    number: reader.varint('number'),
    id: reader.varint('id'),
    term: reader.varint('term'),
    revision: reader.varint('revision'),
  }))
  const ages = hasRule(version, 'revisionAges') ? readAgeSpans(reader) : []
  const flags = hasRule(version, 'wallDeadlines') ? reader.u8('flags') : 0
  if (flags > (Flag.hasKeyClock | Flag.awaitsClockRevision)) reader.fail('flags', `${flags} has an unknown flag`)
  const clock = (flags & Flag.hasKeyClock) === 0 ? {} : { keyClock: readKeyClock(reader) }
  const settings = hasRule(version, 'recordedRetention') && { isLimitSet: reader.boolean('isLimitSet'), retention: readRetention(reader) }
  const oldClock = reader.remaining > 0 ? { oldClock: readDowntimeClock(reader) } : {}
  reader.end()
  return {
    version,
    maxHistoryBytes,
    restartedAtMs: restarted === 0 ? null : restarted - 1,
    epochs,
    ...(ages.length > 0 && { ages }),
    ...((flags & Flag.awaitsClockRevision) !== 0 && { awaitsClockRevision: true }),
    ...clock,
    ...settings,
    ...oldClock,
  }
}

export function writeCluster(to: Pick<WriteBatch, 'put'>, cluster: ClusterState): void {
  if (cluster.version > MIN_CLUSTER_VERSION) to.put('meta', CLUSTER_KEY, encodeCluster(cluster))
}

/** @throws CORRUPT, NEWER_VERSION (fatal) */
export function readCluster(tables: Pick<TableReader, 'get'>): ClusterState {
  const bytes = tables.get('meta', CLUSTER_KEY)
  try {
    return bytes === undefined ? INITIAL_CLUSTER : decodeCluster(bytes)
  } catch (cause) {
    if (cause instanceof BalsaError && cause.code === 'NEWER_VERSION') throw cause
    throw new BalsaError('CORRUPT', 'cannot read the cluster record of the key/value state', { cause })
  }
}
