import { BalsaError, invariant } from '@balsa/util/internal'
import type { Entry, LogIndex } from '../../base/types.js'
import type { AppliedCommand, AppliedVersion, DurableState, StateMachine } from '../../ports/state-machine.js'
import { decodeSessionCommand, EXACTLY_ONCE_TAG, hasTag, type SessionCommand, snapshotHeader, splitSnapshot } from './session-format.js'
import { type ResultCodec, type SessionOutcome, SessionTable } from './session-table.js'

type Outcomes<Result> = SessionOutcome<Result>[]

interface Inner<Result, Query, Answer> extends StateMachine<Result, Query, Answer> {
  restore(chunks: AsyncIterable<Uint8Array>, index?: LogIndex): Promise<void>
}

/** Consecutive commands that are all new, and their session headers. A command that was proposed without a session has none. */
interface NewCommands {
  readonly commands: AppliedCommand[]
  readonly envelopes: (SessionCommand | null)[]
}

/**
 * Wraps a state machine so that it sees each command of a `SessionProposer` once, however often the command is in the log.
 *
 * Apart from the results, the session table depends only on the log. A machine on disk therefore need not store it: every snapshot has the
 * table, and a start brings it up to the machine's index with `replay`.
 */
export class SessionMachine<Result, Query, Answer> implements StateMachine<SessionOutcome<Result>, Query, Answer> {
  readonly durable: DurableState | null
  readonly #inner: Inner<Result, Query, Answer>
  readonly #tag: Uint8Array
  readonly #codec: ResultCodec<Result> | null
  #table = new SessionTable<Result>()

  constructor(inner: Inner<Result, Query, Answer>, tag: Uint8Array, codec: ResultCodec<Result> | null) {
    this.durable = inner.durable ?? null
    this.#inner = inner
    this.#tag = tag
    this.#codec = codec
  }

  apply(batch: readonly AppliedCommand[], isTimeUp = () => false): Outcomes<Result> | Promise<Outcomes<Result>> {
    return this.#applyRest(batch, [], isTimeUp)
  }

  /** The table changes only for commands that the machine has applied, because it may return early and a snapshot may follow. */
  #applyRest(
    batch: readonly AppliedCommand[],
    done: Outcomes<Result>,
    isTimeUp: () => boolean,
  ): Outcomes<Result> | Promise<Outcomes<Result>> {
    while (done.length < batch.length && !(done.length > 0 && isTimeUp())) {
      const fresh = this.#newCommands(batch, done.length)
      if (fresh.commands.length === 0) {
        const { command, index } = batch[done.length] as AppliedCommand
        done.push(this.#table.check(decodeSessionCommand(this.#tag, command) as SessionCommand, index) as SessionOutcome<Result>)
        continue
      }
      // The machine may change its list.
      const results = this.#inner.apply(fresh.commands.slice(), isTimeUp)
      if (!Array.isArray(results)) {
        return Promise.resolve(results).then((all) => (this.#record(fresh, all, done) ? this.#applyRest(batch, done, isTimeUp) : done))
      }
      if (!this.#record(fresh, results, done)) break
    }
    return done
  }

  /** Collects commands from position `from` on, for as long as they are new whatever the earlier ones do to the table. */
  #newCommands(batch: readonly AppliedCommand[], from: number): NewCommands {
    const fresh: NewCommands = { commands: [], envelopes: [] }
    const lastSequences = new Map<number, number>()
    for (let at = from; at < batch.length; at++) {
      const { index, term, timeMs, command } = batch[at] as AppliedCommand
      const envelope = decodeSessionCommand(this.#tag, command)
      const last = envelope === null ? undefined : lastSequences.get(envelope.session)
      // A sequence number that does not rise may repeat an earlier command of this batch, or lie below that command's floor.
      if (envelope !== null && (envelope.sequence <= (last ?? -1) || !this.#table.isNew(envelope))) break
      fresh.commands.push({ index, term, timeMs, command: envelope?.command ?? command })
      fresh.envelopes.push(envelope)
      if (envelope === null) continue
      if (last === undefined && this.#table.mayEvict(envelope.session, lastSequences.size)) break
      lastSequences.set(envelope.session, envelope.sequence)
    }
    return fresh
  }

  /** Returns whether the machine has applied all the commands. */
  #record({ commands, envelopes }: NewCommands, results: readonly Result[], done: Outcomes<Result>): boolean {
    if (!(results?.length <= commands.length)) throw new TypeError('apply must return an array with one result for each command')
    for (let at = 0; at < results.length; at++) {
      const { index, term } = commands[at] as AppliedCommand
      const envelope = envelopes[at] ?? null
      const applied = { index, term, result: results[at] as Result }
      if (envelope !== null) {
        invariant(this.#table.check(envelope, index) === null, 'the state machine gets only new commands')
        this.#table.record(envelope, applied)
      }
      done.push(applied)
    }
    return results.length === commands.length
  }

  /** Enters a command that the machine has applied before this start. Its result is lost. The table may already have it as its last. */
  replay({ index, term, payload }: Entry): void {
    const envelope = decodeSessionCommand(this.#tag, payload)
    if (envelope !== null && this.#table.check(envelope, index) === null) this.#table.record(envelope, { index, term })
  }

  /** The table as a snapshot holds it. */
  header(): Uint8Array {
    return snapshotHeader(this.#tag, this.#table.encode(this.#codec))
  }

  /** The part of the table that belongs to one session, for a member that lacks results. */
  encodeSession(session: number): Uint8Array {
    return this.#table.encode(this.#codec, session)
  }

  decodeSession(bytes: Uint8Array): SessionTable<Result> {
    return SessionTable.decode(bytes, this.#codec)
  }

  /** Replaces the table by the one at the start of a snapshot, and returns the rest of that snapshot. */
  async readHeader(chunks: AsyncIterator<Uint8Array>): Promise<AsyncIterable<Uint8Array>> {
    const { table, rest } = await splitSnapshot(this.#tag, chunks)
    this.#table = table === null ? new SessionTable() : SessionTable.decode(table, this.#codec)
    return rest
  }

  applyVersion(change: AppliedVersion): void | Promise<void> {
    return this.#inner.applyVersion?.(change)
  }

  query(query: Query): Answer {
    return this.#inner.query(query)
  }

  snapshot(): AsyncIterable<Uint8Array> {
    const header = this.header()
    const chunks = this.#inner.snapshot()[Symbol.asyncIterator]()
    // Call `next` now, because an async generator captures its state at the first call. A failure is reported below.
    const first = chunks.next()
    first.catch(() => undefined)
    return (async function* () {
      try {
        yield header
        for (let next = await first; next.done !== true; next = await chunks.next()) yield next.value
      } finally {
        await chunks.return?.()
      }
    })()
  }

  async restore(chunks: AsyncIterable<Uint8Array>, index?: LogIndex): Promise<void> {
    const iterator = chunks[Symbol.asyncIterator]()
    try {
      await this.#inner.restore(await this.readHeader(iterator), index)
    } finally {
      await iterator.return?.()
    }
  }

  wantsSnapshot(): boolean {
    return this.#inner.wantsSnapshot?.() ?? false
  }

  freesSpace(command: Uint8Array): boolean {
    return this.#inner.freesSpace?.(decodeSessionCommand(this.#tag, command)?.command ?? command) ?? false
  }

  isWatched(): boolean {
    return this.#inner.isWatched?.() ?? false
  }
}

/** Throws CONFIG if `bytes` were written with `exactlyOnce` but this member runs without it. Its state machine would misread them. */
export function requireSessionSupport(machine: StateMachine, bytes: Uint8Array): void {
  if (!hasTag(bytes, EXACTLY_ONCE_TAG) || machine instanceof SessionMachine) return
  throw new BalsaError('CONFIG', 'this cluster uses exactlyOnce, but this member was opened without it', {
    hint: 'Set exactlyOnce on every member. It cannot be turned off again.',
  })
}
