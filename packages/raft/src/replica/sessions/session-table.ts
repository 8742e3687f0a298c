/**
 * Which commands were applied, and with what result (Raft thesis, section 6.3). Part of the replicated state.
 *
 * A session begins with its first command, and the least recently used session is evicted. Eviction never lets a duplicate through. A
 * command that was first proposed before an evicted session's last entry may have belonged to that session, so it is not applied.
 *
 *   table    evictedIndex | count | session*
 *   session  id | floor | lastIndex | horizon | count | (sequence | index | term | boolean hasResult | bytes result, if it has one)*
 */
import { ByteReader, ByteWriter, invariant, NumberMap } from '@balsa/util/internal'
import { asIndex, asTerm, type LogIndex, type Term } from '../../base/types.js'
import type { SessionCommand } from './session-format.js'

/** The most sessions in the table. Each running member has one session, and loses nothing if it is evicted while idle. */
export const MAX_SESSIONS = 64

/** Carries results through snapshots. A result for which `encode` throws is left out. */
export interface ResultCodec<Result> {
  /** Serializes a command's result. */
  encode(result: Result): Uint8Array
  /** Restores a result from what `encode` returned. */
  decode(bytes: Uint8Array): Result
}

/** The log position and result of an applied command. `result` is missing if a restart or a snapshot has not kept it. */
export type Applied<Result> =
  { readonly index: LogIndex; readonly term: Term } | { readonly index: LogIndex; readonly term: Term; readonly result: Result }

/** The outcome of a session's command. `forgotten` means that it was skipped, and the table cannot tell if an earlier copy was applied. */
export type SessionOutcome<Result> = Applied<Result> | 'forgotten'

interface Session<Result> {
  floor: number
  lastIndex: number
  /** The table's `evictedIndex` when this session began. */
  readonly horizon: number
  readonly applied: NumberMap<Applied<Result>>
}

export class SessionTable<Result> {
  readonly #sessions = new Map<number, Session<Result>>()
  /** The highest log index that any evicted session had used. */
  #evictedIndex = 0

  /** Returns the outcome of a duplicate, or null for a new command. The caller then applies the new command and calls `record`. */
  check({ session: id, sequence, floor, sinceIndex }: SessionCommand, index: LogIndex): SessionOutcome<Result> | null {
    const session = this.#sessions.get(id) ?? this.#begin(id)
    session.lastIndex = index
    for (; session.floor < floor && session.applied.size > 0; session.floor++) session.applied.delete(session.floor)
    session.floor = Math.max(session.floor, floor)
    return session.applied.get(sequence) ?? (sequence < session.floor || sinceIndex < session.horizon ? 'forgotten' : null)
  }

  /** Whether `check` would return null now. Changes nothing. */
  isNew({ session: id, sequence, floor, sinceIndex }: SessionCommand): boolean {
    const session = this.#sessions.get(id)
    if (sequence < Math.max(floor, session?.floor ?? 0) || sinceIndex < (session?.horizon ?? this.#evictedIndex)) return false
    return session?.applied.get(sequence) === undefined
  }

  /** Whether this command is next in its session: the previous command was applied, or is no longer awaited. Changes nothing. */
  isNext({ session: id, sequence, floor }: SessionCommand): boolean {
    const session = this.#sessions.get(id)
    return sequence <= Math.max(floor, session?.floor ?? 0) || session?.applied.get(sequence - 1) !== undefined
  }

  /** Whether a command of this session may evict another session, after up to `begun` further sessions have begun. */
  mayEvict(id: number, begun: number): boolean {
    return this.#sessions.size + begun >= MAX_SESSIONS && !this.#sessions.has(id)
  }

  find(session: number, sequence: number): Applied<Result> | undefined {
    return this.#sessions.get(session)?.applied.get(sequence)
  }

  record({ session, sequence }: SessionCommand, applied: Applied<Result>): void {
    const commands = this.#sessions.get(session)?.applied
    invariant(commands?.get(sequence) === undefined, "a session's command is applied once")
    commands?.set(sequence, applied)
  }

  /** With `only`, leaves out all other sessions. */
  encode(codec: ResultCodec<Result> | null, only?: number): Uint8Array {
    const sessions = [...this.#sessions].filter(([id]) => id === (only ?? id))
    const writer = new ByteWriter()
    writer.varint(this.#evictedIndex)
    writer.varint(sessions.length)
    for (const [id, { floor, lastIndex, horizon, applied }] of sessions) {
      for (const field of [id, floor, lastIndex, horizon, applied.size]) writer.varint(field)
      for (const sequence of applied.keys()) {
        const command = applied.get(sequence) as Applied<Result>
        for (const field of [sequence, command.index, command.term]) writer.varint(field)
        const result = codec !== null && 'result' in command ? tryEncode(codec, command.result) : null
        writer.boolean(result !== null)
        if (result !== null) writer.bytes(result)
      }
    }
    return writer.detach()
  }

  static decode<Result>(bytes: Uint8Array, codec: ResultCodec<Result> | null): SessionTable<Result> {
    const reader = new ByteReader(bytes, 'session table')
    const table = new SessionTable<Result>()
    table.#evictedIndex = reader.varint('evictedIndex')
    for (let sessions = reader.count('sessions'); sessions > 0; sessions--) {
      const id = reader.varint('id')
      const applied = new NumberMap<Applied<Result>>()
      table.#sessions.set(id, {
        floor: reader.varint('floor'),
        lastIndex: reader.varint('lastIndex'),
        horizon: reader.varint('horizon'),
        applied,
      })
      for (let commands = reader.count('commands'); commands > 0; commands--) {
        const sequence = reader.varint('sequence')
        const place = { index: asIndex(reader.varint('index')), term: asTerm(reader.varint('term')) }
        const result = reader.boolean('hasResult') ? reader.bytes('result') : null
        applied.set(sequence, result === null || codec === null ? place : { ...place, result: codec.decode(result) })
      }
    }
    reader.end()
    return table
  }

  #begin(id: number): Session<Result> {
    const session: Session<Result> = { floor: 0, lastIndex: 0, horizon: this.#evictedIndex, applied: new NumberMap() }
    if (this.#sessions.size >= MAX_SESSIONS) {
      const [oldest, { lastIndex }] = [...this.#sessions].reduce((a, b) => (a[1].lastIndex < b[1].lastIndex ? a : b))
      this.#sessions.delete(oldest)
      this.#evictedIndex = lastIndex
    }
    this.#sessions.set(id, session)
    return session
  }
}

function tryEncode<Result>(codec: ResultCodec<Result>, result: Result): Uint8Array | null {
  try {
    return codec.encode(result)
  } catch {
    // The command still counts as applied; a retry is told that its result is missing.
    return null
  }
}
