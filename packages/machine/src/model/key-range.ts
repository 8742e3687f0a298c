/** Key ranges, and the request and result of a range read. */
import { type ByteString, bytesEqual, keyToString } from '../backend/byte-string.js'
import type { KeyEntry } from './key-record.js'

export const SORT_TARGETS = ['key', 'version', 'createRevision', 'modRevision', 'value'] as const
/** A field by which a range can be sorted. */
export type SortTarget = (typeof SORT_TARGETS)[number]

/** A range in etcd's notation: `key` <= k < `rangeEnd`. An empty `rangeEnd` selects one key, and a zero byte means no upper bound. */
export interface KeyRange {
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array
}

export interface RangeRequest extends KeyRange {
  /** The maximum number of entries to return; 0 for no limit. */
  readonly limit: number
  /** The revision to read at; 0 for the current one. */
  readonly revision: number
  readonly sortTarget: SortTarget
  readonly descending: boolean
  /** Omit the values. */
  readonly keysOnly: boolean
  /** Return only the count, which ignores the filters and the limit. */
  readonly countOnly: boolean
  /** If false, keys past the limit are not counted, and `count` is null. */
  readonly counted: boolean
  /** Inclusive revision filters; 0 for no bound. */
  readonly minModRevision: number
  readonly maxModRevision: number
  readonly minCreateRevision: number
  readonly maxCreateRevision: number
}

export interface RangeResult {
  readonly entries: readonly KeyEntry[]
  /** Whether a limit left entries out. */
  readonly more: boolean
  /** The number of keys in the range before filters and limit, or null if `counted` was false. */
  readonly count: number | null
}

const ZERO = Uint8Array.of(0)

/** The default options of a range request. */
export const PLAIN_RANGE: Omit<RangeRequest, 'key' | 'rangeEnd'> = {
  limit: 0,
  revision: 0,
  sortTarget: 'key',
  descending: false,
  keysOnly: false,
  countOnly: false,
  counted: true,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
}

/** The half-open range `from` <= key < `to`. A null `to` means no upper bound. */
export interface Bounds {
  readonly from: ByteString
  readonly to: ByteString | null
}

export function boundsOf({ key, rangeEnd }: KeyRange): Bounds {
  const from = keyToString(key)
  if (rangeEnd.length === 0) return { from, to: `${from}\0` }
  return { from, to: bytesEqual(rangeEnd, ZERO) ? null : keyToString(rangeEnd) }
}

export const isIn = ({ from, to }: Bounds, key: ByteString): boolean => key >= from && (to === null || key < to)

export const isFiltered = (request: RangeRequest): boolean =>
  request.minModRevision > 0 || request.maxModRevision > 0 || request.minCreateRevision > 0 || request.maxCreateRevision > 0

/** An upper bound on an entry's size in a response, besides its key and value. */
export const ENTRY_BYTES = 48
