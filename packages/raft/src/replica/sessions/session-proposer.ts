import { BalsaError, messageOf, NumberMap } from '@balsa/util/internal'
import type { Clock, Random } from '../../ports/clock.js'
import { decodeSessionCommand, encodeSessionCommand, type SessionCommand } from './session-format.js'
import type { Applied, SessionOutcome } from './session-table.js'
import { newStreamId } from '../../wire/replica-messages.js'
import { AttemptOrder } from '../calls/attempt-order.js'
import type { ProposeOptions } from '../calls/calls.js'
import type { LeaderWait } from '../calls/leader-wait.js'
import type { PendingBytes } from '../calls/pending-bytes.js'
import { overloaded, type Proposed } from '../calls/proposals.js'
import { isLeaderChange } from '../calls/retry.js'

interface Parts<Result> {
  readonly clock: Clock
  readonly random: Random
  /** The tag of the `SessionMachine` behind `propose`. */
  readonly tag: Uint8Array
  readonly maxPending: number
  readonly leader: Pick<LeaderWait, 'retry'>
  /** Counts each command from its first attempt until it ends. The caller checks the limit. */
  readonly pendingBytes?: PendingBytes
  /** Whether attempts start in call order. Needed if `propose` refuses a command that arrives before its predecessor. */
  readonly isOrdered?: boolean
  readonly propose: (command: Uint8Array, options: ProposeOptions) => Attempt<Result>
  /** Looks elsewhere for a result that this member lacks. */
  readonly findResult?: (session: number, sequence: number, applied: Applied<Result>) => Promise<Applied<Result>>
}

type Attempt<Result> = Promise<Proposed<SessionOutcome<Result>>>

interface Call {
  readonly sequence: number
  /** The caller's bytes until the first attempt, and then that attempt's encoding, which is a copy. */
  bytes: Uint8Array
  isEncoded: boolean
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

  /** Unless `isOrdered` is set, the command is copied before this returns. */
  propose(command: Uint8Array, options: ProposeOptions): Promise<Proposed<Result>> {
    if (this.#pending.size >= this.#parts.maxPending) return Promise.reject(overloaded(`${this.#pending.size} commands are pending`))
    const sequence = this.#nextSequence++
    const startMs = this.#parts.clock.now()
    const call = { sequence, bytes: command, isEncoded: false, options, startMs, sinceIndex: 0, mayBeApplied: false }
    this.#pending.set(sequence, true)
    if (this.#order !== null) return this.#untilApplied(call, null).then(requireResult)
    // Nearly every first attempt succeeds, so it runs without the promises and closures that retries need.
    const first = this.#send(call, options)
    const retry = (): Promise<Proposed<Result>> => this.#untilApplied(call, first).then(requireResult)
    return first.then(({ index, result }) => {
      if (result === 'forgotten' || !('result' in result)) return retry()
      this.#committedIndex = Math.max(this.#committedIndex, index)
      this.#finish(call)
      return result
    }, retry)
  }

  #send(call: Call, options: ProposeOptions): Attempt<Result> {
    const { tag, propose } = this.#parts
    if (!call.mayBeApplied) call.sinceIndex = this.#committedIndex
    const { sequence, sinceIndex, bytes } = call
    const command = call.isEncoded ? (decodeSessionCommand(tag, bytes) as SessionCommand).command : bytes
    call.bytes = encodeSessionCommand(tag, { session: this.#session, sequence, floor: this.#floor, sinceIndex, command })
    this.#parts.pendingBytes?.add(call.bytes.length - (call.isEncoded ? bytes.length : 0))
    call.isEncoded = true
    return propose(call.bytes, options)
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
      const outcome = await this.#parts.leader.retry(options, inTurn, shouldRetry, startMs)
      // Ask before the call finishes, because the other members drop a result once the floor has passed it.
      return 'result' in outcome ? outcome : ((await this.#parts.findResult?.(this.#session, sequence, outcome)) ?? outcome)
    } catch (cause) {
      // Report a refusal only if no earlier attempt may have been applied.
      if (!call.mayBeApplied) throw cause
      throw new BalsaError('OUTCOME_UNKNOWN', `the command takes effect once or not at all: ${messageOf(cause)}`, {
        hint: 'It may be applied even after a read. A new call is a new command, so repeat it only if it checks the state.',
        cause,
      })
    } finally {
      this.#finish(call)
      if (turn !== undefined) order?.remove(turn)
    }
  }

  #finish({ sequence, bytes, isEncoded }: Call): void {
    if (isEncoded) this.#parts.pendingBytes?.remove(bytes.length)
    this.#pending.delete(sequence)
    while (this.#floor < this.#nextSequence && this.#pending.get(this.#floor) === undefined) this.#floor++
  }
}

export function requireResult<Result>(outcome: Applied<Result>): Proposed<Result> {
  if ('result' in outcome) return outcome
  throw new BalsaError('OUTCOME_UNKNOWN', `the command was applied at index ${outcome.index}, but no member has kept its result`, {
    hint: 'Do not repeat the command. If results are not plain data, pass exactlyOnce: { encode, decode }.',
  })
}
