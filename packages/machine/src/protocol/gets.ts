/**
 * The `gets` query (queries.ts). A store sends it only to the member in its own process, so it needs no cluster version.
 *
 *     query    varint count, each: bytes key | varint read | time
 *     answer   varint read | varint nowMs | varint count,
 *              each: u8 0 unchanged, 1 skipped, 2 absent, or 3 | record (txn-codec.ts) | bytes value | time
 *     time     varint: 0 for never, else liveUntilMs + 1
 */
import type { ByteReader, ByteWriter } from '@balsa/util/internal'
import { keyToString } from '../backend/byte-string.js'
import type { BatchedGet, GetsAnswer, GetsOutcome, GetsQuery } from '../model/kv-queries.js'
import { MAX_BATCHED_GETS } from '../model/limits.js'
import { keyRefusal } from '../model/txn.js'
import { readRecord, withValue, writeRecord } from '../model/txn-codec.js'

const Tag = { unchanged: 0, skipped: 1, absent: 2, present: 3 } as const

const writeTime = (writer: ByteWriter, timeMs: number): void => writer.varint(timeMs === Infinity ? 0 : timeMs + 1)
const readTime = (reader: ByteReader): number => (reader.varint('liveUntilMs') || Infinity) - 1

export function writeGets(writer: ByteWriter, { gets }: GetsQuery): void {
  writer.varint(gets.length)
  for (const { key, read, liveUntilMs } of gets) {
    writer.varint(key.length)
    for (let at = 0; at < key.length; at++) writer.u8(key.charCodeAt(at))
    writer.varint(read)
    writeTime(writer, liveUntilMs)
  }
}

export function readGets(reader: ByteReader): GetsQuery {
  const count = reader.count('gets')
  if (count > MAX_BATCHED_GETS) reader.fail('gets', `${count} are more than ${MAX_BATCHED_GETS}`)
  const gets: BatchedGet[] = []
  while (gets.length < count) {
    const key = reader.bytes('key')
    const refusal = keyRefusal(key)
    if (refusal !== null) reader.fail('key', refusal.message)
    gets.push({ key: keyToString(key), read: reader.varint('read'), liveUntilMs: readTime(reader) })
  }
  return { type: 'gets', gets }
}

export function writeGetsAnswer(writer: ByteWriter, { read, nowMs, outcomes }: GetsAnswer): void {
  writer.varint(read)
  writer.varint(nowMs)
  writer.varint(outcomes.length)
  for (const outcome of outcomes) {
    if (typeof outcome === 'string') writer.u8(Tag[outcome])
    else if (outcome.record === null) writer.u8(Tag.absent)
    else {
      writer.u8(Tag.present)
      writeRecord(writer, outcome.record)
      writer.bytes(outcome.record.value)
      writeTime(writer, outcome.liveUntilMs)
    }
  }
}

export function readGetsAnswer(reader: ByteReader, revision: number): GetsAnswer {
  const [read, nowMs] = [reader.varint('read'), reader.varint('nowMs')]
  const outcomes: GetsOutcome[] = []
  for (let left = reader.count('outcomes'); left > 0; left--) outcomes.push(readOutcome(reader))
  return { type: 'gets', revision, read, nowMs, outcomes }
}

function readOutcome(reader: ByteReader): GetsOutcome {
  switch (reader.u8('outcome')) {
    case Tag.unchanged:
      return 'unchanged'
    case Tag.skipped:
      return 'skipped'
    case Tag.absent:
      return { record: null, liveUntilMs: Infinity }
    case Tag.present:
      return { record: withValue(readRecord(reader), reader.bytes('value')), liveUntilMs: readTime(reader) }
    default:
      return reader.fail('outcome', 'unknown')
  }
}
