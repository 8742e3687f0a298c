/** Key ranges, and the request and result of a range read. */
import { type ByteString, bytesEqual, keyToString } from '../backend/byte-string.js'
import type { KeyEntry } from './key-record.js'

export const SORT_TARGETS = ['key', 'version', 'createRevision', 'modRevision', 'value'] as const
/** A field by which a range can be sorted. */
export type SortTarget = (typeof SORT_TARGETS)[number]

/** Keys as etcd names them: `rangeEnd` empty = the single key; one zero byte = every key from `key` on; else key <= k < rangeEnd. */
export interface KeyRange {
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array
}

export interface RangeRequest extends KeyRange {
  /** Most keys in the answer; 0 = no limit. */
  readonly limit: number
  /** As the keys were after this revision; 0 = now. */
  readonly revision: number
  readonly sortTarget: SortTarget
  readonly descending: boolean
  /** Answers without values. */
  readonly keysOnly: boolean
  /** Answers the count alone; filters and limit have no effect on it. */
  readonly countOnly: boolean
  /** False spares the work of counting what lies behind the limit: `count` is then null. */
  readonly counted: boolean
  /** Only keys whose revisions lie in these bounds, both included; 0 = no bound. */
  readonly minModRevision: number
  readonly maxModRevision: number
  readonly minCreateRevision: number
  readonly maxCreateRevision: number
}

export interface RangeResult {
  readonly entries: readonly KeyEntry[]
  /** True = a limit has cut something off. */
  readonly more: boolean
  /** Keys in the range at that revision, before filters and limit; null when they were not to be counted. */
  readonly count: number | null
}

const ZERO = Uint8Array.of(0)

/** A request for a range with nothing special about it. */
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

/** From and to, half-open; null = no upper bound. */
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

/** What an entry takes in an answer beside key and value, at most. */
export const ENTRY_BYTES = 48
