/**
 * The bodies of `query` and `answer` frames (requests.ts, responses.ts):
 *
 *     query    u8 1 range  | range request (txn-codec.ts) | varint maxBytes
 *              u8 2 lease  | 8 bytes lease | u8 with keys | bytes keys from
 *              u8 3 leases | 8 bytes from
 *              u8 4 txn    | read-only transaction (txn-codec.ts)
 *              u8 5 leaseTimes | varint count, 8 bytes each (from cluster version 5)
 *              u8 6 gets   | see gets.ts, also for its answer
 *     answer   u8 1 range  | varint revision | u8 refusal (0 none, else its number + 1) | when none: range result (txn-codec.ts)
 *              u8 2 lease  | varint revision | u8 present | when present: varint ttlMs | varint remainingMs | varint count, keys as bytes | u8 more
 *              u8 3 leases | varint revision | varint count, 8 bytes each | u8 more
 *              u8 4 txn    | varint revision | u8 refusal | when none: outcome (txn-codec.ts)
 *              u8 5 leaseTimes | varint revision | varint count, each varint (0 for a missing lease, else remainingMs + 1)
 */
import type { ByteReader, ByteWriter, CodeIn } from '@balsa/util/internal'
import { keyFromString, keyToString } from '../backend/byte-string.js'
import type {
  GetsAnswer,
  GetsQuery,
  LeaseAnswer,
  LeaseQuery,
  LeasesAnswer,
  LeasesQuery,
  LeaseTimesAnswer,
  LeaseTimesQuery,
  RangeAnswer,
  RangeQuery,
  TxnQuery,
  TxnReading,
} from '../model/kv-queries.js'
import {
  readLease,
  readOutcome,
  readRangeRequest,
  readRangeResult,
  readTxn,
  writeLease,
  writeOutcome,
  writeRangeRequest,
  writeRangeResult,
  writeTxn,
} from '../model/txn-codec.js'
import { canWrite, type Txn } from '../model/txn.js'
import { REFUSAL_CODES, type RefusalCode } from '../model/result.js'
import { MAX_TIMED_LEASES } from '../model/limits.js'
import { readGets, readGetsAnswer, writeGets, writeGetsAnswer } from './gets.js'

export type ClientQuery = RangeQuery | LeaseQuery | LeasesQuery | TxnQuery | LeaseTimesQuery | GetsQuery
/** The result of a read-only transaction. The store owns the values. */
export type TxnQueryAnswer = { readonly type: 'txn' } & TxnReading
export type ClientQueryAnswer = RangeAnswer | LeaseAnswer | LeasesAnswer | TxnQueryAnswer | LeaseTimesAnswer | GetsAnswer

const Kind = { range: 1, lease: 2, leases: 3, txn: 4, leaseTimes: 5, gets: 6 } as const

export function writeQuery(writer: ByteWriter, query: ClientQuery): void {
  writer.u8(Kind[query.type])
  switch (query.type) {
    case 'gets':
      return writeGets(writer, query)
    case 'range':
      writeRangeRequest(writer, query.request)
      return writer.varint(query.maxBytes)
    case 'lease':
      writeLease(writer, query.lease)
      writer.boolean(query.withKeys)
      return writer.bytes(keyFromString(query.keysFrom))
    case 'leases':
      return writeLease(writer, query.from)
    case 'leaseTimes':
      writer.varint(query.leases.length)
      for (const lease of query.leases) writeLease(writer, lease)
      return
    case 'txn':
      return writeTxn(writer, query.txn)
  }
}

export function readQuery(reader: ByteReader): ClientQuery {
  const kind = reader.u8('query') as CodeIn<typeof Kind>
  switch (kind) {
    case Kind.gets:
      return readGets(reader)
    case Kind.range:
      return { type: 'range', request: readRangeRequest(reader), maxBytes: reader.varint('maxBytes') }
    case Kind.lease:
      return {
        type: 'lease',
        lease: readLease(reader),
        withKeys: reader.boolean('withKeys'),
        keysFrom: keyToString(reader.bytes('keysFrom')),
      }
    case Kind.leases:
      return { type: 'leases', from: readLease(reader) }
    case Kind.leaseTimes: {
      const length = reader.count('leases', 8)
      if (length > MAX_TIMED_LEASES) reader.fail('leases', `${length} are more than ${MAX_TIMED_LEASES}`)
      return { type: 'leaseTimes', leases: Array.from({ length }, () => readLease(reader)) }
    }
    case Kind.txn:
      return { type: 'txn', txn: readReadingTxn(reader) }
    default:
      return reader.fail('query', `${kind satisfies never} is unknown`)
  }
}

function readReadingTxn(reader: ByteReader): Txn {
  const txn = readTxn(reader)
  return canWrite(txn) ? reader.fail('txn', 'a query must not write') : txn
}

export function writeQueryAnswer(writer: ByteWriter, answer: ClientQueryAnswer): void {
  writer.u8(Kind[answer.type])
  writer.varint(answer.revision)
  switch (answer.type) {
    case 'gets':
      return writeGetsAnswer(writer, answer)
    case 'range':
      writer.u8(refusalNumber(answer.refusal))
      if (answer.refusal === null) writeRangeResult(writer, answer.result ?? NOTHING)
      return
    case 'lease':
      writer.boolean(answer.lease !== null)
      if (answer.lease === null) return
      writer.varint(answer.lease.ttlMs)
      writer.varint(answer.lease.remainingMs)
      writer.varint(answer.lease.keys.length)
      for (const key of answer.lease.keys) writer.bytes(keyFromString(key))
      writer.boolean(answer.lease.more)
      return
    case 'leases':
      writer.varint(answer.leases.length)
      for (const lease of answer.leases) writeLease(writer, lease)
      return writer.boolean(answer.more)
    case 'leaseTimes':
      writer.varint(answer.remainingMs.length)
      for (const ms of answer.remainingMs) writer.varint(ms === null ? 0 : ms + 1)
      return
    case 'txn':
      writer.u8(refusalNumber(answer.refusal))
      if (answer.refusal === null) writeOutcome(writer, answer.outcome ?? NO_OUTCOME)
  }
}

const refusalNumber = (refusal: RefusalCode | null): number => (refusal === null ? 0 : REFUSAL_CODES.indexOf(refusal) + 1)

const NOTHING = { entries: [], more: false, count: 0 }
const NO_OUTCOME = { succeeded: false, responses: [] }

export function readQueryAnswer(reader: ByteReader): ClientQueryAnswer {
  const kind = reader.u8('answer') as CodeIn<typeof Kind>
  const revision = reader.varint('revision')
  switch (kind) {
    case Kind.gets:
      return readGetsAnswer(reader, revision)
    case Kind.range: {
      const refusal = readRefusal(reader)
      return { type: 'range', revision, refusal, result: refusal === null ? readRangeResult(reader) : null }
    }
    case Kind.lease:
      return { type: 'lease', revision, lease: reader.boolean('present') ? readLeaseState(reader) : null }
    case Kind.leases: {
      const leases: bigint[] = []
      for (let left = reader.count('leases', 8); left > 0; left--) leases.push(readLease(reader))
      return { type: 'leases', revision, leases, more: reader.boolean('more') }
    }
    case Kind.leaseTimes: {
      const times = Array.from({ length: reader.count('leases') }, () => reader.varint('remainingMs'))
      return { type: 'leaseTimes', revision, remainingMs: times.map((ms) => (ms === 0 ? null : ms - 1)) }
    }
    case Kind.txn: {
      const refusal = readRefusal(reader)
      return { type: 'txn', revision, refusal, outcome: refusal === null ? readOutcome(reader) : null }
    }
    default:
      return reader.fail('answer', `${kind satisfies never} is unknown`)
  }
}

function readRefusal(reader: ByteReader): RefusalCode | null {
  const number = reader.u8('refusal')
  if (number === 0) return null
  return REFUSAL_CODES[number - 1] ?? reader.fail('refusal', 'unknown')
}

function readLeaseState(reader: ByteReader): NonNullable<LeaseAnswer['lease']> {
  const ttlMs = reader.varint('ttlMs')
  const remainingMs = reader.varint('remainingMs')
  const keys: string[] = []
  for (let left = reader.count('keys'); left > 0; left--) keys.push(keyToString(reader.bytes('key')))
  return { ttlMs, remainingMs, keys, more: reader.boolean('more') }
}
