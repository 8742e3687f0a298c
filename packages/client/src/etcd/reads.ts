import { restOf, type StoreAnswer } from '@balsa/kv/internal'
import {
  type ClientQuery,
  type ClientQueryAnswer,
  keyFromString,
  type KeyEntry,
  type KeyRange,
  keyToString,
  PLAIN_RANGE,
  type RangeAnswer,
  type RangeRequest,
  type ReadMode,
} from '@balsa/machine/internal'
import { KVService, LeaseService, type RangeResponse } from '@balsa/proto/etcdserverpb'
import { BalsaError } from '@balsa/raft'
import { entryOf, rangeResult, recordOf, revisionOf, txnOutcome } from './decode.js'
import { encodeRange, encodeTxn } from './encode.js'
import type { Send } from './task.js'

const { Range, Txn } = KVService.methods
const { LeaseTimeToLive, LeaseLeases } = LeaseService.methods

const EMPTY = new Uint8Array(0)
/** The estimated size of an entry, without its key and value. */
const ENTRY_BYTES = 48
/** etcd limits a response by key count, not by size. The first page has this many keys, and later limits are estimated from it. */
const FIRST_ENTRIES = 32
const MAX_ENTRIES = 10_000
/** etcd does not report how stale a serializable read is. */
const UNKNOWN_AGE = null

export const isStale = ({ consistency }: ReadMode): boolean => consistency === 'stale'

/** Throws for read modes that etcd does not support. */
export function refuseMode({ consistency, maxStaleMs }: ReadMode): void {
  if (consistency === 'lease') throw new BalsaError('LEASES_OFF', 'etcd has no lease reads', { hint: 'Read linearizably.' })
  if (maxStaleMs !== undefined) throw new BalsaError('UNSUPPORTED', 'maxStaleMs is not supported over the etcd API')
}

export async function readKey(send: Send, key: Uint8Array, mode: ReadMode): Promise<StoreAnswer> {
  refuseMode(mode)
  const response = await send(Range, encodeRange({ ...PLAIN_RANGE, key, rangeEnd: EMPTY }, isStale(mode)))
  const [pair] = response.kvs
  const record = pair === undefined ? null : { ...recordOf(pair), value: pair.value.slice() }
  return { type: 'value', revision: revisionOf(response), ageMs: isStale(mode) ? UNKNOWN_AGE : 0, record }
}

export async function readQuery(send: Send, query: ClientQuery, mode: ReadMode): Promise<StoreAnswer> {
  refuseMode(mode)
  return { type: 'answer', ageMs: isStale(mode) ? UNKNOWN_AGE : 0, answer: await answerOf(send, query, isStale(mode)) }
}

async function answerOf(send: Send, query: ClientQuery, stale: boolean): Promise<ClientQueryAnswer> {
  switch (query.type) {
    case 'range':
      return readRange(send, query.request, query.maxBytes, stale)
    case 'lease': {
      const response = await send(LeaseTimeToLive, { ID: query.lease, keys: query.withKeys })
      const { TTL, grantedTTL, keys } = response
      const lease = TTL < 0 ? null : { ttlMs: grantedTTL * 1000, remainingMs: TTL * 1000, keys: keys.map(keyToString).sort(), more: false }
      return { type: 'lease', revision: revisionOf(response), lease }
    }
    case 'leases': {
      const response = await send(LeaseLeases, {})
      return { type: 'leases', revision: revisionOf(response), leases: response.leases.map(({ ID }) => ID), more: false }
    }
    case 'gets':
    case 'leaseTimes':
      throw new BalsaError('UNSUPPORTED', 'etcd reads one key or lease at a time')
    case 'txn': {
      const response = await send(Txn, encodeTxn(query.txn))
      const revision = revisionOf(response)
      return { type: 'txn', revision, refusal: null, outcome: txnOutcome(response, query.txn, revision) }
    }
  }
}

function readRange(send: Send, request: RangeRequest, maxBytes: number, stale: boolean): Promise<RangeAnswer> {
  const inOrder = request.sortTarget === 'key' && request.rangeEnd.length > 0 && !request.countOnly
  return inOrder ? readInPages(send, request, maxBytes, stale) : readAtOnce(send, request, maxBytes, stale)
}

async function readAtOnce(send: Send, request: RangeRequest, maxBytes: number, stale: boolean): Promise<RangeAnswer> {
  const response = await send(Range, encodeRange(request, stale))
  const result = rangeResult(response)
  if (request.sortTarget !== 'key' && result.entries.reduce((sum, entry) => sum + bytesOf(entry), 0) > maxBytes) {
    throw new BalsaError('TOO_LARGE', `a sorted range is limited to ${maxBytes} bytes`, {
      hint: 'Set a limit, or sort by key.',
    })
  }
  return { type: 'range', revision: revisionOf(response), refusal: null, result }
}

/** Reads a range in pages, all at the first page's revision, and holds little more than `maxBytes` in memory. */
async function readInPages(send: Send, request: RangeRequest, maxBytes: number, stale: boolean): Promise<RangeAnswer> {
  const entries: KeyEntry[] = []
  let bytes = 0
  let range: KeyRange | null = request
  let revision = request.revision
  let first: { readonly revision: number; readonly count: number } | null = null
  let more = true
  for (let pageLimit = FIRST_ENTRIES; range !== null && more && bytes < maxBytes;) {
    const left = request.limit === 0 ? Number.POSITIVE_INFINITY : request.limit - entries.length
    if (left === 0) break
    const limit = Math.min(pageLimit, left)
    const response = await orTooLarge(send(Range, encodeRange({ ...request, ...range, revision, limit }, stale)), limit)
    if (response === null) {
      pageLimit = Math.ceil(limit / 4)
      continue
    }
    first ??= { revision: revisionOf(response), count: response.count }
    if (revision === 0) revision = first.revision
    more = response.more
    const found = response.kvs.map(entryOf)
    for (const entry of found) {
      if (bytes >= maxBytes) {
        more = true
        break
      }
      entries.push(entry)
      bytes += bytesOf(entry)
    }
    const last = entries.at(-1)
    range = last === undefined ? null : restOf(request, keyFromString(last.key), request.descending)
    const mean = bytes / Math.max(1, entries.length)
    pageLimit = Math.min(MAX_ENTRIES, Math.max(1, Math.ceil((maxBytes - bytes) / mean)))
  }
  return { type: 'range', revision: first?.revision ?? revision, refusal: null, result: { entries, more, count: first?.count ?? 0 } }
}

/** Returns null if the page exceeds the message limit, so that the caller can request fewer entries. Rethrows if `entries` is 1. */
async function orTooLarge(response: Promise<RangeResponse>, entries: number): Promise<RangeResponse | null> {
  try {
    return await response
  } catch (error) {
    if (entries > 1 && error instanceof BalsaError && error.code === 'TOO_LARGE') return null
    throw error
  }
}

const bytesOf = ({ key, value }: KeyEntry): number => key.length + value.length + ENTRY_BYTES
