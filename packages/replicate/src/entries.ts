/**
 * The log entries of `replicate`. Each is an array in the format of values.ts.
 *
 *   ['announce', Announcement]       a member's command names, and the initial state of a new cluster
 *   ['call', name, args, requestId?] with a session header; below cluster version 3 every member runs it
 *
 * From cluster version 3:
 *
 *   ['batch', base, ...Part]         what some commands or migrations did (executor.ts)
 *   ['reserve', ms]                  asks other members not to run commands for a while (executor.ts)
 *   ['check']                        every member hashes its state (auditor.ts)
 *   ['freeze']                       the same, and nothing changes the state until the next `adopt`
 *   ['adopt', base, ...Part]         the state that every member continues with, as a `SharedState`
 *
 * `base` is the state version that the entry was computed on. At any other version the entry has no effect. A payload is a series of parts,
 * and takes effect with the last one. The payload of a batch is a series of records:
 *
 *   record  u8 kind | subject | bytes result | bytes paths | bytes operations (state/changes.ts) | bytes timers? | bytes request?
 *   kind    0 a command returned, 1 it threw, 2 it did not run because the session table knows it, 3 a migration,
 *           4 the result is the state's next `Schema`, which raises the cluster version (migrator.ts), 5 a timer has run.
 *           From cluster version 9: plus 64 if it has `timers`, a list of `TimerChange`, and plus 128 if it has a `NewRequest`
 *   subject varints session, sequence, floor and sinceIndex; or the string name of the migration; or nothing
 */
import { decodeValue, encodeValue } from '@balsa/node/internal'
import type { SessionCommand } from '@balsa/raft/internal'
import { ByteReader, type ByteWriter } from '@balsa/util/internal'
import type { NewRequest } from './request-table.js'
import type { CommandResult } from './results.js'
import type { Changes } from './state/changes.js'
import type { TimerChange } from './timers/timer-table.js'

export interface KnownMember {
  readonly name: string
  readonly commands: readonly string[]
  /** The highest cluster version that the member supports. Absent in the log of release 0.2.0. */
  readonly version?: number | undefined
}

export interface Announcement extends KnownMember {
  readonly id: number
  /** The IDs of removed members. Applying this entry discards what those members announced earlier. */
  readonly removed: readonly number[]
  /** The encoded initial state. */
  readonly initial: Uint8Array
  /** The names of the migrations that `initial` already reflects, so that a new cluster skips them. */
  readonly migrations?: readonly string[]
}

/** One part of a payload. `id` is random for a batch, and is the payload's hash for `adopt`. */
export type Part = readonly [id: number | string, position: number, count: number, bytes: Uint8Array]
export type CallEntry = readonly ['call', name: string, args: readonly unknown[], requestId?: string]

export type LogEntry =
  | CallEntry
  | readonly ['announce', Announcement]
  | readonly ['batch' | 'adopt', number, ...Part]
  | readonly ['reserve', number]
  | readonly ['check' | 'freeze']

export interface SharedState {
  /** Null until the first announcement. */
  state: object | null
  migrated: readonly string[]
}

/** The replicated record of which migrations the state requires, and which fields of `initial` it has already been given. */
export interface Schema {
  /** The migrations that a program must have to run commands. */
  readonly required: readonly string[]
  /** The IDs of all fields that any version of `initial` has had (fields.ts). Null until they are first recorded. */
  readonly fields: readonly string[] | null

  // Release 0.4.0 stores the rest, but omits it from the schemas that it writes.

  /** The fields of the `initial` that was deployed last: the type of each, by ID. */
  readonly initial?: ReadonlyMap<string, string>
  /** The version that this program stated. */
  readonly version?: number | string | undefined
  /** The IDs of the fields that were not added, because the facts did not show that they are new. */
  readonly withheld?: readonly string[]
  /** The migrations from before cluster version 4. Programs could drop those, so they never become required. */
  readonly optional?: readonly string[]
  /** Default 4. */
  readonly clusterVersion?: number

  // From cluster version 6.

  /** The type of each field in the last `initial` that had it. It stays the earlier type while the stored value has that one. */
  readonly types?: ReadonlyMap<string, string>
  /** The compatible migration that removed a field, by the field's ID. */
  readonly removedBy?: ReadonlyMap<string, string>
}

export type BatchRecord =
  | { readonly schema: Schema; readonly changes: Changes }
  | { readonly call: SessionCommand; readonly result: CommandResult | null; readonly changes: Changes; readonly request?: NewRequest }
  | { readonly migration: string; readonly changes: Changes }
  | { readonly changes: Changes }

const KIND = { returned: 0, threw: 1, known: 2, migration: 3, schema: 4, timer: 5 }
const HAS_TIMERS = 64
const HAS_REQUEST = 128
const NO_BYTES = new Uint8Array(0)

export function writeRecord(writer: ByteWriter, record: BatchRecord): void {
  const { paths, operations, timers } = record.changes
  const request = 'call' in record ? record.request : undefined
  const flags = (timers === undefined ? 0 : HAS_TIMERS) | (request === undefined ? 0 : HAS_REQUEST)
  writeSubject(writer, record, flags)
  writer.bytes(paths)
  writer.bytes(operations)
  if (timers !== undefined) writer.bytes(encodeValue(timers))
  if (request !== undefined) writer.bytes(encodeValue(request))
}

/** Writes the kind, the subject and the result. */
function writeSubject(writer: ByteWriter, record: BatchRecord, flags: number): void {
  if ('call' in record) {
    const { call, result } = record
    writer.u8(flags | (result === null ? KIND.known : result.ok ? KIND.returned : KIND.threw))
    for (const field of [call.session, call.sequence, call.floor, call.sinceIndex]) writer.varint(field)
    writer.bytes(result?.value ?? NO_BYTES)
  } else if ('schema' in record) {
    writer.u8(flags | KIND.schema)
    writer.bytes(encodeValue(record.schema))
  } else if ('migration' in record) {
    writer.u8(flags | KIND.migration)
    writer.string(record.migration)
    writer.bytes(NO_BYTES)
  } else {
    writer.u8(flags | KIND.timer)
    writer.bytes(NO_BYTES)
  }
}

export function* readRecords(payload: Uint8Array): Generator<BatchRecord> {
  const reader = new ByteReader(payload, 'batch')
  while (reader.remaining > 0) yield readRecord(reader)
}

function readRecord(reader: ByteReader): BatchRecord {
  const first = reader.u8('kind')
  const kind = first & ~(HAS_TIMERS | HAS_REQUEST)
  if (kind > KIND.timer) reader.fail('kind', 'unknown')
  const subject = kind >= KIND.schema ? null : kind === KIND.migration ? reader.string('migration') : readCall(reader)
  // Copy the bytes, because the session table keeps the result longer than the payload lives.
  const value = new Uint8Array(reader.bytes('result'))
  const ofState = { paths: reader.bytes('paths'), operations: reader.bytes('operations') }
  const changes = first & HAS_TIMERS ? { ...ofState, timers: decodeValue(reader.bytes('timers')) as TimerChange[] } : ofState
  if (subject === null) return kind === KIND.timer ? { changes } : { schema: decodeValue(value) as Schema, changes }
  if (typeof subject === 'string') return { migration: subject, changes }
  const record = { call: subject, result: kind === KIND.known ? null : { ok: kind === KIND.returned, value }, changes }
  return first & HAS_REQUEST ? { ...record, request: decodeValue(reader.bytes('request')) as NewRequest } : record
}

const readCall = (reader: ByteReader): SessionCommand => ({
  session: reader.varint('session'),
  sequence: reader.varint('sequence'),
  floor: reader.varint('floor'),
  sinceIndex: reader.varint('sinceIndex'),
  command: NO_BYTES,
})
