/**
 * The encoding of transactions and their outcomes:
 *
 *     transaction  u16 compares, each | u16 operations of success, each | u16 operations of failure, each
 *     compare      bytes key | bytes rangeEnd | u8 result | u8 target | operand: signed, 8 bytes lease, or bytes value
 *     operation    u8 kind | body
 *       range      bytes key | bytes rangeEnd | u8 flags | u8 sort target | varint limit | varint revision | 4 x varint bounds
 *       put        bytes key | u8 flags (1 value, 2 lease, 4 previous) | [bytes value] | [8 bytes lease]
 *       expiring   as put | varint ttlMs. A kind of its own, because older members ignore unknown flags
 *       worker's   as put | varint queueBytes
 *       append     bytes key | bytes value
 *       delete     bytes key | bytes rangeEnd | u8 previous
 *       view's     as delete | varint viewBytes
 *       txn        transaction
 *     outcome      u8 succeeded | u16 responses, each: u8 kind | body
 *     signed       u8 negative | varint magnitude
 */
import { BalsaError } from '@balsa/raft'
import { RULE_VERSIONS } from '@balsa/raft/internal'
import { type ByteReader, type ByteWriter, type CodeIn, everyOf } from '@balsa/util/internal'
import { keyFromString, keyToString } from '../backend/byte-string.js'
import { LARGE_TXN_OPERATIONS, MAX_TXN_DEPTH } from './limits.js'
import {
  type Compare,
  COMPARE_RESULTS,
  type DeleteOperation,
  type OperationOutcome,
  type Txn,
  type TxnOperation,
  type TxnOutcome,
} from './txn.js'
import { type RangeRequest, type RangeResult, SORT_TARGETS } from './key-range.js'
import type { KeyEntry, KeyRecord } from './key-record.js'

const Operation = { range: 1, put: 2, append: 3, delete: 4, txn: 5, expiring: 6, workerPut: 7, viewDelete: 8 } as const
const TARGETS = everyOf<Compare['target']>()(['version', 'createRevision', 'modRevision', 'lease', 'value'])
const TWO_32 = 0x1_0000_0000n

const PutFlag = { value: 1, lease: 2, previous: 4 } as const
const RangeFlag = { descending: 1, keysOnly: 2, countOnly: 4, counted: 8 } as const

export function writeLease(writer: ByteWriter, lease: bigint): void {
  const bits = BigInt.asUintN(64, lease)
  writer.u32(Number(bits & 0xffff_ffffn))
  writer.u32(Number(bits >> 32n))
}

export function readLease(reader: ByteReader): bigint {
  const low = BigInt(reader.u32('lease'))
  return BigInt.asIntN(64, BigInt(reader.u32('lease')) * TWO_32 + low)
}

export function writeTxn(writer: ByteWriter, txn: Txn): void {
  writer.u16(txn.compares.length)
  for (const compare of txn.compares) writeCompare(writer, compare)
  for (const branch of [txn.success, txn.failure]) {
    writer.u16(branch.length)
    for (const operation of branch) writeOperation(writer, operation)
  }
}

export const readTxn = (reader: ByteReader): Txn => readTxnAt(reader, 1)

function readTxnAt(reader: ByteReader, depth: number): Txn {
  if (depth > MAX_TXN_DEPTH) reader.fail('txn', `nested deeper than ${MAX_TXN_DEPTH}`)
  const compares = readList(reader, 'compares', () => readCompare(reader))
  const success = readList(reader, 'success', () => readOperation(reader, depth))
  const failure = readList(reader, 'failure', () => readOperation(reader, depth))
  return { compares, success, failure }
}

/** One item over the limit still decodes, so that it is refused with TOO_MANY_OPERATIONS instead of MALFORMED. */
const MAX_LISTED = LARGE_TXN_OPERATIONS + 1

function readList<Item>(reader: ByteReader, field: string, read: () => Item): Item[] {
  const count = reader.u16(field)
  if (count > MAX_LISTED || count > reader.remaining) reader.fail(field, `${count} exceeds the limit or the remaining bytes`)
  const items: Item[] = []
  for (let at = 0; at < count; at++) items.push(read())
  return items
}

function writeCompare(writer: ByteWriter, compare: Compare): void {
  writer.bytes(compare.key)
  writer.bytes(compare.rangeEnd)
  writer.u8(COMPARE_RESULTS.indexOf(compare.result))
  writer.u8(TARGETS.indexOf(compare.target))
  if (compare.target === 'value') writer.bytes(compare.operand)
  else if (compare.target === 'lease') writeLease(writer, compare.operand)
  else writeSigned(writer, compare.operand)
}

export function writeSigned(writer: ByteWriter, value: number): void {
  writer.boolean(value < 0)
  writer.varint(Math.abs(value))
}

export function readSigned(reader: ByteReader, field: string): number {
  const negative = reader.boolean('negative')
  const magnitude = reader.varint(field)
  return negative && magnitude > 0 ? -magnitude : magnitude
}

function readCompare(reader: ByteReader): Compare {
  const key = reader.bytes('key')
  const rangeEnd = reader.bytes('rangeEnd')
  const result = oneOf(reader, COMPARE_RESULTS, 'result')
  const target = oneOf(reader, TARGETS, 'target')
  if (target === 'value') return { key, rangeEnd, result, target, operand: reader.bytes('operand') }
  if (target === 'lease') return { key, rangeEnd, result, target, operand: readLease(reader) }
  return { key, rangeEnd, result, target, operand: readSigned(reader, 'operand') }
}

/** Throws VERSION_MISMATCH, which stops this member. MALFORMED would skip a command that a newer member may understand and apply. */
export function unknownValue(field: string, value: number): never {
  throw new BalsaError('VERSION_MISMATCH', `${field} ${value} is not supported by this release`, {
    hint: 'Upgrade all members of the cluster.',
  })
}

function oneOf<Value>(reader: ByteReader, values: readonly Value[], field: string): Value {
  const number = reader.u8(field)
  return values[number] ?? unknownValue(field, number)
}

function codeOf(operation: TxnOperation): CodeIn<typeof Operation> {
  if (operation.type === 'put' && operation.ttlMs !== undefined) return Operation.expiring
  if (operation.type === 'put' && operation.queueBytes !== undefined) return Operation.workerPut
  return operation.type === 'delete' && operation.viewBytes !== undefined ? Operation.viewDelete : Operation[operation.type]
}

const FIRST_VERSIONS: Readonly<Record<CodeIn<typeof Operation>, number>> = {
  [Operation.range]: 1,
  [Operation.put]: 1,
  [Operation.append]: 1,
  [Operation.delete]: 1,
  [Operation.txn]: 1,
  [Operation.expiring]: RULE_VERSIONS.keyExpiry,
  [Operation.workerPut]: RULE_VERSIONS.markedWorkerPuts,
  [Operation.viewDelete]: RULE_VERSIONS.viewDeletes,
}

/** The lowest cluster version that has all operations of the transaction. */
export const versionOfTxn = ({ success, failure }: Txn): number => failure.reduce(raiseVersion, success.reduce(raiseVersion, 1))

const raiseVersion = (version: number, operation: TxnOperation): number =>
  Math.max(version, operation.type === 'txn' ? versionOfTxn(operation.txn) : FIRST_VERSIONS[codeOf(operation)])

function writeOperation(writer: ByteWriter, operation: TxnOperation): void {
  writer.u8(codeOf(operation))
  switch (operation.type) {
    case 'range':
      return writeRangeRequest(writer, operation.request)
    case 'put':
      writer.bytes(operation.key)
      writer.u8(
        (operation.value === null ? 0 : PutFlag.value) |
          (operation.lease === null ? 0 : PutFlag.lease) |
          (operation.previous ? PutFlag.previous : 0),
      )
      if (operation.value !== null) writer.bytes(operation.value)
      if (operation.lease !== null) writeLease(writer, operation.lease)
      if (operation.ttlMs !== undefined) writer.varint(operation.ttlMs)
      else if (operation.queueBytes !== undefined) writer.varint(operation.queueBytes)
      return
    case 'append':
      writer.bytes(operation.key)
      return writer.bytes(operation.value)
    case 'delete':
      writer.bytes(operation.key)
      writer.bytes(operation.rangeEnd)
      writer.boolean(operation.previous)
      if (operation.viewBytes !== undefined) writer.varint(operation.viewBytes)
      return
    case 'txn':
      return writeTxn(writer, operation.txn)
  }
}

function readOperation(reader: ByteReader, depth: number): TxnOperation {
  const kind = reader.u8('operation') as CodeIn<typeof Operation>
  switch (kind) {
    case Operation.range:
      return { type: 'range', request: readRangeRequest(reader) }
    case Operation.expiring:
    case Operation.workerPut:
    case Operation.put: {
      const key = reader.bytes('key')
      const flags = reader.u8('flags')
      const value = (flags & PutFlag.value) === 0 ? null : reader.bytes('value')
      const lease = (flags & PutFlag.lease) === 0 ? null : readLease(reader)
      const previous = (flags & PutFlag.previous) !== 0
      const ttlMs = kind === Operation.expiring ? reader.varint('ttlMs') : undefined
      const queueBytes = kind === Operation.workerPut ? reader.varint('queueBytes') : undefined
      // Every put has the same fields, because V8 reads a property slowly where it has seen more than four shapes.
      return { type: 'put', key, value, lease, previous, ttlMs, queueBytes }
    }
    case Operation.append:
      return { type: 'append', key: reader.bytes('key'), value: reader.bytes('value') }
    case Operation.delete:
      return readDelete(reader)
    case Operation.viewDelete:
      return { ...readDelete(reader), viewBytes: reader.varint('viewBytes') }
    case Operation.txn:
      return { type: 'txn', txn: readTxnAt(reader, depth + 1) }
    default:
      return unknownValue('transaction operation', kind satisfies never)
  }
}

const readDelete = (reader: ByteReader): DeleteOperation => ({
  type: 'delete',
  key: reader.bytes('key'),
  rangeEnd: reader.bytes('rangeEnd'),
  previous: reader.boolean('previous'),
})

export function writeRangeRequest(writer: ByteWriter, request: RangeRequest): void {
  writer.bytes(request.key)
  writer.bytes(request.rangeEnd)
  writer.u8(
    (request.descending ? RangeFlag.descending : 0) |
      (request.keysOnly ? RangeFlag.keysOnly : 0) |
      (request.countOnly ? RangeFlag.countOnly : 0) |
      (request.counted ? RangeFlag.counted : 0),
  )
  writer.u8(SORT_TARGETS.indexOf(request.sortTarget))
  writer.varint(request.limit)
  writer.varint(request.revision)
  writer.varint(request.minModRevision)
  writer.varint(request.maxModRevision)
  writer.varint(request.minCreateRevision)
  writer.varint(request.maxCreateRevision)
}

export function readRangeRequest(reader: ByteReader): RangeRequest {
  const key = reader.bytes('key')
  const rangeEnd = reader.bytes('rangeEnd')
  const flags = reader.u8('flags')
  return {
    key,
    rangeEnd,
    descending: (flags & RangeFlag.descending) !== 0,
    keysOnly: (flags & RangeFlag.keysOnly) !== 0,
    countOnly: (flags & RangeFlag.countOnly) !== 0,
    counted: (flags & RangeFlag.counted) !== 0,
    sortTarget: oneOf(reader, SORT_TARGETS, 'sort target'),
    limit: reader.varint('limit'),
    revision: reader.varint('revision'),
    minModRevision: reader.varint('minModRevision'),
    maxModRevision: reader.varint('maxModRevision'),
    minCreateRevision: reader.varint('minCreateRevision'),
    maxCreateRevision: reader.varint('maxCreateRevision'),
  }
}

export function writeRangeResult(writer: ByteWriter, result: RangeResult): void {
  writer.varint(result.entries.length)
  for (const entry of result.entries) writeEntry(writer, entry)
  writer.boolean(result.more)
  writer.boolean(result.count !== null)
  if (result.count !== null) writer.varint(result.count)
}

export function readRangeResult(reader: ByteReader): RangeResult {
  const entries = readEntries(reader)
  const more = reader.boolean('more')
  return { entries, more, count: reader.boolean('counted') ? reader.varint('count') : null }
}

function writeEntry(writer: ByteWriter, entry: KeyEntry): void {
  writer.bytes(keyFromString(entry.key))
  writeRecord(writer, entry)
  writer.bytes(entry.value)
}

function readEntries(reader: ByteReader): KeyEntry[] {
  const count = reader.count('entries', 6)
  const entries: KeyEntry[] = []
  for (let at = 0; at < count; at++) {
    const key = keyToString(reader.bytes('key'))
    const record = readRecord(reader)
    entries.push({ key, ...record, value: reader.bytes('value') })
  }
  return entries
}

export function writeRecord(writer: ByteWriter, record: Omit<KeyRecord, 'value'>): void {
  writer.varint(record.createRevision)
  writer.varint(record.modRevision)
  writer.varint(record.version)
  writer.boolean(record.lease !== 0n)
  if (record.lease !== 0n) writeLease(writer, record.lease)
}

/** Adds a value to a record. It lists the fields, because with a spread V8 gives each record a hidden class of its own. */
export function withValue({ createRevision, modRevision, version, lease }: Omit<KeyRecord, 'value'>, value: Uint8Array): KeyRecord {
  return { createRevision, modRevision, version, lease, value }
}

export function readRecord(reader: ByteReader): Omit<KeyRecord, 'value'> {
  const createRevision = reader.varint('createRevision')
  const modRevision = reader.varint('modRevision')
  const version = reader.varint('version')
  return { createRevision, modRevision, version, lease: reader.boolean('attached') ? readLease(reader) : 0n }
}

export function writeOutcome(writer: ByteWriter, outcome: TxnOutcome): void {
  writer.boolean(outcome.succeeded)
  writer.u16(outcome.responses.length)
  for (const response of outcome.responses) writeResponse(writer, response)
}

export const readOutcome = (reader: ByteReader): TxnOutcome => readOutcomeAt(reader, 1)

function readOutcomeAt(reader: ByteReader, depth: number): TxnOutcome {
  if (depth > MAX_TXN_DEPTH) reader.fail('txn', `nested deeper than ${MAX_TXN_DEPTH}`)
  const succeeded = reader.boolean('succeeded')
  return { succeeded, responses: readList(reader, 'responses', () => readResponse(reader, depth)) }
}

function writeResponse(writer: ByteWriter, response: OperationOutcome): void {
  writer.u8(Operation[response.type])
  switch (response.type) {
    case 'range':
      return writeRangeResult(writer, response)
    case 'put':
      writeRecord(writer, response.record)
      writer.varint(response.valueBytes)
      writer.boolean(response.previous !== null)
      if (response.previous === null) return
      writeRecord(writer, response.previous)
      return writer.bytes(response.previous.value)
    case 'delete':
      writer.varint(response.deleted)
      writer.varint(response.previous.length)
      for (const entry of response.previous) writeEntry(writer, entry)
      return
    case 'txn':
      return writeOutcome(writer, response.outcome)
  }
}

function readResponse(reader: ByteReader, depth: number): OperationOutcome {
  const kind = reader.u8('response')
  switch (kind) {
    case Operation.range:
      return { type: 'range', ...readRangeResult(reader) }
    case Operation.put: {
      const record = readRecord(reader)
      const valueBytes = reader.varint('valueBytes')
      const previous = reader.boolean('previous') ? withValue(readRecord(reader), reader.bytes('value')) : null
      return { type: 'put', record, valueBytes, previous }
    }
    case Operation.delete:
      return { type: 'delete', deleted: reader.varint('deleted'), previous: readEntries(reader) }
    case Operation.txn:
      return { type: 'txn', outcome: readOutcomeAt(reader, depth + 1) }
    default:
      return reader.fail('response', `${kind} is unknown`)
  }
}
