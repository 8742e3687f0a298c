/**
 * The encoding of commands in the log.
 *
 *     u8 format (8 + the cluster version that the command needs) | u8 kind | body
 *     openSession   varint ttlMs | 16 bytes client nonce
 *     closeSession  varint session
 *     keepAlive     varint session
 *     put, append   stamp | bytes key | bytes value
 *     delete        stamp | bytes key
 *     compareAndPut stamp | bytes key | u8 flags (1 revision, 2 value) | [varint modRevision] | [bytes expected value] | bytes value
 *     txn           stamp | transaction (txn-codec.ts); format 11 if a put in it has a TTL
 *     compact       stamp | varint revision
 *     leaseGrant    stamp | 8 bytes lease (0 = choose one) | varint ttlMs
 *     leaseRevoke, leaseKeepAlive   stamp | 8 bytes lease
 *     advance       no body: advances cluster time, which expires leases and continues compaction
 *     space         u8 full: while set, writes that add data are refused
 *     alarm         u8 raise | u8 alarm (1 noSpace, 2 corrupt, 3 full) | 8 bytes member
 *     auth          change of users and roles (auth-codec.ts); format 12 for raiseRevision
 *     epoch         (10) varint clusterVersion | varint id | varint maxHistoryBytes | u8 restarted
 *     increment     (10) stamp | bytes key | signed by | varint ttlMs
 *     bumpRevision  (10) stamp | varint by | varint atLeast | u8 markCompacted
 *     expiringPut   (11) stamp | bytes key | bytes value | varint ttlMs: a put with a TTL
 *     acquire       (11) stamp | bytes key | bytes value | varint ttlMs | 8 bytes lease
 *     clock         (11) varint term | varint wallMs
 *     windowIncrement (14) stamp | with a session: u8 ordered | bytes key | signed by | varint ttlMs: an increment in a window
 *     dependent     (15) u8 flags (1 dependsOn, 2 follows) | [varint dependsOn] | [varint follows] | u8 kind | body: wraps an ordered write
 *     putSeries     (15) stamp | varint count | for each: bytes key | bytes value | varint ttlMs: ordered puts with a TTL
 *     as            string user | u8 kind | body: wraps any command with its user ('' for the members themselves)
 *     stamp         varint session (0 = none) | with a session: varint sequence | varint firstUnanswered
 *
 * A write of an earlier format that has an ordered stamp has format 12, and the same kind and body as without one. A write of a later
 * format must say itself whether it is ordered, as windowIncrement does.
 * A command is always written in the oldest format that can express it, so that new clients work with old members. A member that meets an
 * unknown format or kind must stop: skipping the command would be a silent divergence.
 */
import { type AppliedCommand, BalsaError } from '@balsa/raft'
import { ByteReader, ByteWriter, messageOf, RULE_VERSIONS, unreachable } from '@balsa/raft/internal'
import { readAuthChange, writeAuthChange } from './auth-codec.js'
import { COMMAND_TRAITS } from './command-traits.js'
import type { Command, Expected, KeyWriteCommand, PutSeriesCommand, WriteCommand, WriteStamp } from './command-types.js'
import { CLIENT_NONCE_BYTES, MAX_SERIES_PUTS } from './limits.js'
import { readAlarm, writeAlarm } from './alarms.js'
import { readLease, readSigned, readTxn, writeLease, writeSigned, writeTxn } from './txn-codec.js'
import { hasTtl, keyRefusal, type Refusal, sizeRefusal, ttlRefusal, txnRefusal, txnBytes } from './txn.js'
import { MAX_CLUSTER_VERSION, newerVersion, requireSupported } from './cluster-version.js'
import { isKeyLease, queueKey } from './lease-ids.js'

export type * from './command-types.js'

const formatOf = (clusterVersion: number): number => 8 + clusterVersion

/** Cluster version 5 added no command. */
const FORMATS: ReadonlySet<number> = new Set([1, 2, 3, 4, 6, 7].map(formatOf))

const Kind = {
  openSession: 1,
  closeSession: 2,
  keepAlive: 3,
  put: 4,
  append: 5,
  delete: 6,
  compareAndPut: 7,
  txn: 8,
  compact: 9,
  leaseGrant: 10,
  leaseRevoke: 11,
  leaseKeepAlive: 12,
  advance: 13,
  space: 14,
  alarm: 15,
  auth: 16,
  as: 17,
  epoch: 18,
  increment: 19,
  bumpRevision: 20,
  expiringPut: 21,
  acquire: 22,
  clock: 23,
  windowIncrement: 24,
  dependent: 25,
  putSeries: 26,
} as const

/** Whether the command is a single write. */
export const isWrite = (command: Command): command is WriteCommand => COMMAND_TRAITS[command.type].isWrite

/** Returns the puts of a series, as the commands that they would be alone. */
export const putsOf = ({ stamp, puts }: PutSeriesCommand): WriteCommand[] =>
  puts.map(({ key, value, ttlMs }, at) => ({ type: 'put', stamp: { ...stamp, sequence: stamp.sequence + at }, key, value, ttlMs }))

/** The lowest cluster version whose members can apply the command. */
export const requiredVersion = (command: Command): number => Math.max(COMMAND_TRAITS[command.type].version, versionOfOptions(command))

/** The highest cluster version that the command's stamp or an optional field needs. */
function versionOfOptions(command: Command): number {
  if (isDependent(command)) return RULE_VERSIONS.dependentWrites
  if (isWindowIncrement(command)) return RULE_VERSIONS.windowCounters
  if ('stamp' in command && command.stamp?.isOrdered === true) return RULE_VERSIONS.orderedWrites
  if (command.type === 'auth' && command.change.type === 'raiseRevision') return RULE_VERSIONS.raisedAuthRevision
  return isExpiringPut(command) || (command.type === 'txn' && hasTtl(command.txn)) ? RULE_VERSIONS.keyExpiry : 1
}

const isExpiringPut = (command: Command): boolean => command.type === 'put' && command.ttlMs !== undefined
const isWindowIncrement = (command: Command): boolean => command.type === 'increment' && command.isWindow === true
const isDependent = (command: Command): command is WriteCommand & { readonly stamp: WriteStamp } =>
  'stamp' in command && (command.stamp?.dependsOn ?? command.stamp?.follows) !== undefined

function kindOf(command: Command): number {
  if (isExpiringPut(command)) return Kind.expiringPut
  return isWindowIncrement(command) ? Kind.windowIncrement : Kind[command.type]
}

const FLAG_REVISION = 1
const FLAG_VALUE = 2
const FLAG_DEPENDS_ON = 1
const FLAG_FOLLOWS = 2

const writer = new ByteWriter(1024)
const LARGEST_KEPT_BUFFER = 64 * 1024
/**
 * Small commands share a slab, because allocating a buffer costs more than the rest of encoding. They are adjacent in the log, so they are
 * freed together.
 */
const SHARED_BYTES = 32 * 1024
const LARGEST_SHARING_BYTES = 2048
let shared = new Uint8Array(0)
let sharedUsed = 0

function taken(): Uint8Array {
  const { length } = writer
  if (length > LARGEST_KEPT_BUFFER) return writer.detach()
  if (length > LARGEST_SHARING_BYTES) return writer.take()
  if (sharedUsed + length > shared.length) {
    shared = new Uint8Array(SHARED_BYTES)
    sharedUsed = 0
  }
  const start = sharedUsed
  sharedUsed += length
  shared.set(writer.view(), start)
  return shared.subarray(start, sharedUsed)
}

/** Returns bytes that must not be modified. Throws INVALID if a number is not a safe integer >= 0, or the nonce has the wrong length. */
export function encodeCommand(command: Command): Uint8Array {
  writer.reset()
  writer.u8(formatOf(requiredVersion(command)))
  if (command.user !== undefined) {
    writer.u8(Kind.as)
    writer.string(command.user)
  }
  if (isDependent(command)) encodeDependencies(command.stamp)
  writer.u8(kindOf(command))
  switch (command.type) {
    case 'openSession':
      if (command.clientNonce.length !== CLIENT_NONCE_BYTES)
        throw new BalsaError('INVALID', `the client nonce must have ${CLIENT_NONCE_BYTES} bytes`)
      writer.varint(command.ttlMs)
      writer.raw(command.clientNonce)
      break
    case 'closeSession':
    case 'keepAlive':
      writer.varint(command.session)
      break
    case 'advance':
      break
    case 'space':
      writer.boolean(command.full)
      break
    case 'alarm':
      writer.boolean(command.raise)
      writeAlarm(writer, command.alarm)
      break
    case 'auth':
      writeAuthChange(writer, command.change)
      break
    case 'epoch':
      writer.varint(command.clusterVersion)
      writer.varint(command.id)
      writer.varint(command.maxHistoryBytes)
      writer.boolean(command.restarted)
      break
    case 'clock':
      writer.varint(command.term)
      writer.varint(command.wallMs)
      break
    case 'putSeries':
      encodeSeries(command)
      break
    default:
      encodeWrite(command)
  }
  return taken()
}

function encodeDependencies({ dependsOn, follows }: WriteStamp): void {
  writer.u8(Kind.dependent)
  writer.u8((dependsOn === undefined ? 0 : FLAG_DEPENDS_ON) | (follows === undefined ? 0 : FLAG_FOLLOWS))
  if (dependsOn !== undefined) writer.varint(dependsOn)
  if (follows !== undefined) writer.varint(follows)
}

function encodeStamp(command: WriteCommand | PutSeriesCommand): void {
  const { stamp } = command
  writer.varint(stamp?.session ?? 0)
  if (stamp === null) return
  writer.varint(stamp.sequence)
  writer.varint(stamp.firstUnanswered)
  if (isWindowIncrement(command)) writer.boolean(stamp.isOrdered === true)
}

function encodeSeries(command: PutSeriesCommand): void {
  encodeStamp(command)
  writer.varint(command.puts.length)
  for (const { key, value, ttlMs } of command.puts) {
    writer.bytes(key)
    writer.bytes(value)
    writer.varint(ttlMs)
  }
}

function encodeWrite(command: WriteCommand): void {
  encodeStamp(command)
  if ('key' in command) writer.bytes(command.key)
  switch (command.type) {
    case 'put':
      writer.bytes(command.value)
      if (command.ttlMs !== undefined) writer.varint(command.ttlMs)
      return
    case 'append':
      return writer.bytes(command.value)
    case 'delete':
      return
    case 'compareAndPut':
      encodeExpected(command.expected)
      return writer.bytes(command.value)
    case 'increment':
      writeSigned(writer, command.by)
      return writer.varint(command.ttlMs)
    case 'acquire':
      writer.bytes(command.value)
      writer.varint(command.ttlMs)
      return writeLease(writer, command.lease)
    case 'txn':
      return writeTxn(writer, command.txn)
    case 'compact':
      return writer.varint(command.revision)
    case 'bumpRevision':
      writer.varint(command.by)
      writer.varint(command.atLeast)
      return writer.boolean(command.markCompacted)
    case 'leaseGrant':
      writeLease(writer, command.lease)
      return writer.varint(command.ttlMs)
    case 'leaseRevoke':
    case 'leaseKeepAlive':
      return writeLease(writer, command.lease)
    default:
      unreachable(command)
  }
}

function encodeExpected({ modRevision, value }: Expected): void {
  writer.u8((modRevision === null ? 0 : FLAG_REVISION) | (value === null ? 0 : FLAG_VALUE))
  if (modRevision !== null) writer.varint(modRevision)
  if (value !== null) writer.bytes(value)
}

/**
 * Decodes a command, whose byte fields are views into `bytes`. Throws MALFORMED for a bad field, and VERSION_MISMATCH for a format or kind
 * that this release does not know.
 */
export function decodeCommand(bytes: Uint8Array): Command {
  const reader = new ByteReader(bytes, 'command')
  const format = reader.u8('format')
  if (!FORMATS.has(format)) throw unsupported(`command format ${format}`)
  const first = reader.u8('kind')
  const user = first === Kind.as ? reader.string('user') : undefined
  const kind = user === undefined ? first : reader.u8('kind')
  if (kind === Kind.as) reader.fail('kind', 'nested user wrapper')
  const version = format - formatOf(0)
  const isOrdered = version === RULE_VERSIONS.orderedWrites && kind !== Kind.auth
  const command = decoderOf(isOrdered ? firstVersionOf(kind) : version)(reader, kind)
  if (isOrdered && 'stamp' in command && command.stamp !== null) (command.stamp as { isOrdered?: boolean }).isOrdered = true
  // Accept only the command's own format: a client's bytes enter the log unchanged, and a needlessly new format would stop older members.
  if (version !== requiredVersion(command)) throw unsupported(`this ${command.type} command in format ${format}`)
  reader.end()
  return user === undefined ? command : { ...command, user }
}

const DECODERS: Readonly<Record<number, typeof decodeBody>> = { 2: decodeVersion2, 3: decodeVersion3, 6: decodeVersion6, 7: decodeVersion7 }
const decoderOf = (version: number): typeof decodeBody => DECODERS[version] ?? decodeBody

/** The cluster version that introduced a kind. */
const firstVersionOf = (kind: number): number => (kind >= Kind.expiringPut ? 3 : kind >= Kind.epoch ? 2 : 1)

const unsupported = (subject: string): BalsaError =>
  new BalsaError('VERSION_MISMATCH', `${subject} is not supported by this release`, { hint: 'Upgrade all members of the cluster.' })

function decodeBody(reader: ByteReader, kind: number): Command {
  switch (kind) {
    case Kind.openSession:
      return { type: 'openSession', ttlMs: reader.varint('ttlMs'), clientNonce: reader.raw('clientNonce', CLIENT_NONCE_BYTES) }
    case Kind.closeSession:
      return { type: 'closeSession', session: decodeSession(reader) }
    case Kind.keepAlive:
      return { type: 'keepAlive', session: decodeSession(reader) }
    case Kind.put:
      return { type: 'put', stamp: decodeStamp(reader), key: reader.bytes('key'), value: reader.bytes('value') }
    case Kind.append:
      return { type: 'append', stamp: decodeStamp(reader), key: reader.bytes('key'), value: reader.bytes('value') }
    case Kind.delete:
      return { type: 'delete', stamp: decodeStamp(reader), key: reader.bytes('key') }
    case Kind.compareAndPut:
      return {
        type: 'compareAndPut',
        stamp: decodeStamp(reader),
        key: reader.bytes('key'),
        expected: decodeExpected(reader),
        value: reader.bytes('value'),
      }
    case Kind.txn:
      return { type: 'txn', stamp: decodeStamp(reader), txn: readTxn(reader) }
    case Kind.compact:
      return { type: 'compact', stamp: decodeStamp(reader), revision: reader.varint('revision') }
    case Kind.leaseGrant:
      return { type: 'leaseGrant', stamp: decodeStamp(reader), lease: readLease(reader), ttlMs: reader.varint('ttlMs') }
    case Kind.leaseRevoke:
      return { type: 'leaseRevoke', stamp: decodeStamp(reader), lease: readLease(reader) }
    case Kind.leaseKeepAlive:
      return { type: 'leaseKeepAlive', stamp: decodeStamp(reader), lease: readLease(reader) }
    case Kind.advance:
      return { type: 'advance' }
    case Kind.space:
      return { type: 'space', full: reader.boolean('full') }
    case Kind.alarm:
      return { type: 'alarm', raise: reader.boolean('raise'), alarm: readAlarm(reader) }
    case Kind.auth:
      return { type: 'auth', change: readAuthChange(reader) }
    default:
      throw unsupported(`command kind ${kind} in format ${formatOf(1)}`)
  }
}

function decodeVersion2(reader: ByteReader, kind: number): Command {
  switch (kind) {
    case Kind.epoch:
      return {
        type: 'epoch',
        clusterVersion: reader.varint('clusterVersion'),
        id: reader.varint('id'),
        maxHistoryBytes: reader.varint('maxHistoryBytes'),
        restarted: reader.boolean('restarted'),
      }
    case Kind.increment:
      return {
        type: 'increment',
        stamp: decodeStamp(reader),
        key: reader.bytes('key'),
        by: readSigned(reader, 'by'),
        ttlMs: reader.varint('ttlMs'),
      }
    case Kind.bumpRevision:
      return {
        type: 'bumpRevision',
        stamp: decodeStamp(reader),
        by: reader.varint('by'),
        atLeast: reader.varint('atLeast'),
        markCompacted: reader.boolean('markCompacted'),
      }
    default:
      throw unsupported(`command kind ${kind} in format ${formatOf(2)}`)
  }
}

function decodeVersion3(reader: ByteReader, kind: number): Command {
  if (kind === Kind.txn) return decodeBody(reader, kind)
  if (kind === Kind.clock) return { type: 'clock', term: reader.varint('term'), wallMs: reader.varint('wallMs') }
  if (kind !== Kind.expiringPut && kind !== Kind.acquire) throw unsupported(`command kind ${kind} in format ${formatOf(3)}`)
  const [stamp, key, value, ttlMs] = [decodeStamp(reader), reader.bytes('key'), reader.bytes('value'), reader.varint('ttlMs')]
  if (kind === Kind.expiringPut) return { type: 'put', stamp, key, value, ttlMs }
  return { type: 'acquire', stamp, key, value, ttlMs, lease: readLease(reader) }
}

function decodeVersion6(reader: ByteReader, kind: number): Command {
  if (kind !== Kind.windowIncrement) throw unsupported(`command kind ${kind} in format ${formatOf(6)}`)
  const plain = decodeStamp(reader)
  const stamp = plain !== null && reader.boolean('ordered') ? { ...plain, isOrdered: true } : plain
  return { type: 'increment', stamp, key: reader.bytes('key'), by: readSigned(reader, 'by'), ttlMs: reader.varint('ttlMs'), isWindow: true }
}

function decodeVersion7(reader: ByteReader, kind: number): Command {
  if (kind === Kind.putSeries) return decodeSeries(reader)
  if (kind !== Kind.dependent) throw unsupported(`command kind ${kind} in format ${formatOf(7)}`)
  const flags = reader.u8('flags')
  if (flags === 0 || flags > (FLAG_DEPENDS_ON | FLAG_FOLLOWS)) reader.fail('flags', `${flags} is not in 1..3`)
  const dependencies = {
    ...((flags & FLAG_DEPENDS_ON) !== 0 && { dependsOn: reader.varint('dependsOn') }),
    ...((flags & FLAG_FOLLOWS) !== 0 && { follows: reader.varint('follows') }),
  }
  const wrapped = reader.u8('kind')
  const write = decoderOf(wrapped === Kind.windowIncrement ? RULE_VERSIONS.windowCounters : firstVersionOf(wrapped))(reader, wrapped)
  if (!isWrite(write) || write.stamp === null) return reader.fail('session', 'only a write in a session can depend on another')
  if (isWindowIncrement(write) && write.stamp.isOrdered !== true) reader.fail('ordered', 'a dependent write is ordered')
  for (const [field, number] of Object.entries(dependencies))
    if (number >= write.stamp.sequence) reader.fail(field, `${number} is not below ${write.stamp.sequence}`)
  return { ...write, stamp: { ...write.stamp, isOrdered: true, ...dependencies } }
}

function decodeSeries(reader: ByteReader): Command {
  const stamp = decodeStamp(reader) ?? reader.fail('session', 'a series of puts needs a session')
  const length = reader.varint('count')
  if (length === 0 || length > MAX_SERIES_PUTS) reader.fail('count', `${length} is not in 1..${MAX_SERIES_PUTS}`)
  if (!Number.isSafeInteger(stamp.sequence + length)) reader.fail('sequence', 'too large')
  const puts = Array.from({ length }, () => ({ key: reader.bytes('key'), value: reader.bytes('value'), ttlMs: reader.varint('ttlMs') }))
  return { type: 'putSeries', stamp: { ...stamp, isOrdered: true }, puts }
}

function decodeSession(reader: ByteReader): number {
  const session = reader.varint('session')
  if (session === 0) reader.fail('session', '0 is not a session')
  return session
}

function decodeStamp(reader: ByteReader): WriteStamp | null {
  const session = reader.varint('session')
  if (session === 0) return null
  const sequence = reader.varint('sequence')
  if (sequence === 0) reader.fail('sequence', 'sequences start at 1')
  const firstUnanswered = reader.varint('firstUnanswered')
  if (firstUnanswered === 0 || firstUnanswered > sequence) reader.fail('firstUnanswered', `${firstUnanswered} is not in 1..${sequence}`)
  return { session, sequence, firstUnanswered }
}

function decodeExpected(reader: ByteReader): Expected {
  const flags = reader.u8('flags')
  if (flags === 0 || flags > (FLAG_REVISION | FLAG_VALUE)) reader.fail('flags', `${flags} is not in 1..3`)
  return {
    modRevision: (flags & FLAG_REVISION) === 0 ? null : reader.varint('modRevision'),
    value: (flags & FLAG_VALUE) === 0 ? null : reader.bytes('expected value'),
  }
}

/**
 * Returns why the state machine would refuse this command in any state, or null. The state machine runs the same check, so a caller can get
 * that refusal without a trip through the log.
 */
export function refusalOf(command: Command, clusterVersion = 1): Refusal | null {
  if (!isWrite(command)) return null
  switch (command.type) {
    case 'txn':
      return txnRefusal(command.txn, clusterVersion)
    case 'compact':
      return command.revision === 0 ? { code: 'INVALID', message: 'there is no revision 0' } : null
    case 'leaseGrant':
      return ttlRefusal(command.ttlMs)
    case 'increment':
      if (command.isWindow === true && command.ttlMs === 0) return { code: 'INVALID', message: 'a window must last at least 1 ms' }
      return keyRefusal(command.key) ?? ttlRefusal(command.ttlMs)
    case 'acquire':
      if (command.lease <= 0n || isKeyLease(command.lease)) return { code: 'INVALID', message: `a lock cannot have lease ${command.lease}` }
      return (
        keyRefusal(command.key) ?? keyWriteRefusal({ ...command, type: 'put', key: queueKey(command.key, command.lease) }, clusterVersion)
      )
    case 'bumpRevision':
    case 'leaseRevoke':
    case 'leaseKeepAlive':
      return null
    default:
      return keyWriteRefusal(command, clusterVersion)
  }
}

function keyWriteRefusal(command: KeyWriteCommand, clusterVersion: number): Refusal | null {
  const refusal = keyRefusal(command.key) ?? (command.type === 'put' ? ttlRefusal(command.ttlMs) : null)
  if (refusal !== null) return refusal
  const expectedBytes = command.type === 'compareAndPut' ? (command.expected.value?.length ?? 0) : 0
  const total = command.key.length + expectedBytes + (command.type === 'delete' ? 0 : command.value.length)
  return sizeRefusal('request', total, clusterVersion)
}

/** The size of the command's keys and values. Its encoding is a few dozen bytes longer. */
export function payloadBytes(command: Command): number {
  if (command.type === 'txn') return txnBytes(command.txn)
  if (command.type === 'putSeries') return command.puts.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
  return 'key' in command ? command.key.length + ('value' in command ? command.value.length : 0) : 0
}

/**
 * Decodes a log entry. Returns null for malformed bytes, which every member then refuses in the same way.
 *
 * @throws NEWER_VERSION (fatal) for a command that needs a cluster version above `maxVersion`.
 */
export function decodeOrStop(entry: AppliedCommand, maxVersion: number = MAX_CLUSTER_VERSION): Command | null {
  let command: Command
  try {
    command = decodeCommand(entry.command)
  } catch (error) {
    if (error instanceof BalsaError && error.code === 'MALFORMED') return null
    throw newerVersion(`the command at index ${entry.index}`, messageOf(error))
  }
  const version = Math.max(requiredVersion(command), command.type === 'epoch' ? command.clusterVersion : 0)
  if (version > maxVersion) requireSupported(`the command at index ${entry.index}`, version, maxVersion)
  return command
}
