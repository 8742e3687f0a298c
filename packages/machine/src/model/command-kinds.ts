/**
 * The kinds of commands in the log: for each its number, the first cluster version that has it, and the encoder and decoder of its body.
 * A new type of command does not compile until it has its row. The rows of released versions never change.
 *
 * A lease is 8 bytes, and a signed number is `u8 negative | varint magnitude`. command.ts writes what precedes the body.
 */
import { BalsaError } from '@balsa/raft'
import { RULE_VERSIONS } from '@balsa/raft/internal'
import type { ByteReader, ByteWriter } from '@balsa/util/internal'
import { readAlarm, writeAlarm } from './alarms.js'
import { readAuthChange, writeAuthChange } from './auth-codec.js'
import { mayJoinBatch } from './command-traits.js'
import type { BatchCommand, Command, Expected, WriteCommand, WriteStamp } from './command-types.js'
import { CLIENT_NONCE_BYTES, MAX_BATCH_WRITES, MAX_COMMAND_LEASES, MAX_SERIES_PUTS } from './limits.js'
import { readRetention, writeRetention } from './retention-setting.js'
import { stampAt } from './stamp-codec.js'
import { readLease, readSigned, readTxn, versionOfTxn, writeLease, writeSigned, writeTxn } from './txn-codec.js'

export interface CommandKind<Of = Command> {
  readonly number: number
  readonly version: number
  /** Whether a stamp precedes the body. */
  readonly isStamped: Of extends { readonly stamp: unknown } ? true : false
  /** The cluster version that this body needs, if some bodies need a later one than `version`. */
  versionOf?(command: Of): number
  write(writer: ByteWriter, command: Of): void
  read(reader: ByteReader, stamp: WriteStamp | null): Of
}

/** The numbers of the two wrappers, which precede the kind of the command itself. */
export const Wrapper = { user: 17, dependent: 25 } as const

/** The kinds that stand for a type of command with one of its optional fields. `kindOf` selects them. */
interface Variants {
  readonly expiringPut: CommandOf<'put'>
  readonly windowIncrement: CommandOf<'increment'>
  readonly restoredEpoch: CommandOf<'epoch'>
  readonly extendedEpoch: CommandOf<'epoch'>
}

type CommandOf<Type extends Command['type']> = Command & { readonly type: Type }
type Kinds = { readonly [Type in Command['type']]: CommandKind<CommandOf<Type>> } & {
  readonly [Name in keyof Variants]: CommandKind<Variants[Name]>
}

const KINDS: Kinds = {
  openSession: {
    number: 1,
    version: 1,
    isStamped: false,
    write(writer, { ttlMs, clientNonce }) {
      if (clientNonce.length !== CLIENT_NONCE_BYTES)
        throw new BalsaError('INVALID', `the client nonce must have ${CLIENT_NONCE_BYTES} bytes`)
      writer.varint(ttlMs)
      writer.raw(clientNonce)
    },
    read: (reader) => ({ type: 'openSession', ttlMs: reader.varint('ttlMs'), clientNonce: reader.raw('clientNonce', CLIENT_NONCE_BYTES) }),
  },
  closeSession: {
    number: 2,
    version: 1,
    isStamped: false,
    write: (writer, { session }) => writer.varint(session),
    read: (reader) => ({ type: 'closeSession', session: readSession(reader) }),
  },
  keepAlive: {
    number: 3,
    version: 1,
    isStamped: false,
    write: (writer, { session }) => writer.varint(session),
    read: (reader) => ({ type: 'keepAlive', session: readSession(reader) }),
  },
  put: {
    number: 4,
    version: 1,
    isStamped: true,
    write: writeKeyAndValue,
    read: (reader, stamp) => ({ type: 'put', stamp, key: reader.bytes('key'), value: reader.bytes('value') }),
  },
  append: {
    number: 5,
    version: 1,
    isStamped: true,
    write: writeKeyAndValue,
    read: (reader, stamp) => ({ type: 'append', stamp, key: reader.bytes('key'), value: reader.bytes('value') }),
  },
  delete: {
    number: 6,
    version: 1,
    isStamped: true,
    write: (writer, { key }) => writer.bytes(key),
    read: (reader, stamp) => ({ type: 'delete', stamp, key: reader.bytes('key') }),
  },
  compareAndPut: {
    number: 7,
    version: 1,
    isStamped: true,
    write(writer, { key, expected, value }) {
      writer.bytes(key)
      writeExpected(writer, expected)
      writer.bytes(value)
    },
    read: (reader, stamp) => ({
      type: 'compareAndPut',
      stamp,
      key: reader.bytes('key'),
      expected: readExpected(reader),
      value: reader.bytes('value'),
    }),
  },
  txn: {
    number: 8,
    version: 1,
    isStamped: true,
    versionOf: ({ txn }) => versionOfTxn(txn),
    write: (writer, { txn }) => writeTxn(writer, txn),
    read: (reader, stamp) => ({ type: 'txn', stamp, txn: readTxn(reader) }),
  },
  compact: {
    number: 9,
    version: 1,
    isStamped: true,
    write: (writer, { revision }) => writer.varint(revision),
    read: (reader, stamp) => ({ type: 'compact', stamp, revision: reader.varint('revision') }),
  },
  leaseGrant: {
    number: 10,
    version: 1,
    isStamped: true,
    write(writer, { lease, ttlMs }) {
      writeLease(writer, lease)
      writer.varint(ttlMs)
    },
    read: (reader, stamp) => ({ type: 'leaseGrant', stamp, lease: readLease(reader), ttlMs: reader.varint('ttlMs') }),
  },
  leaseRevoke: {
    number: 11,
    version: 1,
    isStamped: true,
    write: (writer, { lease }) => writeLease(writer, lease),
    read: (reader, stamp) => ({ type: 'leaseRevoke', stamp, lease: readLease(reader) }),
  },
  leaseKeepAlive: {
    number: 12,
    version: 1,
    isStamped: true,
    write: (writer, { lease }) => writeLease(writer, lease),
    read: (reader, stamp) => ({ type: 'leaseKeepAlive', stamp, lease: readLease(reader) }),
  },
  advance: {
    number: 13,
    version: 1,
    isStamped: false,
    write: () => undefined,
    read: () => ({ type: 'advance' }),
  },
  space: {
    number: 14,
    version: 1,
    isStamped: false,
    write: (writer, { full }) => writer.boolean(full),
    read: (reader) => ({ type: 'space', full: reader.boolean('full') }),
  },
  alarm: {
    number: 15,
    version: 1,
    isStamped: false,
    write(writer, { raise, alarm }) {
      writer.boolean(raise)
      writeAlarm(writer, alarm)
    },
    read: (reader) => ({ type: 'alarm', raise: reader.boolean('raise'), alarm: readAlarm(reader) }),
  },
  auth: {
    number: 16,
    version: 1,
    isStamped: false,
    versionOf: ({ change }) => (change.type === 'raiseRevision' ? RULE_VERSIONS.raisedAuthRevision : 1),
    write: (writer, { change }) => writeAuthChange(writer, change),
    read: (reader) => ({ type: 'auth', change: readAuthChange(reader) }),
  },
  epoch: {
    number: 18,
    version: RULE_VERSIONS.epochs,
    isStamped: false,
    write: writeEpoch,
    read: readEpoch,
  },
  increment: {
    number: 19,
    version: RULE_VERSIONS.counterCommands,
    isStamped: true,
    write: writeIncrement,
    read: (reader, stamp) => ({
      type: 'increment',
      stamp,
      key: reader.bytes('key'),
      by: readSigned(reader, 'by'),
      ttlMs: reader.varint('ttlMs'),
    }),
  },
  bumpRevision: {
    number: 20,
    version: RULE_VERSIONS.counterCommands,
    isStamped: true,
    write(writer, { by, atLeast, markCompacted }) {
      writer.varint(by)
      writer.varint(atLeast)
      writer.boolean(markCompacted)
    },
    read: (reader, stamp) => ({
      type: 'bumpRevision',
      stamp,
      by: reader.varint('by'),
      atLeast: reader.varint('atLeast'),
      markCompacted: reader.boolean('markCompacted'),
    }),
  },
  expiringPut: {
    number: 21,
    version: RULE_VERSIONS.keyExpiry,
    isStamped: true,
    write(writer, command) {
      writeKeyAndValue(writer, command)
      writer.varint(command.ttlMs ?? 0)
    },
    read: (reader, stamp) => ({
      type: 'put',
      stamp,
      key: reader.bytes('key'),
      value: reader.bytes('value'),
      ttlMs: reader.varint('ttlMs'),
    }),
  },
  acquire: {
    number: 22,
    version: RULE_VERSIONS.lockCommand,
    isStamped: true,
    write(writer, command) {
      writeKeyAndValue(writer, command)
      writer.varint(command.ttlMs)
      writeLease(writer, command.lease)
    },
    read: (reader, stamp) => ({
      type: 'acquire',
      stamp,
      key: reader.bytes('key'),
      value: reader.bytes('value'),
      ttlMs: reader.varint('ttlMs'),
      lease: readLease(reader),
    }),
  },
  clock: {
    number: 23,
    version: RULE_VERSIONS.keyExpiry,
    isStamped: false,
    write(writer, { term, wallMs }) {
      writer.varint(term)
      writer.varint(wallMs)
    },
    read: (reader) => ({ type: 'clock', term: reader.varint('term'), wallMs: reader.varint('wallMs') }),
  },
  windowIncrement: {
    number: 24,
    version: RULE_VERSIONS.windowCounters,
    isStamped: true,
    write: writeIncrement,
    read: (reader, stamp) => ({
      type: 'increment',
      stamp,
      key: reader.bytes('key'),
      by: readSigned(reader, 'by'),
      ttlMs: reader.varint('ttlMs'),
      isWindow: true,
    }),
  },
  putSeries: {
    number: 26,
    version: RULE_VERSIONS.putSeries,
    isStamped: true,
    write(writer, { puts }) {
      writer.varint(puts.length)
      for (const put of puts) {
        writeKeyAndValue(writer, put)
        writer.varint(put.ttlMs)
      }
    },
    read(reader, stamp) {
      if (stamp === null) return reader.fail('session', 'a series of puts needs a session')
      const length = reader.varint('count')
      if (length === 0 || length > MAX_SERIES_PUTS) reader.fail('count', `${length} is not in 1..${MAX_SERIES_PUTS}`)
      if (!Number.isSafeInteger(stamp.sequence + length)) reader.fail('sequence', 'too large')
      const puts = Array.from({ length }, () => ({ key: reader.bytes('key'), value: reader.bytes('value'), ttlMs: reader.varint('ttlMs') }))
      return { type: 'putSeries', stamp: { ...stamp, isOrdered: true }, puts }
    },
  },
  wallClock: {
    number: 27,
    version: RULE_VERSIONS.wallDeadlines,
    isStamped: false,
    write(writer, { term, offsetMs }) {
      writer.varint(term)
      writeSigned(writer, offsetMs)
    },
    read: (reader) => ({ type: 'wallClock', term: reader.varint('term'), offsetMs: readSigned(reader, 'offsetMs') }),
  },
  batch: {
    number: 29,
    version: RULE_VERSIONS.writeBatches,
    isStamped: true,
    write: writeBatch,
    read: readBatch,
  },
  leaseRenewals: {
    number: 30,
    version: RULE_VERSIONS.openLeases,
    isStamped: false,
    write(writer, { leases }) {
      writer.varint(leases.length)
      for (const lease of leases) writeLease(writer, lease)
    },
    read: (reader) => ({ type: 'leaseRenewals', leases: readLeases(reader, () => readLease(reader)) }),
  },
  closeLeases: {
    number: 31,
    version: RULE_VERSIONS.openLeases,
    isStamped: false,
    write(writer, { term, leases }) {
      writer.varint(term)
      writer.varint(leases.length)
      for (const { lease, renewedAtMs } of leases) {
        writeLease(writer, lease)
        writer.varint(renewedAtMs)
      }
    },
    read: (reader) => ({
      type: 'closeLeases',
      term: reader.varint('term'),
      leases: readLeases(reader, () => ({ lease: readLease(reader), renewedAtMs: reader.varint('renewedAtMs') })),
    }),
  },
  restoredEpoch: {
    number: 32,
    version: RULE_VERSIONS.clockRevisions,
    isStamped: false,
    write(writer, command) {
      writeEpoch(writer, command)
      writer.varint(command.clockRevision ?? 0)
    },
    read: (reader) => ({ ...readEpoch(reader), clockRevision: reader.varint('clockRevision') }),
  },
  extendedEpoch: {
    number: 33,
    version: RULE_VERSIONS.recordedRetention,
    isStamped: false,
    write: writeExtendedEpoch,
    read: readExtendedEpoch,
  },
}

function readLeases<Item>(reader: ByteReader, readItem: () => Item): Item[] {
  const length = reader.varint('count')
  if (length > MAX_COMMAND_LEASES) reader.fail('count', `${length} is above ${MAX_COMMAND_LEASES}`)
  return Array.from({ length }, readItem)
}

export function kindOf(command: Command): CommandKind {
  if (command.type === 'put') return command.ttlMs === undefined ? KINDS.put : KINDS.expiringPut
  if (command.type === 'epoch' && (epochFlagsOf(command) & ~EpochFlag.clockRevision) !== 0) return KINDS.extendedEpoch
  if (command.type === 'epoch') return command.clockRevision === undefined ? KINDS.epoch : KINDS.restoredEpoch
  return command.type === 'increment' && command.isWindow === true ? KINDS.windowIncrement : KINDS[command.type]
}

const BY_NUMBER: (CommandKind | undefined)[] = []
for (const kind of Object.values<CommandKind>({ ...KINDS })) BY_NUMBER[kind.number] = kind

export const kindNumbered = (number: number): CommandKind | undefined => BY_NUMBER[number]

function writeKeyAndValue(writer: ByteWriter, { key, value }: { readonly key: Uint8Array; readonly value: Uint8Array }): void {
  writer.bytes(key)
  writer.bytes(value)
}

function writeEpoch(writer: ByteWriter, { clusterVersion, id, maxHistoryBytes, restarted }: CommandOf<'epoch'>): void {
  writer.varint(clusterVersion)
  writer.varint(id)
  writer.varint(maxHistoryBytes)
  writer.boolean(restarted)
}

function readEpoch(reader: ByteReader): CommandOf<'epoch'> {
  return {
    type: 'epoch',
    clusterVersion: reader.varint('clusterVersion'),
    id: reader.varint('id'),
    maxHistoryBytes: reader.varint('maxHistoryBytes'),
    restarted: reader.boolean('restarted'),
  }
}

const EpochFlag = { isLimitSet: 1, retention: 2, clockRevision: 4, revisionFloor: 8 } as const

const epochFlagsOf = ({ isLimitSet = false, retention, clockRevision, revisionFloor }: CommandOf<'epoch'>): number =>
  (isLimitSet ? EpochFlag.isLimitSet : 0) |
  (retention === undefined ? 0 : EpochFlag.retention) |
  (clockRevision === undefined ? 0 : EpochFlag.clockRevision) |
  (revisionFloor === undefined ? 0 : EpochFlag.revisionFloor)

/** `epoch | u8 flags | [retention] | [varint clockRevision] | [varint revisionFloor]` */
function writeExtendedEpoch(writer: ByteWriter, command: CommandOf<'epoch'>): void {
  const { retention, clockRevision, revisionFloor } = command
  writeEpoch(writer, command)
  writer.u8(epochFlagsOf(command))
  if (retention !== undefined) writeRetention(writer, retention)
  if (clockRevision !== undefined) writer.varint(clockRevision)
  if (revisionFloor !== undefined) writer.varint(revisionFloor)
}

function readExtendedEpoch(reader: ByteReader): CommandOf<'epoch'> {
  const epoch = readEpoch(reader)
  const flags = reader.u8('flags')
  if (flags >= 2 * EpochFlag.revisionFloor || (flags & ~EpochFlag.clockRevision) === 0) reader.fail('flags', `${flags} is not valid`)
  return {
    ...epoch,
    ...((flags & EpochFlag.isLimitSet) !== 0 && { isLimitSet: true }),
    ...((flags & EpochFlag.retention) !== 0 && { retention: readRetention(reader) }),
    ...((flags & EpochFlag.clockRevision) !== 0 && { clockRevision: reader.varint('clockRevision') }),
    ...((flags & EpochFlag.revisionFloor) !== 0 && { revisionFloor: reader.varint('revisionFloor') }),
  }
}

function writeIncrement(writer: ByteWriter, { key, by, ttlMs }: CommandOf<'increment'>): void {
  writer.bytes(key)
  writeSigned(writer, by)
  writer.varint(ttlMs)
}

/** `varint count | for each write: u8 kind | body` */
function writeBatch(writer: ByteWriter, { writes }: BatchCommand): void {
  writer.varint(writes.length)
  for (const write of writes) {
    const kind = kindOf(write)
    writer.u8(kind.number)
    kind.write(writer, write)
  }
}

function readBatch(reader: ByteReader, stamp: WriteStamp | null): BatchCommand {
  const length = reader.varint('count')
  if (length === 0 || length > MAX_BATCH_WRITES) reader.fail('count', `${length} is not in 1..${MAX_BATCH_WRITES}`)
  if (stamp !== null && !Number.isSafeInteger(stamp.sequence + length)) reader.fail('sequence', 'too large')
  if ((stamp?.dependsOn ?? stamp?.follows) !== undefined) reader.fail('flags', 'a batch depends on no other write')
  const writes: WriteCommand[] = []
  for (let at = 0; at < length; at++) {
    const number = reader.u8('kind')
    const kind = kindNumbered(number)
    const write = kind === undefined || kind === KINDS.batch ? null : kind.read(reader, stamp && stampAt(stamp, at))
    if (write === null || !mayJoinBatch(write)) return reader.fail('kind', `a batch cannot hold this command of kind ${number}`)
    writes.push(write)
  }
  return { type: 'batch', stamp, writes }
}

function readSession(reader: ByteReader): number {
  const session = reader.varint('session')
  if (session === 0) reader.fail('session', '0 is not a session')
  return session
}

const ExpectedFlag = { modRevision: 1, value: 2 } as const

function writeExpected(writer: ByteWriter, { modRevision, value }: Expected): void {
  writer.u8((modRevision === null ? 0 : ExpectedFlag.modRevision) | (value === null ? 0 : ExpectedFlag.value))
  if (modRevision !== null) writer.varint(modRevision)
  if (value !== null) writer.bytes(value)
}

function readExpected(reader: ByteReader): Expected {
  const flags = reader.u8('flags')
  if (flags === 0 || flags > (ExpectedFlag.modRevision | ExpectedFlag.value)) reader.fail('flags', `${flags} is not in 1..3`)
  return {
    modRevision: (flags & ExpectedFlag.modRevision) === 0 ? null : reader.varint('modRevision'),
    value: (flags & ExpectedFlag.value) === 0 ? null : reader.bytes('expected value'),
  }
}
