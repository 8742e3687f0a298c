/** The store's revision, sizes and flags. They are kept in the `meta` table, so that they change atomically with the data. */
import { BalsaError } from '@balsa/raft'
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import type { TableReader, WriteBatch } from '../backend/backend.js'
import { type ByteString, keyFromString, keyToString } from '../backend/byte-string.js'
import { type RaisedAlarm, readAlarm, writeAlarm } from '../model/alarms.js'
import { type ClusterState, INITIAL_CLUSTER, readCluster } from './cluster-state.js'

/** As in etcd, an empty store is at revision 1, and its first write has revision 2. */
export const FIRST_REVISION = 1

export interface Counters {
  revision: number
  /** Revisions below this one can no longer be read. 0 if there has been no compaction. */
  compactedRevision: number
  keys: number
  /** Bytes of all keys and values, without any overhead. */
  dataBytes: number
  /** Bytes of the history: superseded versions and events. */
  historyBytes: number
  /** The key at which the sweep of compacted history blocks resumes, or null if it is finished. */
  sweepFrom: ByteString | null
  /** Whether the leader's quota is exceeded, so that writes that add data are refused. */
  noSpace: boolean
  alarms: readonly RaisedAlarm[]
  /** The cluster version and epochs. They are stored in a separate record, because they rarely change. */
  cluster: ClusterState
  /** The revision to which the size limit last compacted the history; 0 = none. Only for logging, and not stored. */
  cutRevision: number
}

export const newCounters = (): Counters => ({
  revision: FIRST_REVISION,
  compactedRevision: 0,
  keys: 0,
  dataBytes: 0,
  historyBytes: 0,
  sweepFrom: null,
  noSpace: false,
  alarms: [],
  cluster: INITIAL_CLUSTER,
  cutRevision: 0,
})

const COUNTERS_KEY = 'counters'
const writer = new ByteWriter(128)

export function writeCounters(batch: Pick<WriteBatch, 'put'>, counters: Counters): void {
  batch.put('meta', COUNTERS_KEY, encodeCounters(counters))
}

export const writeCounterBytes = (to: ByteWriter, counters: Counters): void => to.bytes(encodeCounters(counters))

function encodeCounters(counters: Counters): Uint8Array {
  writer.reset()
  writer.varint(counters.revision)
  writer.varint(counters.compactedRevision)
  writer.varint(counters.keys)
  writer.varint(counters.dataBytes)
  writer.varint(counters.historyBytes)
  writer.boolean(counters.sweepFrom !== null)
  if (counters.sweepFrom !== null) writer.bytes(keyFromString(counters.sweepFrom))
  writer.boolean(counters.noSpace)
  for (const alarm of counters.alarms) writeAlarm(writer, alarm)
  return writer.take()
}

/** Throws MALFORMED for invalid bytes. */
export function decodeCounters(bytes: Uint8Array, cluster: ClusterState): Counters {
  const reader = new ByteReader(bytes, 'counters')
  const counters: Counters = {
    revision: reader.varint('revision'),
    compactedRevision: reader.varint('compactedRevision'),
    keys: reader.varint('keys'),
    dataBytes: reader.varint('dataBytes'),
    historyBytes: reader.varint('historyBytes'),
    sweepFrom: reader.boolean('sweeping') ? keyToString(reader.bytes('sweepFrom')) : null,
    // Stores that were written before there was a quota end here.
    noSpace: reader.remaining > 0 && reader.boolean('noSpace'),
    alarms: readAlarms(reader),
    cluster,
    cutRevision: 0,
  }
  reader.end()
  if (counters.revision < FIRST_REVISION || counters.compactedRevision > counters.revision) reader.fail('counters', 'impossible revisions')
  return counters
}

function readAlarms(reader: ByteReader): readonly RaisedAlarm[] {
  const alarms: RaisedAlarm[] = []
  while (reader.remaining > 0) alarms.push(readAlarm(reader))
  return alarms
}

export function readCounters(tables: TableReader): Counters {
  const bytes = tables.get('meta', COUNTERS_KEY)
  if (bytes === undefined) return newCounters()
  const cluster = readCluster(tables)
  try {
    return decodeCounters(bytes, cluster)
  } catch (cause) {
    throw new BalsaError('CORRUPT', 'the counters of the key/value state cannot be read', { cause })
  }
}
