/**
 * The peer call with which a member fetches the state of another, one chunk per call.
 *
 *   request   attempt | number | term | minIndex | committedTerm
 *   response  snapshotId | senderTerm | index | term | timeMs | bytes configuration | boolean isLast | bytes data
 *
 * Numbers are varints. OVERLOADED means that the chunk is still being read; any other error ends the attempt.
 */
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import { decodeConfiguration, encodeConfiguration } from '../../base/configuration-codec.js'
import type { SnapshotDescription } from '../../log/storage.js'
import type { Random } from '../../ports/clock.js'
import { asIndex, asTerm, type LogIndex, type Term } from '../../base/types.js'

export const STATE_METHOD = 'balsa.state'
export const STATE_CHUNK_BYTES = 512 * 1024

/** The conditions that a fetched state must meet to fit the caller's log. */
export interface StateNeed {
  /** The caller's current term. */
  readonly term: Term
  /** The lowest applied index that the state may have for the caller's log to be replayed on top of it. */
  readonly minIndex: LogIndex
  /** The term of the entry at `minIndex` if the caller knows that it is committed, otherwise 0. */
  readonly committedTerm: Term
}

export interface StateRequest extends StateNeed {
  /** A random number, the same for all chunks of one transfer. */
  readonly attempt: number
  /** The chunk number, starting at 0. Only the latest chunk may be requested again. */
  readonly number: number
}

export interface StateChunk {
  /** A random number that keeps chunks of different snapshots apart, even if the sender restarts. */
  readonly snapshotId: number
  readonly senderTerm: Term
  readonly description: SnapshotDescription
  readonly isLast: boolean
  readonly data: Uint8Array
}

export function encodeStateRequest({ attempt, number, term, minIndex, committedTerm }: StateRequest): Uint8Array {
  const writer = new ByteWriter()
  for (const value of [attempt, number, term, minIndex, committedTerm]) writer.varint(value)
  return writer.take()
}

/** Throws MALFORMED (refused). */
export function decodeStateRequest(bytes: Uint8Array): StateRequest {
  const reader = new ByteReader(bytes, 'state request')
  return {
    attempt: reader.varint('attempt'),
    number: reader.varint('number'),
    term: asTerm(reader.varint('term')),
    minIndex: asIndex(reader.varint('minIndex')),
    committedTerm: asTerm(reader.varint('committedTerm')),
  }
}

export function encodeStateChunk({ snapshotId, senderTerm, description, isLast, data }: StateChunk): Uint8Array {
  const writer = new ByteWriter()
  for (const value of [snapshotId, senderTerm, description.index, description.term, description.timeMs]) writer.varint(value)
  writer.bytes(encodeConfiguration(description.configuration))
  writer.boolean(isLast)
  writer.bytes(data)
  return writer.take()
}

/** Throws MALFORMED (refused). */
export function decodeStateChunk(bytes: Uint8Array): StateChunk {
  const reader = new ByteReader(bytes, 'state chunk')
  return {
    snapshotId: reader.varint('snapshotId'),
    senderTerm: asTerm(reader.varint('senderTerm')),
    description: {
      index: asIndex(reader.varint('index')),
      term: asTerm(reader.varint('term')),
      timeMs: reader.varint('timeMs'),
      configuration: decodeConfiguration(reader.bytes('configuration')),
    },
    isLast: reader.boolean('isLast'),
    data: reader.bytes('data'),
  }
}

export const drawNonce = (random: Random): number => Math.floor(random.next() * 2 ** 48)
