/** What the store must know about each type of command. A new command does not compile until it has its row. */
import { hasRule } from '@balsa/raft/internal'
import { bytesEqual } from '../backend/byte-string.js'
import type { Command, WriteCommand } from './command-types.js'
import type { Compare, PutOperation, Txn, TxnOperation } from './txn.js'
import { isWorkerLease, isWorkerPut } from './worker-writes.js'

interface CommandTraits<Type> {
  /** A single write: it can carry a stamp, and its session records its result. */
  readonly isWrite: Type extends WriteCommand['type'] ? true : false
  /** A full store refuses it with NO_SPACE. For a transaction or a batch, the parts decide instead. */
  readonly addsData: boolean
  /** A CORRUPT alarm refuses it. Leases can then still be renewed, and still expire. */
  readonly changesState: boolean
  /** Only the leader can propose it. */
  readonly isInternal: boolean
}

export const COMMAND_TRAITS: { readonly [Type in Command['type']]: CommandTraits<Type> } = {
  put: { isWrite: true, addsData: true, changesState: true, isInternal: false },
  append: { isWrite: true, addsData: true, changesState: true, isInternal: false },
  compareAndPut: { isWrite: true, addsData: true, changesState: true, isInternal: false },
  increment: { isWrite: true, addsData: true, changesState: true, isInternal: false },
  acquire: { isWrite: true, addsData: true, changesState: true, isInternal: false },
  leaseGrant: { isWrite: true, addsData: true, changesState: true, isInternal: false },
  delete: { isWrite: true, addsData: false, changesState: true, isInternal: false },
  txn: { isWrite: true, addsData: false, changesState: true, isInternal: false },
  compact: { isWrite: true, addsData: false, changesState: true, isInternal: false },
  leaseRevoke: { isWrite: true, addsData: false, changesState: true, isInternal: false },
  leaseKeepAlive: { isWrite: true, addsData: false, changesState: false, isInternal: false },
  bumpRevision: { isWrite: true, addsData: false, changesState: false, isInternal: false },
  batch: { isWrite: false, addsData: false, changesState: true, isInternal: false },
  putSeries: { isWrite: false, addsData: true, changesState: true, isInternal: false },
  leaseRenewals: { isWrite: false, addsData: false, changesState: false, isInternal: false },
  openSession: { isWrite: false, addsData: false, changesState: false, isInternal: false },
  closeSession: { isWrite: false, addsData: false, changesState: false, isInternal: false },
  keepAlive: { isWrite: false, addsData: false, changesState: false, isInternal: false },
  alarm: { isWrite: false, addsData: false, changesState: false, isInternal: false },
  auth: { isWrite: false, addsData: false, changesState: false, isInternal: false },
  advance: { isWrite: false, addsData: false, changesState: false, isInternal: true },
  space: { isWrite: false, addsData: false, changesState: false, isInternal: true },
  closeLeases: { isWrite: false, addsData: false, changesState: false, isInternal: true },
  epoch: { isWrite: false, addsData: false, changesState: false, isInternal: true },
  clock: { isWrite: false, addsData: false, changesState: false, isInternal: true },
  wallClock: { isWrite: false, addsData: false, changesState: false, isInternal: true },
}

/** Whether an operation of a transaction adds data. */
const OPERATION_ADDS_DATA: Readonly<Record<Exclude<TxnOperation['type'], 'txn'>, boolean>> = {
  put: true,
  append: true,
  delete: false,
  range: false,
}

/** Whether a full store refuses the operation at this cluster version. */
export const operationAddsData = (operation: Exclude<TxnOperation, { readonly type: 'txn' }>, version: number): boolean =>
  OPERATION_ADDS_DATA[operation.type] && !(operation.type === 'put' && isWorkerPut(operation, version))

/** Whether a full store refuses the command at this cluster version. For a transaction, the operations decide instead. */
export const commandAddsData = (command: Command, version: number): boolean =>
  COMMAND_TRAITS[command.type].addsData &&
  !(command.type === 'leaseGrant' && hasRule(version, 'workerWrites') && isWorkerLease(command.lease))

const mayAdd = ({ success, failure }: Txn, version: number): boolean =>
  [...success, ...failure].some((operation) =>
    operation.type === 'txn' ? mayAdd(operation.txn, version) : operationAddsData(operation, version),
  )

/** Whether a full disk refuses a command at this cluster version. For a transaction, either branch counts. */
export function addsData(command: Command, version: number): boolean {
  if (command.type === 'batch') return command.writes.some((write) => addsData(write, version))
  return command.type === 'txn' ? mayAdd(command.txn, version) : commandAddsData(command, version)
}

/** Whether a batch can hold the command. Such a write concerns one key, and has a small result. */
export const mayJoinBatch = (command: Command): command is WriteCommand => soleKeyOf(command) !== null

/**
 * Returns the key of a put, an increment or a delete, and null for most other commands. A transaction counts as a put if that is its only
 * operation, names no lease, is no worker's, and has at most one condition, on the key's metadata. A touch has this form.
 */
export function soleKeyOf(command: Command): Uint8Array | null {
  if (command.type === 'put' || command.type === 'increment' || command.type === 'delete') return command.key
  return command.type === 'txn' ? solePutKeyOf(command.txn) : null
}

function solePutKeyOf({ compares, success, failure }: Txn): Uint8Array | null {
  const put = compares.length <= 1 && success.length === 1 && failure.length === 0 ? success[0] : undefined
  if (put?.type !== 'put' || put.previous || (put.lease ?? 0n) !== 0n || put.queueBytes !== undefined) return null
  const isOnKey = ({ key, rangeEnd, target }: Compare): boolean => target !== 'value' && rangeEnd.length === 0 && bytesEqual(key, put.key)
  return compares.every(isOnKey) ? put.key : null
}

/** Returns the transaction's only operation if that is a put that keeps the value, and has at most one condition. Otherwise null. */
export function touchIn({ compares, success, failure }: Txn): PutOperation | null {
  const only = compares.length <= 1 && success.length === 1 && failure.length === 0 ? success[0] : undefined
  return only?.type === 'put' && only.value === null && !only.previous ? only : null
}
