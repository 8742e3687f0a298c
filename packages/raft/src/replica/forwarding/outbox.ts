/**
 * The side of forwarding that sends commands to the leader, for one leader in one term. Synchronous and free of I/O: time and events come
 * in as arguments.
 *
 * The leader appends each command at most once, only in this term, and acknowledges it with its index. The sender reports:
 * - applied, when it applies an entry with that index and term;
 * - refused, when the leader refused it, or when the applied log shows that it is not and never will be there;
 * - unknown otherwise: a snapshot skipped the index, or no leader emerged in time to settle the log.
 *
 * An unacknowledged command may be lost, or still be crossing a slow link. To find out, the sender follows it with a barrier: a numbered
 * message on the same lane, which the leader answers. It retransmits the command only if the barrier returns and no acknowledgement does.
 */
import { BalsaError, Fifo, invariant, NumberMap } from '@balsa/util/internal'
import { type Entry, EntryType, type LogIndex, type MemberId, type Term } from '../../base/types.js'
import type { Forward, ForwardResponse } from '../../wire/replica-messages.js'
import { EarlyResults } from './early-results.js'
import { MILLISECONDS } from '../../core/timers.js'

/** The window of unacknowledged commands. One command may always be in flight, whatever its size. */
export const MAX_UNACKNOWLEDGED = 4096
const MAX_UNACKNOWLEDGED_BYTES = 8 * 1024 * 1024
/** The largest gap between the newest and the oldest unacknowledged sequence number. The leader must store every outcome in between. */
const MAX_SEQUENCE_SPAN = 256 * 1024
const MAX_MESSAGE_BYTES = 256 * 1024
const MAX_RESEND_BACKOFF = 8
/** Up to this many unacknowledged bytes are retransmitted without a barrier, which would cost as much. */
const TRIVIAL_BYTES = 128

export interface Caller<Result> {
  resolve(applied: { readonly index: LogIndex; readonly term: Term; readonly result: Result }): void
  reject(error: BalsaError): void
}

export interface OutboundCommand<Result> {
  readonly payload: Uint8Array
  readonly caller: Caller<Result>
  stage: 'queued' | 'sent' | 'accepted' | 'done'
  sequence: number
  index: number
  sentAtMs: number
  resendAtMs: number
  /** The number of the first barrier that is sent after the command's latest transmission. */
  barrier: number
}

export interface OutboxOptions {
  readonly leader: MemberId
  readonly term: Term
  readonly stream: number
  /** The delay before the first retransmission. */
  readonly resendMs: number
  /** How long commands wait, after their leader is lost, for the next leader's log to decide their outcome. */
  readonly orphanMs: number
}

export class ForwardOutbox<Result> {
  readonly options: OutboxOptions
  readonly #queue = new Fifo<OutboundCommand<Result>>()
  /** Unacknowledged commands by sequence number. */
  readonly #sent = new NumberMap<OutboundCommand<Result>>()
  /** Acknowledged commands by log index. */
  readonly #accepted = new NumberMap<OutboundCommand<Result>>()
  readonly #early = new EarlyResults<Result>()
  #pending = 0
  #queuedBytes = 0
  #sentBytes = 0
  #nextSequence = 1
  #floor = 1
  #resendAtMs = Infinity
  #giveUpAtMs = Infinity
  #nextBarrier = 1
  #returnedBarrier = 0
  #needsBarrier = false

  constructor(options: OutboxOptions) {
    this.options = options
  }

  get pending(): number {
    return this.#pending
  }

  /** The bytes of queued commands that do not fit in the in-flight window yet. */
  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** When `takeMessages` or `leaderGone` next has work to do without another event. */
  get deadlineMs(): number {
    if (this.#pending === 0) return Infinity
    return this.#giveUpAtMs === Infinity ? this.#resendAtMs : this.#giveUpAtMs
  }

  add(payload: Uint8Array, caller: Caller<Result>): OutboundCommand<Result> {
    const command: OutboundCommand<Result> = {
      payload,
      caller,
      stage: 'queued',
      sequence: 0,
      index: 0,
      sentAtMs: 0,
      resendAtMs: 0,
      barrier: 0,
    }
    this.#queue.push(command)
    this.#queuedBytes += payload.length
    this.#pending++
    return command
  }

  /** Returns the retransmissions that are due, then new commands that fit the window. Call it while this member follows the leader. */
  takeMessages(nowMs: number): Forward[] {
    this.#giveUpAtMs = Infinity
    const commands = nowMs >= this.#resendAtMs ? this.#takeOverdue(nowMs) : []
    for (let next = this.#queue.first; next !== undefined; next = this.#queue.first) {
      if (next.stage === 'queued' && !this.#fitsWindow(next.payload)) break
      this.#dequeue()
      if (next.stage === 'done') continue
      this.#markSent(next, nowMs)
      commands.push(next)
    }
    const { term, stream } = this.options
    return inBatches(commands).map((batch) => ({ type: 'forward', term, stream, floor: this.#floor, commands: batch }))
  }

  /** Returns the number of the barrier to send after the messages from `takeMessages`, or null if none is needed. */
  takeBarrier(): number | null {
    if (!this.#needsBarrier) return null
    this.#needsBarrier = false
    return this.#nextBarrier++
  }

  barrierReturned(barrier: number, nowMs: number): void {
    if (barrier <= this.#returnedBarrier) return
    for (const command of this.#sent.values()) {
      // Wait a little before resending: the leader may hold a command to batch it, so its acknowledgement can follow the barrier.
      if (command.barrier > this.#returnedBarrier && command.barrier <= barrier) command.resendAtMs = nowMs + this.options.resendMs / 2
    }
    this.#returnedBarrier = barrier
  }

  /** Refuses queued commands, and fails sent ones after `orphanMs`. Call it instead of `takeMessages` once the leader or term changes. */
  leaderGone(nowMs: number, commitIndex: LogIndex, refusal: () => BalsaError): void {
    if (this.#queue.length > 0) this.#refuseQueued(refusal())
    this.#giveUpAtMs = Math.min(this.#giveUpAtMs, nowMs + this.options.orphanMs)
    if (nowMs < this.#giveUpAtMs) return
    this.#giveUpAtMs = nowMs + this.options.orphanMs
    const error = leaderLost()
    for (const command of this.#sent.values()) this.fail(command, error)
    // Fail only uncommitted commands. The apply loop will reach the committed ones, and report their exact outcome.
    for (const command of this.#accepted.values()) if (command.index > commitIndex) this.fail(command, error)
  }

  acknowledge(from: MemberId, response: ForwardResponse, appliedIndex: LogIndex): void {
    const { leader, term, stream } = this.options
    if (from !== leader || response.term !== term || response.stream !== stream) return
    for (const { sequence, outcome } of response.outcomes) {
      const command = this.#sent.get(sequence)
      if (command === undefined) continue
      if (typeof outcome !== 'number') {
        this.fail(command, outcome)
      } else if (outcome > appliedIndex) {
        invariant(this.#accepted.get(outcome) === undefined, 'each forwarded command has a log index of its own')
        this.#leaveWindow(command)
        command.stage = 'accepted'
        command.index = outcome
        this.#accepted.set(outcome, command)
      } else {
        const early = this.#early.at(outcome)
        if (early === undefined) this.fail(command, resultMissed(outcome))
        else this.#succeed(command, outcome, early.result)
      }
    }
  }

  /** Resolves or fails the commands that this applied entry decides. Call it for every entry while commands are pending. */
  applied(entry: Entry, result: Result): void {
    const { term } = this.options
    if (entry.term > term) return this.#termEnded()
    const command = this.#accepted.get(entry.index)
    if (command === undefined) {
      if (entry.term === term && entry.type === EntryType.command) this.#early.record(entry, result, this.#nextSequence)
    } else if (entry.term === term) {
      this.#succeed(command, entry.index, result)
    } else {
      this.fail(command, notInLog(term))
    }
  }

  /** Called when this member has skipped the entries up to `index` without results: it installed a snapshot, or is a witness. */
  skipped(index: LogIndex): void {
    this.#early.missed(this.#nextSequence)
    for (const command of this.#accepted.values()) if (command.index <= index) this.fail(command, resultMissed(command.index))
  }

  fail(command: OutboundCommand<Result>, error: BalsaError): void {
    if (command.stage === 'done') return
    this.#finish(command)
    command.caller.reject(error)
  }

  /** Fails every command: with `refusal` if it was never sent, and otherwise with `unknown`. */
  stop(refusal: BalsaError, unknown: BalsaError): void {
    this.#refuseQueued(refusal)
    for (const command of [...this.#sent.values(), ...this.#accepted.values()]) this.fail(command, unknown)
  }

  /** Fails all sent commands once a later term's entry is applied. Terms never decrease along the log, so none can still be applied. */
  #termEnded(): void {
    if (this.#sent.size === 0 && this.#accepted.size === 0) return
    const refusal = notInLog(this.options.term)
    const unknown = leaderLost()
    const isAbsent = this.#early.absenceTest()
    for (const command of this.#accepted.values()) this.fail(command, refusal)
    for (const command of this.#sent.values()) this.fail(command, isAbsent(command.sequence, command.payload) ? refusal : unknown)
  }

  #fitsWindow({ length }: Uint8Array): boolean {
    if (this.#sent.size === 0) return true
    const fits = this.#sent.size < MAX_UNACKNOWLEDGED && this.#sentBytes + length <= MAX_UNACKNOWLEDGED_BYTES
    return fits && this.#nextSequence - this.#floor < MAX_SEQUENCE_SPAN
  }

  #markSent(command: OutboundCommand<Result>, nowMs: number): void {
    command.stage = 'sent'
    command.sequence = this.#nextSequence++
    command.sentAtMs = nowMs
    command.barrier = this.#nextBarrier
    command.resendAtMs = nowMs + this.options.resendMs
    this.#resendAtMs = Math.min(this.#resendAtMs, command.resendAtMs)
    this.#sent.set(command.sequence, command)
    this.#sentBytes += command.payload.length
    this.#early.expect(command.payload)
  }

  #takeOverdue(nowMs: number): OutboundCommand<Result>[] {
    const { resendMs } = this.options
    const overdue: OutboundCommand<Result>[] = []
    this.#resendAtMs = nowMs + resendMs
    for (const command of this.#sent.values()) {
      const ageMs = nowMs - command.sentAtMs
      if (ageMs >= MILLISECONDS.forwardAcknowledgement) {
        this.fail(
          command,
          unknownOutcome(`the leader did not acknowledge the forwarded command within ${MILLISECONDS.forwardAcknowledgement} ms`),
        )
      } else if (nowMs >= command.resendAtMs) {
        command.resendAtMs = nowMs + Math.min(ageMs, MAX_RESEND_BACKOFF * resendMs)
        if (command.barrier <= this.#returnedBarrier || this.#sentBytes <= TRIVIAL_BYTES) overdue.push(command)
        else this.#needsBarrier = true
      }
    }
    for (const command of overdue) command.barrier = this.#nextBarrier
    return overdue.sort((a, b) => a.sequence - b.sequence)
  }

  #dequeue(): OutboundCommand<Result> | undefined {
    const command = this.#queue.shift()
    this.#queuedBytes -= command?.payload.length ?? 0
    return command
  }

  #refuseQueued(error: BalsaError): void {
    for (let command = this.#dequeue(); command !== undefined; command = this.#dequeue()) this.fail(command, error)
  }

  #succeed(command: OutboundCommand<Result>, index: LogIndex, result: Result): void {
    this.#finish(command)
    command.caller.resolve({ index, term: this.options.term, result })
  }

  #finish(command: OutboundCommand<Result>): void {
    invariant(command.stage !== 'done', 'a forwarded command ends once')
    if (command.stage === 'sent') this.#leaveWindow(command)
    if (command.stage === 'accepted') this.#accepted.delete(command.index)
    command.stage = 'done'
    this.#pending--
  }

  #leaveWindow({ sequence, payload }: OutboundCommand<Result>): void {
    this.#sent.delete(sequence)
    this.#sentBytes -= payload.length
    while (this.#floor < this.#nextSequence && this.#sent.get(this.#floor) === undefined) this.#floor++
    this.#early.release(payload, this.#floor)
    if (this.#sent.size === 0) this.#resendAtMs = Infinity
  }
}

function inBatches(commands: Forward['commands']): Forward['commands'][] {
  const batches: Forward['commands'][number][][] = []
  let bytes = Infinity
  for (const command of commands) {
    if (bytes + command.payload.length > MAX_MESSAGE_BYTES) {
      batches.push([])
      bytes = 0
    }
    batches.at(-1)?.push(command)
    bytes += command.payload.length
  }
  return batches
}

export const unknownOutcome = (cause: string, code: 'OUTCOME_UNKNOWN' | 'LEADERSHIP_LOST' = 'OUTCOME_UNKNOWN'): BalsaError =>
  new BalsaError(code, `${cause}: the command may or may not take effect`, {
    hint: 'It may be applied even after a read. Retry only with a session, or if applying it twice does no harm.',
  })

const leaderLost = (): BalsaError => unknownOutcome('the leader was lost after the command was forwarded', 'LEADERSHIP_LOST')

const resultMissed = (index: number): BalsaError =>
  unknownOutcome(`this member passed log index ${index} without keeping its result, for example by installing a snapshot`)

const notInLog = (term: Term): BalsaError =>
  new BalsaError('SUPERSEDED', `term ${term} ended without committing the forwarded command: it will never be applied`, {
    hint: 'It is safe to retry.',
  })
