import {
  bytesEqual,
  type Command,
  type CommandResult,
  type Compare,
  type KeyEntry,
  type OperationOutcome,
  PLAIN_RANGE,
  requiredVersion,
  type Txn,
  type TxnOperation,
} from '@balsa/machine/internal'
import { KVService, LeaseService } from '@balsa/proto/etcdserverpb'
import type { KeyValue } from '@balsa/proto/mvccpb'
import { BalsaError } from '@balsa/raft'
import { metadataAfterPut, metadataOf, revisionOf, txnOutcome, unexpectedResponse } from './decode.js'
import { encodeTxn } from './encode.js'
import type { Send } from './task.js'

const { Put, DeleteRange, Txn: TxnMethod, Compact } = KVService.methods
const { LeaseGrant, LeaseRevoke, LeaseKeepAlive, LeaseTimeToLive } = LeaseService.methods

const EMPTY = new Uint8Array(0)
const MS_PER_S = 1000

type Of<Type extends Command['type']> = Extract<Command, { readonly type: Type }>
type TxnResult = Extract<CommandResult, { readonly type: 'txn' }>

/** Executes a store command over the etcd API. */
export function write(send: Send, command: Command): Promise<CommandResult> {
  // Reject commands from later cluster versions. Otherwise a put would silently lose its TTL.
  if (requiredVersion(command) > 1) return Promise.reject(new BalsaError('UNSUPPORTED', `etcd has no such ${command.type} command`))
  switch (command.type) {
    case 'put':
      return put(send, command)
    case 'append':
      return append(send, command)
    case 'delete':
      return remove(send, command)
    case 'compareAndPut':
      return compareAndPut(send, command)
    case 'txn':
      return transact(send, command.txn)
    case 'compact':
      return send(Compact, { revision: command.revision }, true).then((done) => ({ type: 'compacted', revision: revisionOf(done) }))
    case 'leaseGrant':
      return grant(send, command)
    case 'leaseRevoke':
      return revoke(send, command.lease)
    case 'leaseKeepAlive':
      return keepAlive(send, command.lease)
    default:
      return Promise.reject(new BalsaError('UNSUPPORTED', `etcd has no ${command.type}`))
  }
}

async function put(send: Send, { key, value }: Of<'put' | 'append'>): Promise<CommandResult> {
  const response = await send(Put, { key, value, prevKv: true }, true)
  return written(revisionOf(response), response.prevKv, value.length)
}

const written = (revision: number, before: KeyValue | null, valueBytes: number): CommandResult => ({
  type: 'written',
  metadata: metadataAfterPut(revision, before),
  previous: before === null ? null : metadataOf(before),
  valueBytes,
})

async function remove(send: Send, { key }: Of<'delete'>): Promise<CommandResult> {
  const response = await send(DeleteRange, { key, prevKv: true }, true)
  const [before] = response.prevKvs
  return { type: 'deleted', revision: revisionOf(response), previous: before === undefined ? null : metadataOf(before) }
}

async function compareAndPut(send: Send, { key, expected, value }: Of<'compareAndPut'>): Promise<CommandResult> {
  const plain = { key, rangeEnd: EMPTY, result: 'equal' } as const
  const present = { type: 'range', request: { ...PLAIN_RANGE, key, rangeEnd: EMPTY, keysOnly: true } } as const
  const done = await transactPlainly(send, {
    compares: [
      ...(expected.modRevision === null ? [] : [{ ...plain, target: 'modRevision', operand: expected.modRevision } as const]),
      ...(expected.value === null ? [] : [{ ...plain, target: 'value', operand: expected.value } as const]),
    ],
    success: [present, { type: 'put', key, value, lease: 0n, previous: false }],
    failure: [present],
  })
  const [before, after] = done.responses ?? []
  if (before?.type !== 'range') throw unexpectedResponse('no range')
  const [entry] = before.entries
  const actual = entry === undefined ? null : metadataOf(entry)
  if (!done.succeeded) return { type: 'compareFailed', revision: done.revision, actual }
  if (after?.type !== 'put') throw unexpectedResponse('no put')
  return { type: 'written', metadata: metadataOf(after.record), previous: actual, valueBytes: value.length }
}

async function transactPlainly(send: Send, txn: Txn): Promise<TxnResult & { readonly responses: NonNullable<TxnResult['responses']> }> {
  const response = await send(TxnMethod, encodeTxn(txn), true)
  const revision = revisionOf(response)
  return { type: 'txn', revision, ...txnOutcome(response, txn, revision) }
}

async function append(send: Send, { key, value }: Of<'put' | 'append'>): Promise<CommandResult> {
  const { result, present } = await transactOver(send, { compares: [], success: [{ type: 'append', key, value }], failure: [] }, [key])
  const [outcome] = result.responses ?? []
  if (outcome?.type !== 'put') throw unexpectedResponse('no put')
  const [before] = present
  return {
    type: 'written',
    metadata: metadataOf(outcome.record),
    previous: before === undefined || before === null ? null : metadataOf(before),
    valueBytes: outcome.valueBytes,
  }
}

async function transact(send: Send, txn: Txn): Promise<TxnResult> {
  const keys = appendedKeys(txn)
  return keys.length === 0 ? transactPlainly(send, txn) : (await transactOver(send, txn, keys)).result
}

type Present = readonly (KeyEntry | null)[]

/**
 * Emulates append, which etcd lacks. It reads the keys and turns each append into a put of the joined value. It then nests the transaction
 * in one that checks that those keys are unchanged, and retries on a conflict. A transaction writes each key at most once, so the value
 * read beforehand is the one that the append would see.
 */
async function transactOver(
  send: Send,
  txn: Txn,
  keys: readonly Uint8Array[],
): Promise<{ readonly result: TxnResult; readonly present: Present }> {
  const reads = keys.map((key): TxnOperation => ({ type: 'range', request: { ...PLAIN_RANGE, key, rangeEnd: EMPTY } }))
  const readTxn: Txn = { compares: [], success: reads, failure: [] }
  const response = await send(TxnMethod, encodeTxn(readTxn))
  let present = presentOf(txnOutcome(response, readTxn, revisionOf(response)).responses)
  for (;;) {
    const inner = withoutAppends(txn, keys, present)
    const compares = keys.map((key, at): Compare => {
      const operand = present[at]?.modRevision ?? 0
      return { key, rangeEnd: EMPTY, result: 'equal', target: 'modRevision', operand }
    })
    const done = await transactPlainly(send, { compares, success: [{ type: 'txn', txn: inner }], failure: reads })
    const [outcome] = done.responses
    if (!done.succeeded) present = presentOf(done.responses)
    else if (outcome?.type === 'txn') return { result: { type: 'txn', revision: done.revision, ...outcome.outcome }, present }
    else throw unexpectedResponse('no transaction')
  }
}

const presentOf = (outcomes: readonly OperationOutcome[]): Present =>
  outcomes.map((outcome) => (outcome.type === 'range' ? (outcome.entries[0] ?? null) : null))

function appendedKeys({ success, failure }: Txn): Uint8Array[] {
  const keys: Uint8Array[] = []
  for (const operation of [...success, ...failure]) {
    const found = operation.type === 'append' ? [operation.key] : operation.type === 'txn' ? appendedKeys(operation.txn) : []
    for (const key of found) if (!keys.some((known) => bytesEqual(known, key))) keys.push(key)
  }
  return keys
}

function withoutAppends(txn: Txn, keys: readonly Uint8Array[], present: Present): Txn {
  const replaced = (operation: TxnOperation): TxnOperation => {
    if (operation.type === 'txn') return { type: 'txn', txn: withoutAppends(operation.txn, keys, present) }
    if (operation.type !== 'append') return operation
    const { key, value } = operation
    const entry = present[keys.findIndex((known) => bytesEqual(known, key))] ?? null
    if (entry === null) return { type: 'put', key, value, lease: 0n, previous: false }
    return { type: 'put', key, value: joined(entry.value, value), lease: null, previous: false }
  }
  return { compares: txn.compares, success: txn.success.map(replaced), failure: txn.failure.map(replaced) }
}

function joined(start: Uint8Array, end: Uint8Array): Uint8Array {
  const whole = new Uint8Array(start.length + end.length)
  whole.set(start)
  whole.set(end, start.length)
  return whole
}

async function grant(send: Send, { lease, ttlMs }: Of<'leaseGrant'>): Promise<CommandResult> {
  const response = await send(LeaseGrant, { ID: lease, TTL: Math.ceil(ttlMs / MS_PER_S) }, true)
  return { type: 'leaseGranted', lease: response.ID, ttlMs: response.TTL * MS_PER_S, revision: revisionOf(response) }
}

/** Revokes a lease. etcd does not report how many keys that deleted, so this counts them just before the revocation. */
async function revoke(send: Send, lease: bigint): Promise<CommandResult> {
  const { keys } = await send(LeaseTimeToLive, { ID: lease, keys: true })
  const response = await send(LeaseRevoke, { ID: lease }, true)
  return { type: 'leaseRevoked', revision: revisionOf(response), deleted: keys.length }
}

/** Renews a lease. The result has a TTL of 0 if the lease does not exist. */
async function keepAlive(send: Send, lease: bigint): Promise<CommandResult> {
  const response = await send(LeaseKeepAlive, { ID: lease })
  return { type: 'leaseKept', lease, ttlMs: Math.max(0, response.TTL) * MS_PER_S, revision: revisionOf(response) }
}
