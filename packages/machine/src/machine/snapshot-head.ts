/** The header block of a state stream; snapshot-codec.ts has the format. */
import { hasRule } from '@balsa/raft/internal'
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import { MAX_CLUSTER_VERSION, newerVersion } from '../model/cluster-version.js'
import { decodeCluster, encodeCluster, INITIAL_CLUSTER } from '../mvcc/cluster-state.js'
import { type Counters, decodeCounters, writeCounterBytes } from '../mvcc/counters.js'
import { StateHash } from '../model/state-hash.js'

export interface SnapshotHead {
  readonly appliedIndex: number
  /** The cluster time of the last applied command. */
  readonly timeMs: number
  readonly revision: number
  readonly keys: number
  /** The total size of keys and values. */
  readonly dataBytes: number
}

/** This many bytes always suffice for `readSnapshotHead`. */
export const SNAPSHOT_HEAD_BYTES = 64 * 1024
export const HEADER_KIND = 1

export interface Header {
  readonly appliedIndex: number
  readonly stateHash: StateHash
  readonly timeMs: number
  readonly sweptMs: number
  readonly counters: Counters
}

const formatOf = (clusterVersion: number): number => 2 + clusterVersion

export function encodeHeaderBlock({ appliedIndex, stateHash, timeMs, sweptMs, counters }: Header): Uint8Array {
  const writer = new ByteWriter(256)
  writer.u32(0)
  writer.u8(HEADER_KIND)
  writer.u8(formatOf(counters.cluster.version))
  writer.varint(appliedIndex)
  for (const word of stateHash.words) writer.u32(word)
  writer.varint(timeMs)
  writer.varint(sweptMs)
  if (hasRule(counters.cluster.version, 'epochs')) writer.bytes(encodeCluster(counters.cluster))
  writeCounterBytes(writer, counters)
  writer.patchU32(0, writer.length - 4)
  return writer.take()
}

export function readHeader(reader: ByteReader): Header {
  const [format, max] = [reader.u8('format'), formatOf(MAX_CLUSTER_VERSION)]
  if (format > max) throw newerVersion('the snapshot', `its format is ${format}, and this release reads up to ${max}`)
  if (format < formatOf(1)) reader.fail('format', `${format} is older than any release`)
  const appliedIndex = reader.varint('appliedIndex')
  const stateHash = new StateHash(reader.u32('state hash'), reader.u32('state hash'))
  const [timeMs, sweptMs] = [reader.varint('timeMs'), reader.varint('sweptMs')]
  const cluster = format === formatOf(1) ? INITIAL_CLUSTER : decodeCluster(reader.bytes('cluster'))
  const counters = decodeCounters(reader.bytes('counters'), cluster)
  reader.end()
  return { appliedIndex, stateHash, timeMs, sweptMs, counters }
}

export function splitHeader(bytes: Uint8Array): { readonly header: Header; readonly rest: Uint8Array } {
  const outer = new ByteReader(bytes, 'snapshot')
  const length = outer.u32('length')
  if (length > outer.remaining) outer.fail('length', 'too long for a header')
  const reader = new ByteReader(outer.raw('header', length), 'snapshot header')
  if (reader.u8('kind') !== HEADER_KIND) reader.fail('kind', 'not a header block')
  return { header: readHeader(reader), rest: outer.raw('blocks', outer.remaining) }
}

/**
 * Reads the first bytes of a snapshot.
 *
 * @throws MALFORMED (refused) if they are not a snapshot; NEWER_VERSION (fatal) if a newer release wrote it.
 */
export function readSnapshotHead(bytes: Uint8Array): SnapshotHead {
  const { appliedIndex, timeMs, counters } = splitHeader(bytes).header
  return { appliedIndex, timeMs, revision: counters.revision, keys: counters.keys, dataBytes: counters.dataBytes }
}
