/** What the store must know about each type of command. A new command does not compile until it has its row. */
import { RULE_VERSIONS } from '@balsa/raft/internal'
import type { Command, WriteCommand } from './command-types.js'
import type { Txn, TxnOperation } from './txn.js'

interface CommandTraits<Type> {
  /** A single write: it can carry a stamp, and its session records its result. */
  readonly isWrite: Type extends WriteCommand['type'] ? true : false
  /** A full store refuses it with NO_SPACE. For a transaction, the operations decide instead. */
  readonly addsData: boolean
  /** A CORRUPT alarm refuses it. Leases can then still be renewed, and still expire. */
  readonly changesState: boolean
  /** Only the leader can propose it. */
  readonly isInternal: boolean
  /** The cluster version that its plain form needs. `requiredVersion` adds what its options and its stamp need. */
  readonly version: number
}

const { counterCommands, epochs, keyExpiry, lockCommand, putSeries } = RULE_VERSIONS

export const COMMAND_TRAITS: { readonly [Type in Command['type']]: CommandTraits<Type> } = {
  put: { isWrite: true, addsData: true, changesState: true, isInternal: false, version: 1 },
  append: { isWrite: true, addsData: true, changesState: true, isInternal: false, version: 1 },
  compareAndPut: { isWrite: true, addsData: true, changesState: true, isInternal: false, version: 1 },
  increment: { isWrite: true, addsData: true, changesState: true, isInternal: false, version: counterCommands },
  acquire: { isWrite: true, addsData: true, changesState: true, isInternal: false, version: lockCommand },
  leaseGrant: { isWrite: true, addsData: true, changesState: true, isInternal: false, version: 1 },
  delete: { isWrite: true, addsData: false, changesState: true, isInternal: false, version: 1 },
  txn: { isWrite: true, addsData: false, changesState: true, isInternal: false, version: 1 },
  compact: { isWrite: true, addsData: false, changesState: true, isInternal: false, version: 1 },
  leaseRevoke: { isWrite: true, addsData: false, changesState: true, isInternal: false, version: 1 },
  leaseKeepAlive: { isWrite: true, addsData: false, changesState: false, isInternal: false, version: 1 },
  bumpRevision: { isWrite: true, addsData: false, changesState: false, isInternal: false, version: counterCommands },
  putSeries: { isWrite: false, addsData: true, changesState: true, isInternal: false, version: putSeries },
  openSession: { isWrite: false, addsData: false, changesState: false, isInternal: false, version: 1 },
  closeSession: { isWrite: false, addsData: false, changesState: false, isInternal: false, version: 1 },
  keepAlive: { isWrite: false, addsData: false, changesState: false, isInternal: false, version: 1 },
  alarm: { isWrite: false, addsData: false, changesState: false, isInternal: false, version: 1 },
  auth: { isWrite: false, addsData: false, changesState: false, isInternal: false, version: 1 },
  advance: { isWrite: false, addsData: false, changesState: false, isInternal: true, version: 1 },
  space: { isWrite: false, addsData: false, changesState: false, isInternal: true, version: 1 },
  epoch: { isWrite: false, addsData: false, changesState: false, isInternal: true, version: epochs },
  clock: { isWrite: false, addsData: false, changesState: false, isInternal: true, version: keyExpiry },
}

/** Whether an operation of a transaction adds data. */
export const OPERATION_ADDS_DATA: Readonly<Record<Exclude<TxnOperation['type'], 'txn'>, boolean>> = {
  put: true,
  append: true,
  delete: false,
  range: false,
}

const mayAdd = ({ success, failure }: Txn): boolean =>
  [...success, ...failure].some((operation) => (operation.type === 'txn' ? mayAdd(operation.txn) : OPERATION_ADDS_DATA[operation.type]))

/** Whether a command may add data. For a transaction, either branch counts. */
export const addsData = (command: Command): boolean =>
  command.type === 'txn' ? mayAdd(command.txn) : COMMAND_TRAITS[command.type].addsData
