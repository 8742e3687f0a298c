import { BalsaError } from '../../base/errors.js'
import type { AppliedCommand, StateMachine } from '../../ports/state-machine.js'
import { decodeSessionCommand, EXACTLY_ONCE_TAG, hasTag, snapshotHeader, splitSnapshot } from './session-format.js'
import { type ResultCodec, type SessionOutcome, SessionTable } from './session-table.js'

type Outcomes<Result> = SessionOutcome<Result>[]

/** Wraps a state machine so that it sees each command of a `SessionProposer` once, however often the command is in the log. */
export class SessionMachine<Result, Query, Answer> implements StateMachine<SessionOutcome<Result>, Query, Answer> {
  readonly #inner: StateMachine<Result, Query, Answer>
  readonly #tag: Uint8Array
  readonly #codec: ResultCodec<Result> | null
  #table = new SessionTable<Result>()

  constructor(inner: StateMachine<Result, Query, Answer>, tag: Uint8Array, codec: ResultCodec<Result> | null) {
    if ((inner.durable ?? null) !== null) {
      throw new BalsaError('CONFIG', 'exactlyOnce does not support a state machine with durable state', {
        hint: 'Use forwarding, and record request ids in the same transaction as the state.',
      })
    }
    this.#inner = inner
    this.#tag = tag
    this.#codec = codec
  }

  apply(batch: readonly AppliedCommand[], isTimeUp = () => false): Outcomes<Result> | Promise<Outcomes<Result>> {
    return this.#applyRest(batch, [], isTimeUp)
  }

  /** Applies the rest of the batch one command at a time, because a batch may hold a command and its duplicate. */
  #applyRest(
    batch: readonly AppliedCommand[],
    done: Outcomes<Result>,
    isTimeUp: () => boolean,
  ): Outcomes<Result> | Promise<Outcomes<Result>> {
    for (let entry = batch[done.length]; entry !== undefined; entry = batch[done.length]) {
      if (done.length > 0 && isTimeUp()) break
      const outcome = this.#applyOne(entry)
      if (outcome instanceof Promise) {
        return outcome.then((settled) => {
          done.push(settled)
          return this.#applyRest(batch, done, isTimeUp)
        })
      }
      done.push(outcome)
    }
    return done
  }

  #applyOne(entry: AppliedCommand): SessionOutcome<Result> | Promise<SessionOutcome<Result>> {
    const { index, term, timeMs } = entry
    const envelope = decodeSessionCommand(this.#tag, entry.command)
    const known = envelope === null ? null : this.#table.check(envelope, index)
    if (known !== null) return known
    const record = (results: readonly Result[]): SessionOutcome<Result> => {
      if (results?.length !== 1) throw new TypeError('apply must return an array with one result for each command')
      const applied = { index, term, result: results[0] as Result }
      if (envelope !== null) this.#table.record(envelope, applied)
      return applied
    }
    const results = this.#inner.apply([{ index, term, timeMs, command: (envelope ?? entry).command }], () => false)
    return Array.isArray(results) ? record(results) : Promise.resolve(results).then(record)
  }

  query(query: Query): Answer {
    return this.#inner.query(query)
  }

  snapshot(): AsyncIterable<Uint8Array> {
    const header = snapshotHeader(this.#tag, this.#table.encode(this.#codec))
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

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const iterator = chunks[Symbol.asyncIterator]()
    try {
      const { table, rest } = await splitSnapshot(this.#tag, iterator)
      this.#table = table === null ? new SessionTable() : SessionTable.decode(table, this.#codec)
      await this.#inner.restore(rest)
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
