import {
  boundsOf,
  type ByteString,
  type KeyEntry,
  type KeyRange,
  type KeyRecord,
  type RangeAnswer,
  rangeRefusal,
  type RangeRequest as ModelRange,
  type RangeResult,
  SORT_TARGETS,
} from '@balsa/machine/internal'
import { RangeRequest_SortOrder, type RangeRequest, type RangeResponseInit, type ResponseHeaderInit } from '@balsa/proto/etcdserverpb'
import { Writer } from '@balsa/proto/internal'
import { type KeyValueInit, writeKeyValue } from '@balsa/proto/mvccpb'
import { etcdError, statusOfCode } from './errors.js'

/** Converts a RangeRequest. Throws etcd's errors for an empty key, an oversized request or an invalid sort option. */
export function rangeToModel(request: RangeRequest): ModelRange {
  const { key, rangeEnd, limit, revision, sortOrder, countOnly } = request
  if (key.length === 0) throw etcdError('emptyKey')
  const refusal = rangeRefusal(request)
  if (refusal !== null) throw etcdError('requestTooLarge', refusal.message)
  const sortTarget = SORT_TARGETS[request.sortTarget]
  if (sortTarget === undefined || sortOrder < 0 || sortOrder > RangeRequest_SortOrder.DESCEND) throw etcdError('invalidSort')
  return {
    key,
    rangeEnd,
    limit: Math.max(0, limit),
    revision: Math.max(0, revision),
    sortTarget,
    descending: sortOrder === RangeRequest_SortOrder.DESCEND,
    keysOnly: request.keysOnly,
    countOnly,
    counted: true,
    minModRevision: Math.max(0, request.minModRevision),
    maxModRevision: Math.max(0, request.maxModRevision),
    minCreateRevision: Math.max(0, request.minCreateRevision),
    maxCreateRevision: Math.max(0, request.maxCreateRevision),
  }
}

/** Whether the range ends at or before its start. */
export function isEmptyRange(range: KeyRange): boolean {
  const { from, to } = boundsOf(range)
  return to !== null && to <= from
}

/** Converts a key to bytes. Allocates outside Node's buffer pool, because a slow reader may retain a response for a long time. */
export const keyBytes = (key: ByteString): Uint8Array => fill(new Uint8Array(key.length), key)

function fill(bytes: Uint8Array, key: ByteString): Uint8Array {
  for (let at = 0; at < key.length; at++) bytes[at] = key.charCodeAt(at)
  return bytes
}

export const pairOf = (key: Uint8Array, record: KeyRecord): KeyValueInit => ({
  key,
  createRevision: record.createRevision,
  modRevision: record.modRevision,
  version: record.version,
  value: record.value,
  lease: record.lease,
})

export const pairOfEntry = (entry: KeyEntry): KeyValueInit => pairOf(keyBytes(entry.key), entry)

/** Room for the tags, lengths, revisions, version and lease of one pair. */
const PAIR_OVERHEAD_BYTES = 64
const pairsWriter = new Writer()
/** The tag of `RangeResponse.kvs`. */
const KVS_TAG = 18
/** Views of one scratch buffer, by length, for a key that is encoded at once. V8 allocates arrays above 64 bytes slowly. */
const keyScratch = new Uint8Array(512)
const keyViews = Array.from({ length: keyScratch.length }, (_, length) => keyScratch.subarray(0, length))

/** Encodes a partial RangeResponse that holds only these pairs. */
export function encodePairs(entries: readonly KeyEntry[]): Uint8Array {
  pairsWriter.begin(entries.reduce((bytes, { key, value }) => bytes + key.length + value.length + PAIR_OVERHEAD_BYTES, 0))
  for (let at = entries.length - 1; at >= 0; at--) {
    const entry = entries[at] as KeyEntry
    const open = pairsWriter.open()
    writeKeyValue(pairsWriter, pairOf(fill(keyViews[entry.key.length] ?? new Uint8Array(entry.key.length), entry.key), entry))
    pairsWriter.close(KVS_TAG, open)
  }
  return pairsWriter.finish()
}

export const rangeResponse = (header: ResponseHeaderInit, { entries, more, count }: RangeResult): RangeResponseInit => ({
  header,
  kvs: entries.map(pairOfEntry),
  more,
  count: count ?? entries.length,
})

/** Returns the range's result. Throws etcd's error for a compacted or future revision. */
export function resultOf({ refusal, result }: RangeAnswer): RangeResult {
  if (result === null) throw statusOfCode(refusal ?? 'COMPACTED', 'the revision cannot be read')
  return result
}
