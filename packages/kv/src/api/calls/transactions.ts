/** Converts transactions between the public API and the model, and builds the transactions behind conditional writes. */
import {
  type ClientQueryAnswer,
  type CommandResult,
  type Compare,
  type CompareResult,
  type KeyEntry,
  keyFromString,
  type KeyMetadata,
  MAX_TXN_ANSWER_BYTES,
  type OperationOutcome,
  PLAIN_RANGE,
  type PutOperation,
  refusalError,
  type Txn,
  type TxnOperation,
  type TxnOutcome,
} from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import {
  type BytesLike,
  type CompareOptions,
  type Condition,
  type DeleteOptions,
  type DeleteResult,
  type Fence,
  KeyValue,
  type Operation,
  type OperationResult,
  type PutOptions,
  type PutResult,
  type Selection,
  type Transaction,
  type TransactionOutcome,
  type TransactionResult,
} from '../store-types.js'
import { checkCall, checkOperation, checkTransaction } from './call-options.js'
import { invalid, isSingle, toBytes, toKey, toKeyRange, toLease, toNumber, toRangeRequest } from './selection.js'
import { queueBytesOf } from './worker-put.js'

const OPERATORS: ReadonlyMap<string, CompareResult> = new Map([
  ['=', 'equal'],
  ['!=', 'notEqual'],
  ['<', 'less'],
  ['>', 'greater'],
])
const EMPTY = new Uint8Array(0)

/** Converts a transaction to the model's form. `marksWorkerPuts` needs cluster version 9. Throws INVALID if it is malformed. */
export function toTxn(transaction: Transaction, marksWorkerPuts = false): Txn {
  checkTransaction(transaction)
  const { compare = [], success = [], failure = [] } = transaction
  return {
    compares: listed('compare', compare).map(toCompare),
    success: listed('success', success).map((operation) => toOperation(operation, marksWorkerPuts)),
    failure: listed('failure', failure).map((operation) => toOperation(operation, marksWorkerPuts)),
  }
}

function listed<Item>(name: string, list: readonly Item[]): readonly Item[] {
  const given: unknown = list
  if (!Array.isArray(given)) throw invalid(`${name} must be an array`)
  if (!given.every((item) => typeof item === 'object' && item !== null)) throw invalid(`${name} must be an array of objects`)
  return list
}

const TARGETS = ['version', 'createRevision', 'modRevision', 'lease', 'value'] as const

function toCompare(condition: Condition): Compare {
  const result = OPERATORS.get(condition.is ?? '=')
  if (result === undefined) throw invalid(`the operator of a condition must be one of ${[...OPERATORS.keys()].join(' ')}`)
  const { key, rangeEnd } = toKeyRange(condition.key)
  const given = Object.entries(condition).filter(([name, value]) => name !== 'key' && name !== 'is' && value !== undefined)
  const [name, operand]: readonly [string?, unknown?] = given[0] ?? []
  const target = TARGETS.find((one) => one === name)
  // The TypeScript type allows a condition with two targets. Reject it, because one target would be ignored.
  if (target === undefined || given.length > 1)
    throw invalid(
      `a condition must name exactly one of ${TARGETS.join(', ')}, not ${given.map(([other]) => other).join(' and ') || 'nothing'}`,
    )
  if (target === 'value') return { key, rangeEnd, result, target, operand: toBytes(operand as BytesLike, 'value to compare') }
  if (target === 'lease') return { key, rangeEnd, result, target, operand: toLease(operand as bigint) }
  return { key, rangeEnd, result, target, operand: toNumber(operand as number, target) }
}

function toOperation(operation: Operation, marksWorkerPuts: boolean): TxnOperation {
  checkOperation(operation)
  switch (operation.type) {
    case 'range':
      return { type: 'range', request: toRangeRequest(operation.key, operation, true) }
    case 'put':
      return {
        type: 'put',
        key: toKey(operation.key),
        value: isKept(operation.value) ? null : toBytes(operation.value, 'value'),
        lease: operation.lease === 'keep' ? null : toLease(operation.lease ?? 0n),
        previous: operation.previous ?? false,
        ttlMs: operation.ttlMs === undefined ? undefined : toNumber(operation.ttlMs, 'ttlMs', 1),
        queueBytes: marksWorkerPuts ? queueBytesOf(operation) : undefined,
      }
    case 'append':
      return { type: 'append', key: toKey(operation.key), value: toBytes(operation.value, 'value') }
    case 'delete': {
      const { key, rangeEnd } = toKeyRange(operation.key)
      return { type: 'delete', key, rangeEnd, previous: operation.previous ?? false }
    }
    case 'transaction': {
      const { type: _, ...transaction } = operation
      return { type: 'txn', txn: toTxn(transaction, marksWorkerPuts) }
    }
    default:
      throw invalid(
        `the type of an operation must be range, put, append, delete or transaction, not ${JSON.stringify((operation as { type?: unknown }).type)}`,
      )
  }
}

const isKept = (value: (Operation & { readonly type: 'put' })['value']): value is { readonly keep: true } =>
  typeof value === 'object' && value !== null && 'keep' in value

/** Converts a stored entry to a KeyValue. Copies the bytes, so that the user owns them. */
export const toKeyValue = (entry: KeyEntry, revision: number, ageMs: number | null = 0): KeyValue =>
  new KeyValue(keyFromString(entry.key), entry.value.slice(), entry, revision, ageMs)

export const unexpectedResponse = (type: string): BalsaError => new BalsaError('OUTCOME_UNKNOWN', `unexpected response: ${type}`)

type TxnResult = CommandResult & { readonly type: 'txn' }

/** Returns the transaction's result, or throws OUTCOME_UNKNOWN if it lacks the responses, which were too large to cache for a retry. */
function wholeTxn(result: CommandResult): TxnResult & { readonly responses: readonly OperationOutcome[] } {
  if (result.type !== 'txn') throw unexpectedResponse(result.type)
  if (result.responses !== null) return { ...result, responses: result.responses }
  throw new BalsaError(
    'OUTCOME_UNKNOWN',
    `the transaction was applied (${result.succeeded ? 'success' : 'failure'} branch) at revision ${result.revision}, but its response was lost and too large to replay`,
    { hint: 'Read the keys. To avoid this, return less data from transactions that write.' },
  )
}

/** Converts a transaction's result to the public form. The keys of puts come from `txn`, because responses omit them. */
export function toTransactionResult(result: CommandResult, txn: Txn): TransactionResult {
  const whole = wholeTxn(result)
  return { revision: whole.revision, ...toOutcome(whole, txn, whole.revision) }
}

/** Converts the response to a read-only transaction, which bypasses the log, or throws its refusal. */
export function toReadResult(answer: ClientQueryAnswer, txn: Txn): TransactionResult {
  if (answer.type !== 'txn') throw new BalsaError('INVALID', `unexpected response to a transaction: ${answer.type}`)
  const { revision, refusal, outcome } = answer
  if (refusal === 'TOO_LARGE')
    throw new BalsaError('TOO_LARGE', `the response of a transaction is limited to ${MAX_TXN_ANSWER_BYTES} bytes`, {
      hint: 'Set limits, or read the ranges one by one at the same revision.',
    })
  if (outcome === null) throw refusalError(refusal ?? 'INVALID')
  return { revision, ...toOutcome(outcome, txn, revision) }
}

function toOutcome(outcome: TxnOutcome, txn: Txn, revision: number): TransactionOutcome {
  const done = outcome.succeeded ? txn.success : txn.failure
  if (done.length !== outcome.responses.length) throw unexpectedResponse(`${outcome.responses.length} answers`)
  return {
    succeeded: outcome.succeeded,
    results: outcome.responses.map((response, at) => toOperationResult(response, done[at], revision)),
  }
}

function toOperationResult(response: OperationOutcome, operation: TxnOperation | undefined, revision: number): OperationResult {
  switch (response.type) {
    case 'range':
      return {
        type: 'range',
        entries: response.entries.map((entry) => toKeyValue(entry, revision)),
        more: response.more,
        count: response.count ?? response.entries.length,
      }
    case 'put': {
      if (operation === undefined || !('key' in operation)) throw unexpectedResponse(response.type)
      const { previous, record, valueBytes } = response
      const before = previous === null ? null : new KeyValue(operation.key, previous.value.slice(), previous, revision)
      return { type: 'put', ...record, valueBytes, previous: before }
    }
    case 'delete':
      return { type: 'delete', count: response.deleted, entries: response.previous.map((entry) => toKeyValue(entry, revision)) }
    case 'txn': {
      if (operation?.type !== 'txn') throw unexpectedResponse(response.type)
      return { type: 'transaction', ...toOutcome(response.outcome, operation.txn, revision) }
    }
  }
}

const metadataRange = (key: Uint8Array): TxnOperation => ({
  type: 'range',
  request: { ...PLAIN_RANGE, key, rangeEnd: EMPTY, keysOnly: true },
})

const fenceCompare = ({ key, createRevision }: Fence): Compare => ({
  key: toKey(key),
  rangeEnd: EMPTY,
  result: 'equal',
  target: 'createRevision',
  operand: toNumber(createRevision, 'createRevision of the fence', 1),
})

export interface Guards {
  readonly fence?: Fence
  readonly ifAbsent?: boolean
  readonly ifModRevision?: number
}

export const isGuarded = ({ fence, ifAbsent, ifModRevision }: Guards): boolean =>
  fence !== undefined || ifAbsent === true || ifModRevision !== undefined

/** Builds a transaction that reads the key's metadata, then runs `operation` if the guards hold, or else reads the fence's key. */
export function guardedTxn(key: Uint8Array | null, guards: Guards, operation: TxnOperation): Txn {
  const { fence, ifAbsent = false, ifModRevision } = guards
  const compares = fence === undefined ? [] : [fenceCompare(fence)]
  const expected = ifModRevision === undefined ? null : toNumber(ifModRevision, 'ifModRevision')
  const plain = { rangeEnd: EMPTY, result: 'equal', target: 'modRevision' } as const
  if (ifAbsent && key !== null) compares.push({ ...plain, key, operand: 0 })
  if (expected !== null && key !== null) compares.push({ ...plain, key, operand: expected })
  const before = key === null ? [] : [metadataRange(key)]
  const fenceNow = fence === undefined ? [] : [metadataRange(toKey(fence.key))]
  return { compares, success: [...before, operation], failure: [...before, ...fenceNow] }
}

export function putOperation(key: Uint8Array, value: Uint8Array, options: PutOptions): PutOperation {
  const { lease, keepLease = false, previous = false } = options
  if (lease !== undefined && keepLease) throw invalid('put: lease and keepLease cannot be combined')
  return { type: 'put', key, value, lease: keepLease ? null : toLease(lease ?? 0n), previous }
}

interface Guarded {
  readonly revision: number
  /** The key's metadata before the write. */
  readonly before: KeyMetadata | null
  readonly outcome: OperationOutcome
}

/** Decodes the result of {@link guardedTxn}. Throws FENCED or COMPARE_FAILED if a guard failed. */
export function guardedResult(result: CommandResult, { fence }: Guards, hasKey: boolean): Guarded {
  const { succeeded, responses, revision } = wholeTxn(result)
  const before = hasKey ? metadataIn(responses[0]) : null
  if (!succeeded) {
    const holder = fence === undefined ? null : metadataIn(responses.at(-1))
    if (fence !== undefined && holder?.createRevision !== fence.createRevision) throw fenced(holder)
    const now = before === null ? 'the key is absent' : `its revision is ${before.modRevision}`
    throw new BalsaError('COMPARE_FAILED', `the condition of the write was not met: ${now}`)
  }
  const outcome = responses.at(-1)
  if (outcome === undefined) throw unexpectedResponse('no answer')
  return { revision, before, outcome }
}

const fenced = (holder: KeyMetadata | null): BalsaError =>
  new BalsaError(
    'FENCED',
    holder === null ? 'write rejected: the lock has expired or was released' : 'write rejected: another client holds the lock',
    {
      hint: 'Stop the protected work, and acquire the lock again before you continue.',
    },
  )

function metadataIn(outcome: OperationOutcome | undefined): KeyMetadata | null {
  if (outcome?.type !== 'range') throw unexpectedResponse(outcome?.type ?? 'nothing')
  const [entry] = outcome.entries
  if (entry === undefined) return null
  return { createRevision: entry.createRevision, modRevision: entry.modRevision, version: entry.version }
}

export function guardedPut({ revision, before, outcome }: Guarded, key: Uint8Array): PutResult & { readonly valueBytes: number } {
  if (outcome.type !== 'put') throw unexpectedResponse(outcome.type)
  const { record, previous, valueBytes } = outcome
  return {
    revision: record.modRevision,
    createRevision: record.createRevision,
    modRevision: record.modRevision,
    version: record.version,
    previous: previous === null ? before : new KeyValue(key, previous.value.slice(), previous, revision),
    valueBytes,
  }
}

export function guardedDelete({ revision, before, outcome }: Guarded): DeleteResult {
  if (outcome.type !== 'delete') throw unexpectedResponse(outcome.type)
  const entries = outcome.previous.map((entry) => toKeyValue(entry, revision))
  return { deleted: outcome.deleted > 0, count: outcome.deleted, revision, previous: before, entries }
}

/** Whether a plain delete command suffices, without a transaction. Tolerates null options, which `checkCall` rejects later. */
export const isPlainDelete = (selection: Selection, options: DeleteOptions | null): boolean =>
  isSingle(selection) && options?.fence === undefined && options?.previous !== true

export const isPlainPut = (options: PutOptions | null): boolean =>
  options === null || (!isGuarded(options) && options.lease === undefined && options.keepLease !== true && options.previous !== true)

export function expectedOf(expected: CompareOptions): { modRevision: number | null; value: Uint8Array | null } {
  checkCall('compareAndPut, expected', expected)
  const { modRevision = null, value } = expected
  if (modRevision === null && value === undefined)
    throw new BalsaError('INVALID', 'compareAndPut needs a modRevision or a value to compare')
  if (modRevision !== null && !(Number.isSafeInteger(modRevision) && modRevision >= 0)) {
    throw new BalsaError('INVALID', `the expected modRevision ${modRevision} is not a safe integer >= 0`)
  }
  return { modRevision, value: value === undefined ? null : toBytes(value, 'expected value') }
}
