/** Runs the transactions of the job library through the JSON gateway. */
import {
  type BytesLike,
  type Condition,
  KeyValue,
  type Operation,
  type OperationResult,
  type Selection,
  type Transaction,
  type TransactionOutcome,
} from '@balsa/kv'
import { toKeyRange, type Transact } from '@balsa/kv/internal'
import { fromText } from './bytes.js'
import type { Gateway } from './gateway.js'

interface Pair {
  readonly key: string
  readonly value?: string
  readonly create_revision?: string
  readonly mod_revision?: string
  readonly version?: string
}

interface TxnResponse {
  readonly succeeded?: boolean
  readonly responses?: readonly {
    readonly response_range?: { readonly kvs?: readonly Pair[]; readonly more?: boolean; readonly count?: string }
    readonly response_delete_range?: { readonly deleted?: string }
    readonly response_txn?: TxnResponse
  }[]
}

const encode = (bytes: BytesLike): string => (typeof bytes === 'string' ? fromText(bytes) : bytes).toBase64()

function rangeOf(selection: Selection): object {
  const { key, rangeEnd } = toKeyRange(selection)
  return { key: encode(key), range_end: encode(rangeEnd) }
}

const unsupported = (what: string): never => {
  throw new Error(`The console cannot send ${what}.`)
}

const OPERATORS = { '=': 'EQUAL', '!=': 'NOT_EQUAL', '<': 'LESS', '>': 'GREATER' } as const

function compareOf(condition: Condition): object {
  const common = { ...rangeOf(condition.key), result: OPERATORS[condition.is ?? '='] }
  if ('value' in condition) return { ...common, target: 'VALUE', value: encode(condition.value) }
  if ('modRevision' in condition) return { ...common, target: 'MOD', mod_revision: condition.modRevision }
  return 'createRevision' in condition
    ? { ...common, target: 'CREATE', create_revision: condition.createRevision }
    : unsupported('this condition')
}

function requestOf(operation: Operation): object {
  switch (operation.type) {
    case 'range': {
      const { key, limit = 0, keysOnly = false, countOnly = false, sortBy, minModRevision = 0, maxModRevision = 0 } = operation
      const written = { min_mod_revision: minModRevision, max_mod_revision: maxModRevision }
      const order = sortBy === 'createRevision' ? { sort_target: 'CREATE', sort_order: 'ASCEND' } : {}
      return { request_range: { ...rangeOf(key), limit, keys_only: keysOnly, count_only: countOnly, ...order, ...written } }
    }
    case 'put':
      return {
        request_put: { key: encode(operation.key), value: encode(operation.value as BytesLike), ignore_lease: operation.lease === 'keep' },
      }
    case 'delete':
      return { request_delete_range: rangeOf(operation.key) }
    case 'transaction':
      return { request_txn: txnOf(operation) }
    default:
      return unsupported(`an ${operation.type}`)
  }
}

const txnOf = ({ compare = [], success = [], failure = [] }: Transaction): object => ({
  compare: compare.map(compareOf),
  success: success.map(requestOf),
  failure: failure.map(requestOf),
})

function entryOf(pair: Pair): KeyValue {
  const metadata = { createRevision: Number(pair.create_revision), modRevision: Number(pair.mod_revision), version: Number(pair.version) }
  return new KeyValue(Uint8Array.fromBase64(pair.key), Uint8Array.fromBase64(pair.value ?? ''), metadata, 0)
}

function outcomeOf({ succeeded = false, responses = [] }: TxnResponse): TransactionOutcome {
  const results = responses.map(({ response_range: range, response_delete_range: deletion, response_txn: nested }): OperationResult => {
    if (range !== undefined)
      return { type: 'range', entries: (range.kvs ?? []).map(entryOf), more: range.more ?? false, count: Number(range.count ?? 0) }
    if (deletion !== undefined) return { type: 'delete', count: Number(deletion.deleted ?? 0), entries: [] }
    // Puts also end up here, and are reported as empty transactions. That is harmless: the job library never reads a put's result.
    return { type: 'transaction', ...outcomeOf(nested ?? {}) }
  })
  return { succeeded, results }
}

export const transactOver =
  (gateway: Gateway): Transact =>
  async (transaction) =>
    outcomeOf(await gateway.call<TxnResponse>('v3/kv/txn', txnOf(transaction)))
