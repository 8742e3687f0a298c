/** Transactions and their outcomes, and the checks that need no state. */
import { hasRule } from '@balsa/raft/internal'
import { type ByteString, keyToString } from '../backend/byte-string.js'
import {
  DEFAULT_TXN_OPERATIONS,
  LARGE_REQUEST_BYTES,
  LARGE_TXN_OPERATIONS,
  MAX_KEY_BYTES,
  MAX_LEASE_TTL_MS,
  MAX_REQUEST_BYTES,
  MAX_TXN_DEPTH,
  MAX_TXN_OPERATIONS,
} from './limits.js'
import { type Bounds, boundsOf, type KeyRange, type RangeRequest, type RangeResult } from './key-range.js'
import { covers, type Intervals, merged } from './intervals.js'
import type { KeyEntry, KeyRecord } from './key-record.js'

export const COMPARE_RESULTS = ['equal', 'greater', 'less', 'notEqual'] as const
export type CompareResult = (typeof COMPARE_RESULTS)[number]

/**
 * A condition that must hold for every key in its range. An absent key, or an empty range, has version, revisions and lease 0, and a value
 * that equals nothing.
 */
export type Compare = KeyRange & { readonly result: CompareResult } & (
    | { readonly target: 'version' | 'createRevision' | 'modRevision'; readonly operand: number }
    | { readonly target: 'lease'; readonly operand: bigint }
    | { readonly target: 'value'; readonly operand: Uint8Array }
  )

export interface PutOperation {
  readonly type: 'put'
  readonly key: Uint8Array
  /** Null keeps the current value. */
  readonly value: Uint8Array | null
  /** 0n detaches the key from its lease, and null keeps the current lease. */
  readonly lease: bigint | null
  /** If set, the key expires after this TTL, through a lease of its own. `lease` must then be 0n. */
  readonly ttlMs?: number | undefined
  /** Marks a worker's put, which a full store accepts (worker-writes.ts): the length of its queue's prefix. Ignored with `ttlMs`. */
  readonly queueBytes?: number | undefined
  /** Return the previous version. */
  readonly previous: boolean
}

export interface AppendOperation {
  readonly type: 'append'
  readonly key: Uint8Array
  readonly value: Uint8Array
}

export interface DeleteOperation extends KeyRange {
  readonly type: 'delete'
  readonly previous: boolean
  /**
   * Marks the delete of a JSON view, which spares Balsa's own keys (own-keys.ts): the length of the view's namespace. No range operation
   * may follow it, because the size of that response could not be planned.
   */
  readonly viewBytes?: number
}

export type TxnOperation =
  | { readonly type: 'range'; readonly request: RangeRequest }
  | PutOperation
  | AppendOperation
  | DeleteOperation
  | { readonly type: 'txn'; readonly txn: Txn }

/** Runs `success` if all compares hold, and `failure` otherwise: in order, atomically, at one revision. */
export interface Txn {
  readonly compares: readonly Compare[]
  readonly success: readonly TxnOperation[]
  readonly failure: readonly TxnOperation[]
}

export interface TxnOutcome {
  readonly succeeded: boolean
  readonly responses: readonly OperationOutcome[]
}

export type OperationOutcome =
  | ({ readonly type: 'range' } & RangeResult)
  | { readonly type: 'put'; readonly record: Omit<KeyRecord, 'value'>; readonly valueBytes: number; readonly previous: KeyRecord | null }
  | { readonly type: 'delete'; readonly deleted: number; readonly previous: readonly KeyEntry[] }
  | { readonly type: 'txn'; readonly outcome: TxnOutcome }

export interface Refusal {
  readonly code: 'INVALID' | 'TOO_LARGE' | 'TOO_MANY_OPERATIONS' | 'DUPLICATE_KEY'
  readonly message: string
}

/** Whether either branch of the transaction could change the store. */
export const canWrite = (txn: Txn): boolean =>
  [...txn.success, ...txn.failure].some((operation) => (operation.type === 'txn' ? canWrite(operation.txn) : operation.type !== 'range'))

/** Whether a put on either branch has a TTL. */
export const hasTtl = ({ success, failure }: Txn): boolean => success.some(setsTtl) || failure.some(setsTtl)

const setsTtl = (operation: TxnOperation): boolean =>
  operation.type === 'txn' ? hasTtl(operation.txn) : operation.type === 'put' && operation.ttlMs !== undefined

export const ttlRefusal = (ttlMs = 0): Refusal | null =>
  ttlMs > MAX_LEASE_TTL_MS ? { code: 'INVALID', message: `the time to live is limited to ${MAX_LEASE_TTL_MS} ms, got ${ttlMs}` } : null

export function sizeRefusal(subject: string, bytes: number, clusterVersion: number): Refusal | null {
  const max = hasRule(clusterVersion, 'largeRequests') ? LARGE_REQUEST_BYTES : MAX_REQUEST_BYTES
  return bytes > max ? { code: 'TOO_LARGE', message: `the ${subject} has ${bytes} bytes, the limit is ${max}` } : null
}

/** Returns why the transaction would be refused in any state, or null. */
export const txnRefusal = (txn: Txn, clusterVersion = 1): Refusal | null =>
  sizeRefusal('transaction', txnBytes(txn), clusterVersion) ??
  shapeRefusal(txn, 1) ??
  sumRefusal(txn, clusterVersion) ??
  duplicateRefusal(txn)

export function keyRefusal(key: Uint8Array): Refusal | null {
  if (key.length === 0) return { code: 'INVALID', message: 'the key is empty' }
  if (key.length > MAX_KEY_BYTES) return { code: 'TOO_LARGE', message: `the key has ${key.length} bytes, the limit is ${MAX_KEY_BYTES}` }
  return null
}

/** Validates a range. A bound may be one byte longer than a key, because paging resumes at the last key plus a zero byte. */
export function rangeRefusal({ key, rangeEnd }: KeyRange): Refusal | null {
  if (rangeEnd.length > MAX_KEY_BYTES + 1) return { code: 'TOO_LARGE', message: 'the end of the range is too long' }
  return rangeEnd.length > 0 && key.length === MAX_KEY_BYTES + 1 ? null : keyRefusal(key)
}

const operationsOf = (success: readonly TxnOperation[], failure: readonly TxnOperation[]): readonly TxnOperation[] =>
  failure.length === 0 ? success : [...success, ...failure]

/** Refuses more than `allowed` compares, or operations per branch. As in etcd, nesting subtracts the parent's longest list from that. */
export function listRefusal({ compares, success, failure }: Txn, allowed: number): Refusal | null {
  const largest = Math.max(compares.length, success.length, failure.length)
  if (largest > allowed)
    return { code: 'TOO_MANY_OPERATIONS', message: `${largest} operations in a transaction, ${allowed} are allowed here` }
  for (const operation of operationsOf(success, failure)) {
    const refusal = operation.type === 'txn' ? listRefusal(operation.txn, allowed - largest) : null
    if (refusal !== null) return refusal
  }
  return null
}

function shapeRefusal(txn: Txn, depth: number): Refusal | null {
  if (depth > MAX_TXN_DEPTH) return { code: 'INVALID', message: `transactions are nested deeper than ${MAX_TXN_DEPTH}` }
  for (const compare of txn.compares) {
    const refusal = rangeRefusal(compare)
    if (refusal !== null) return refusal
  }
  for (const operation of operationsOf(txn.success, txn.failure)) {
    const refusal = operation.type === 'txn' ? shapeRefusal(operation.txn, depth + 1) : operationRefusal(operation)
    if (refusal !== null) return refusal
  }
  return null
}

/** Whether the transaction may be large at cluster version 2: no nesting, and few reads or only reads. Others take quadratic time. */
function isBulk({ success, failure }: Txn): boolean {
  const operations = [...success, ...failure]
  const reads = operations.filter(({ type }) => type === 'range').length
  return operations.every(({ type }) => type !== 'txn') && (reads <= DEFAULT_TXN_OPERATIONS || reads === operations.length)
}

function sumRefusal(txn: Txn, clusterVersion: number): Refusal | null {
  const sum = operationsIn(txn)
  if (sum <= MAX_TXN_OPERATIONS) return null
  const max =
    hasRule(clusterVersion, 'largeTransactions') || (hasRule(clusterVersion, 'largeRequests') && isBulk(txn))
      ? LARGE_TXN_OPERATIONS
      : MAX_TXN_OPERATIONS
  if (sum <= max) return null
  return {
    code: 'TOO_MANY_OPERATIONS',
    message: `${sum} operations in a transaction and those nested in it, ${max} are allowed`,
  }
}

/** Counts compares and operations over all branches and nesting levels. */
export const operationsIn = ({ compares, success, failure }: Txn): number =>
  failure.reduce(addOperation, success.reduce(addOperation, compares.length))

const addOperation = (sum: number, operation: TxnOperation): number =>
  sum + 1 + (operation.type === 'txn' ? operationsIn(operation.txn) : 0)

function operationRefusal(operation: Exclude<TxnOperation, { readonly type: 'txn' }>): Refusal | null {
  if (operation.type === 'range') return rangeRefusal(operation.request)
  if (operation.type === 'delete') return rangeRefusal(operation)
  if (operation.type === 'append' || operation.ttlMs === undefined) return keyRefusal(operation.key)
  if (operation.lease !== 0n) return { code: 'INVALID', message: 'a put cannot have both ttlMs and a lease' }
  return keyRefusal(operation.key) ?? ttlRefusal(operation.ttlMs)
}

/** An upper bound on the encoded size of a compare or operation, besides its keys and value. */
const OPERATION_BYTES = 64

/** The size of the transaction's keys, bounds and values, plus a fixed overhead per operation. */
export function txnBytes(txn: Txn): number {
  let bytes = OPERATION_BYTES * (txn.compares.length + txn.success.length + txn.failure.length)
  for (const { key, rangeEnd, operand } of txn.compares)
    bytes += key.length + rangeEnd.length + (operand instanceof Uint8Array ? operand.length : 0)
  for (const operation of operationsOf(txn.success, txn.failure)) {
    if (operation.type === 'txn') bytes += txnBytes(operation.txn)
    else if (operation.type === 'range') bytes += operation.request.key.length + operation.request.rangeEnd.length
    else bytes += operation.key.length + (operation.type === 'delete' ? operation.rangeEnd.length : (operation.value?.length ?? 0))
  }
  return bytes
}

interface Touched {
  readonly puts: ReadonlySet<ByteString>
  readonly deletes: Intervals
}

/** Refuses a transaction if any path through its branches puts a key twice, or puts a key that it also deletes. */
function duplicateRefusal(txn: Txn): Refusal | null {
  return writesTwice(txn.success) || writesTwice(txn.failure) ? duplicate : null
}

function writesTwice(branch: readonly TxnOperation[]): boolean {
  if (branch.length <= 1 && branch[0]?.type !== 'txn') return false
  return !writesDistinctKeys(branch, new Set()) && touchedBy(branch) === null
}

/** Whether all writes, at every level, are to different single keys. Most transactions pass, and need no analysis of their paths. */
const writesDistinctKeys = (operations: readonly TxnOperation[], seen: Set<number>): boolean =>
  operations.every((operation) => {
    if (operation.type === 'range') return true
    if (operation.type === 'txn') return writesDistinctKeys(operation.txn.success, seen) && writesDistinctKeys(operation.txn.failure, seen)
    if (operation.type === 'delete' && operation.rangeEnd.length > 0) return false
    // Compare hashes, which need no strings. A collision only costs the analysis.
    let hash = 0
    for (let at = 0; at < operation.key.length; at++) hash = Math.imul(hash ^ (operation.key[at] as number), 0x0100_0193)
    return seen.size < seen.add(hash >> 1).size
  })

const duplicate: Refusal = { code: 'DUPLICATE_KEY', message: 'a key is written twice in one transaction' }

/** Returns the keys that any path through the operations writes, or null if one path writes a key twice. */
function touchedBy(operations: readonly TxnOperation[]): Touched | null {
  const puts = new Set<ByteString>()
  const deletes: Bounds[] = []
  const nested: Touched[] = []
  for (const operation of operations) {
    if (operation.type === 'delete') deletes.push(boundsOf(operation))
    else if (operation.type === 'put' || operation.type === 'append') {
      const key = keyToString(operation.key)
      if (puts.has(key)) return null
      puts.add(key)
    } else if (operation.type === 'txn') {
      const success = touchedBy(operation.txn.success)
      const failure = touchedBy(operation.txn.failure)
      if (success === null || failure === null) return null
      nested.push(operation.txn.failure.length === 0 ? success : union([success, failure]))
    }
  }
  const own = { puts, deletes: deletes.length === 0 ? deletes : merged(deletes) }
  if (deletes.length > 0) for (const key of puts) if (holds(own.deletes, key)) return null
  return nested.length === 0 ? own : disjointUnion([own, ...nested])
}

const holds = (intervals: Intervals, key: ByteString): boolean => intervals.length > 0 && covers(intervals, { from: key, to: `${key}\0` })

function union(parts: readonly Touched[]): Touched {
  const puts = new Set<ByteString>()
  for (const part of parts) for (const key of part.puts) puts.add(key)
  return { puts, deletes: merged(parts.flatMap(({ deletes }) => deletes)) }
}

/** Merges the keys that the parts write. Null if one part puts a key that another part puts or deletes; overlap within a part is fine. */
function disjointUnion(parts: readonly Touched[]): Touched | null {
  const all = union(parts)
  if (all.puts.size < parts.reduce((sum, { puts }) => sum + puts.size, 0)) return null
  const deletedTwice = overlapsAmong(parts.flatMap(({ deletes }) => deletes))
  for (const { puts, deletes } of parts)
    for (const key of puts) if (holds(holds(deletes, key) ? deletedTwice : all.deletes, key)) return null
  return all
}

/** The keys that lie in more than one of the ranges. Sorts its argument. */
function overlapsAmong(ranges: Bounds[]): Intervals {
  const overlaps: Bounds[] = []
  let end: ByteString | null = ''
  for (const { from, to } of ranges.sort((a, b) => (a.from < b.from ? -1 : a.from > b.from ? 1 : 0))) {
    if (end === null || (to !== null && to <= end)) overlaps.push({ from, to })
    else {
      overlaps.push({ from, to: end })
      end = to
    }
  }
  return merged(overlaps)
}
