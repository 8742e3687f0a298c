import { BalsaError, messageOf } from '../../base/errors.js'
import { NumberMap } from '../../base/number-map.js'
import type { Clock, Random } from '../../ports/clock.js'
import { encodeSessionCommand } from './session-format.js'
import type { Applied, SessionOutcome } from './session-table.js'
import { newStreamId } from '../../wire/replica-messages.js'
import { AttemptOrder } from '../calls/attempt-order.js'
import type { ProposeOptions } from '../calls/calls.js'
import { overloaded, type Proposed } from '../calls/proposals.js'
import { isLeaderChange, retryCall } from '../calls/retry.js'

interface Parts<Result> {
  readonly clock: Clock
  readonly random: Random
  /** The tag of the `SessionMachine` behind `propose`. */
  readonly tag: Uint8Array
  readonly maxPending: number
  /** Whether attempts start in call order. Needed if `propose` refuses a command that arrives before its predecessor. */
  readonly isOrdered?: boolean
  readonly propose: (command: Uint8Array, options: ProposeOptions) => Attempt<Result>
}

type Attempt<Result> = Promise<Proposed<SessionOutcome<Result>>>

interface Call {
  readonly sequence: number
  readonly command: Uint8Array
  readonly options: ProposeOptions
  readonly startMs: number
  sinceIndex: number
  mayBeApplied: boolean
}

/** Numbers commands and retries each until its outcome is known. The `SessionMachine` discards the duplicates. */
export class SessionProposer<Result> {
  readonly #parts: Parts<Result>
  readonly #session: number
  readonly #pending = new NumberMap<true>()
  readonly #order: AttemptOrder | null
  #nextSequence = 1
  #floor = 1
  /** A log index that is known to be committed. */
  #committedIndex = 0

  constructor(parts: Parts<Result>) {
    this.#parts = parts
    this.#order = parts.isOrdered === true ? new AttemptOrder(parts.clock) : null
    this.#session = newStreamId(parts.random)
  }

  async propose(command: Uint8Array, options: ProposeOptions): Promise<Proposed<Result>> {
    if (this.#pending.size >= this.#parts.maxPending) throw overloaded(`${this.#pending.size} commands are pending`)
    const sequence = this.#nextSequence++
    const call = { sequence, command, options, startMs: this.#parts.clock.now(), sinceIndex: 0, mayBeApplied: false }
    this.#pending.set(sequence, true)
    let outcome: Applied<Result>
    if (this.#order === null) {
      // Nearly every first attempt succeeds, so it runs without the promises and closures that retries need.
      let first: Attempt<Result> | null = null
      try {
        first = this.#send(call, options)
        outcome = this.#outcomeOf(await first)
        this.#finish(sequence)
      } catch {
        outcome = await this.#untilApplied(call, first)
      }
    } else outcome = await this.#untilApplied(call, null)
    if ('result' in outcome) return outcome
    throw new BalsaError(
      'OUTCOME_UNKNOWN',
      `the command was applied at index ${outcome.index}, but its result was not kept in a snapshot`,
      {
        hint: 'Do not repeat the command. Pass exactlyOnce: { encode, decode } to keep such results.',
      },
    )
  }

  #send(call: Call, options: ProposeOptions): Attempt<Result> {
    if (!call.mayBeApplied) call.sinceIndex = this.#committedIndex
    const { sequence, sinceIndex, command } = call
    const envelope = { session: this.#session, sequence, floor: this.#floor, sinceIndex, command }
    return this.#parts.propose(encodeSessionCommand(this.#parts.tag, envelope), options)
  }

  #outcomeOf({ index, result }: Proposed<SessionOutcome<Result>>): Applied<Result> {
    this.#committedIndex = Math.max(this.#committedIndex, index)
    if (result === 'forgotten') throw new BalsaError('SESSION_EXPIRED', 'the session may have been evicted')
    return result
  }

  /** `first` is the first attempt, if that has been made. */
  async #untilApplied(call: Call, first: Attempt<Result> | null): Promise<Applied<Result>> {
    const { options, sequence, startMs } = call
    let made = first
    const attempt = async (limited: ProposeOptions) => {
      const sent = made ?? this.#send(call, limited)
      made = null
      return this.#outcomeOf(await sent)
    }
    const shouldRetry = (error: BalsaError): boolean => {
      const mayBeApplied = (call.mayBeApplied ||= error.family === 'unknown')
      if (error.code === 'SESSION_EXPIRED') return !mayBeApplied
      if (error.code === 'NOT_LEADER') return options.forward === true
      return error.family === 'unknown' || isLeaderChange(error) || (mayBeApplied && ['OVERLOADED', 'UNAVAILABLE'].includes(error.code))
    }
    const order = this.#order
    const turn = order?.add()
    const inTurn = order && turn ? (limited: ProposeOptions) => order.run(turn, limited, attempt) : attempt
    try {
      return await retryCall(this.#parts.clock, options, inTurn, shouldRetry, startMs)
    } catch (cause) {
      // Report a refusal only if no earlier attempt may have been applied.
      if (!call.mayBeApplied) throw cause
      throw new BalsaError('OUTCOME_UNKNOWN', `the command takes effect once or not at all: ${messageOf(cause)}`, {
        hint: 'Read the state before proposing it again: a new call is a new command.',
        cause,
      })
    } finally {
      this.#finish(sequence)
      if (turn !== undefined) order?.remove(turn)
    }
  }

  #finish(sequence: number): void {
    this.#pending.delete(sequence)
    while (this.#floor < this.#nextSequence && this.#pending.get(this.#floor) === undefined) this.#floor++
  }
}
