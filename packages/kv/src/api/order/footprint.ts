/**
 * The keys that a call can read and change, as far as its request says. Ann's transaction that compares `price` and puts `total` under
 * lease 7 reads `price` and the name of that lease, and writes `total`. Both of its branches count, because either may run.
 */
import {
  boundsOf,
  type ByteString,
  type KeyRange,
  keyToString,
  queueKey,
  type RangeRequest,
  type Txn,
  type WriteCommand,
} from '@balsa/machine/internal'
import type { StoreRequest } from '../calls/backend.js'

/** One key, or the keys with `from` <= key < `to`. */
export type Span = ByteString | { readonly from: string; readonly to: string }

export interface Footprint {
  readonly reads: readonly Span[]
  readonly writes: readonly Span[]
  /** For a revocation: the lease. */
  readonly revokes?: bigint
  /** The keys of that lease, if the client has asked for them. */
  readonly leaseKeys?: readonly Span[]
}

/** No byte has this character. So the names that begin with it lie behind all keys, and can stand for leases and for the history. */
const END_OF_KEYS = '\u0100'
const HISTORY = `${END_OF_KEYS}history`
export const leaseName = (lease: bigint): string => END_OF_KEYS + lease

export const ALL_KEYS: readonly Span[] = [{ from: '', to: END_OF_KEYS }]
export const EVERYTHING: readonly Span[] = [{ from: '', to: '\u0101' }]
const NONE: readonly Span[] = []

export const reading = (reads: readonly Span[]): Footprint => ({ reads, writes: NONE })
export const writing = (writes: readonly Span[]): Footprint => ({ reads: NONE, writes })
export const NO_KEYS: Footprint = reading(NONE)

/** The keys that a revocation may delete, as far as the client knows. */
export const revokedKeys = ({ revokes, leaseKeys = ALL_KEYS }: Footprint): readonly Span[] => (revokes === undefined ? NONE : leaseKeys)

/** Leaves out the single keys that `other` changes. */
export function apartFrom({ reads, writes }: Footprint, other: Footprint): Footprint {
  const isLeft = (span: Span): boolean => typeof span !== 'string' || !other.writes.includes(span)
  return { reads: reads.filter(isLeft), writes: writes.filter(isLeft) }
}

/** The footprint of granting or revoking the lease of a lock, which has one key. */
export const lockFootprint = (prefix: Uint8Array, lease: bigint): Footprint =>
  writing([keyToString(queueKey(prefix, lease)), leaseName(lease)])

export function writeFootprint(draft: WriteCommand): Footprint {
  switch (draft.type) {
    case 'txn':
      return txnFootprint(draft.txn)
    case 'acquire':
      return lockFootprint(draft.key, draft.lease)
    case 'leaseRevoke':
      return { ...writing([leaseName(draft.lease)]), revokes: draft.lease }
    case 'leaseGrant':
    case 'leaseKeepAlive':
      return writing([draft.lease === 0n ? newLeaseName() : leaseName(draft.lease)])
    case 'compact':
    case 'bumpRevision':
      return writing([HISTORY])
    case 'put':
    case 'append':
    case 'delete':
    case 'compareAndPut':
    case 'increment':
      return writing([keyToString(draft.key)])
  }
}

let newLeases = 0
/** The name of a lease whose id the cluster chooses. No other call can name that lease. */
const newLeaseName = (): string => `${END_OF_KEYS}new ${++newLeases}`

/** A request for stale data, and one that reads no keys, has an empty footprint. */
export function readFootprint(request: StoreRequest): Footprint {
  if (!('consistency' in request) || request.consistency === 'stale') return NO_KEYS
  if (request.type === 'get') return reading([keyToString(request.key)])
  const { query } = request
  if (query.type === 'range') return reading([rangeSpan(query.request)])
  if (query.type === 'txn') return txnFootprint(query.txn)
  // Any put can create a lease with its TTL, or detach its key from one.
  return reading(query.type === 'lease' && !query.withKeys ? [leaseName(query.lease)] : EVERYTHING)
}

export function txnFootprint(whole: Txn): Footprint {
  const [reads, writes]: [Span[], Span[]] = [[], []]
  const add = ({ compares, success, failure }: Txn): void => {
    for (const compare of compares) reads.push(spanOf(compare))
    for (const operation of [...success, ...failure]) {
      if (operation.type === 'txn') add(operation.txn)
      else if (operation.type === 'range') reads.push(rangeSpan(operation.request))
      else writes.push(operation.type === 'delete' ? spanOf(operation) : keyToString(operation.key))
      if (operation.type === 'put' && operation.lease !== null && operation.lease !== 0n) reads.push(leaseName(operation.lease))
    }
  }
  add(whole)
  return { reads, writes }
}

/** Only a compaction changes what a read at an earlier revision returns. */
const rangeSpan = (request: RangeRequest): Span => (request.revision === 0 ? spanOf(request) : HISTORY)

function spanOf(range: KeyRange): Span {
  if (range.rangeEnd.length === 0) return keyToString(range.key)
  const { from, to } = boundsOf(range)
  return { from, to: to ?? END_OF_KEYS }
}
