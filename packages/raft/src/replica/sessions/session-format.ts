/**
 * Exactly-once proposals in the log and in snapshots. Numbers are varints.
 *
 *   command   tag | session | sequence | floor | sinceIndex | the state machine's command
 *   snapshot  tag | u32 length of the session table | session table | the state machine's snapshot
 *
 * The tag distinguishes both from what was written before sessions were enabled.
 */
import { ByteReader, ByteWriter } from '@balsa/util/internal'

/** Builds a tag from a name. The tag starts with 0xff, a byte that no UTF-8 text contains. */
export const sessionTag = (name: string): Uint8Array => Uint8Array.from([0xff, ...new TextEncoder().encode(name)])

export const EXACTLY_ONCE_TAG = sessionTag('BALSA1X1')

export function hasTag(bytes: Uint8Array, tag: Uint8Array): boolean {
  for (let at = 0; at < tag.length; at++) if (bytes[at] !== tag[at]) return false
  return true
}

export interface SessionCommand {
  /** A random number, drawn once by each proposing process. */
  readonly session: number
  readonly sequence: number
  /** The proposer no longer waits for results with a lower sequence number. */
  readonly floor: number
  /** A log index from before the command was first proposed. Every copy of the command in the log has a higher index. */
  readonly sinceIndex: number
  readonly command: Uint8Array
}

const writer = new ByteWriter()

export function encodeSessionCommand(tag: Uint8Array, { session, sequence, floor, sinceIndex, command }: SessionCommand): Uint8Array {
  writer.reset()
  writer.raw(tag)
  writer.varint(session)
  writer.varint(sequence)
  writer.varint(floor)
  writer.varint(sinceIndex)
  writer.raw(command)
  return writer.detach()
}

export function decodeSessionCommand(tag: Uint8Array, bytes: Uint8Array): SessionCommand | null {
  if (!hasTag(bytes, tag)) return null
  const reader = new ByteReader(bytes, 'session command')
  // This runs for every command, and a view without the tag would cost more.
  while (reader.offset < tag.length) reader.u8('tag')
  return {
    session: reader.varint('session'),
    sequence: reader.varint('sequence'),
    floor: reader.varint('floor'),
    sinceIndex: reader.varint('sinceIndex'),
    command: reader.raw('command', reader.remaining),
  }
}

export function snapshotHeader(tag: Uint8Array, table: Uint8Array): Uint8Array {
  writer.reset()
  writer.raw(tag)
  writer.u32(table.length)
  writer.raw(table)
  return writer.detach()
}

/** Reads the start of a stream of chunks, wherever their boundaries are. */
export class Lookahead {
  readonly #chunks: AsyncIterator<Uint8Array>
  readonly #head = new ByteWriter()

  constructor(chunks: AsyncIterator<Uint8Array>) {
    this.#chunks = chunks
  }

  /** Returns at least the first `length` bytes, unless the stream is shorter. */
  async read(length: number): Promise<Uint8Array> {
    while (this.#head.length < length) {
      const next = await this.#chunks.next()
      if (next.done === true) break
      this.#head.raw(next.value)
    }
    return this.#head.view()
  }

  /** The stream from `offset` on, which must lie in what was read. */
  async *from(offset: number): AsyncGenerator<Uint8Array> {
    if (this.#head.length > offset) yield this.#head.view(offset)
    yield* { [Symbol.asyncIterator]: () => this.#chunks }
  }
}

/** Splits a snapshot into the session table and the state machine's part. The table is null if the snapshot lacks the tag. */
export async function splitSnapshot(
  tag: Uint8Array,
  chunks: AsyncIterator<Uint8Array>,
): Promise<{ table: Uint8Array | null; rest: AsyncIterable<Uint8Array> }> {
  const ahead = new Lookahead(chunks)
  const start = tag.length + 4
  const head = await ahead.read(start)
  if (!hasTag(head, tag)) return { table: null, rest: ahead.from(0) }
  const end = start + new ByteReader(head.subarray(tag.length), 'session snapshot').u32('length')
  return { table: (await ahead.read(end)).subarray(start, end), rest: ahead.from(end) }
}
