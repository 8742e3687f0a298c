/** Sends each attempt of a call to the chosen member. Attempts wait here, in order, while no member serves or too many are in flight. */
import { BalsaError, CallMap, type ErrorCode } from '@balsa/util/internal'
import type { MemberId } from '../../base/types.js'
import {
  type CallGuards,
  type CallOptions,
  type Cancellable,
  cancelled,
  cancelledUnknown,
  type CancelReason,
  type Guard,
} from '../../replica/calls/calls.js'
import { overloaded } from '../../replica/calls/proposals.js'
import { isLeaderChange } from '../../replica/calls/retry.js'
import type { Outcome, Request, Served } from './call-messages.js'
import type { CallPorts } from './call-ports.js'
import type { Exchange, Receiver, Target } from './exchange.js'
import { type ChoiceRules, MemberChoice } from './member-choice.js'

/** These keep what is in flight below the queues of the link, which drop what does not fit. */
const MAX_SENT = 512
const MAX_SENT_BYTES = 4 * 1024 * 1024
const LONGEST_MS = 2 ** 30
/** The refusals that another member may not give. */
const OF_ONE_MEMBER: readonly ErrorCode[] = ['UNAVAILABLE', 'UNSUPPORTED', 'STOPPED', 'DEADLINE']

const isCommand = ({ type, effect }: Request): boolean => type === 'propose' || type === 'proposeOnce' || effect === 'command'
/** A wait may last long, and takes no room from other calls. */
const isWait = ({ type, effect }: Request): boolean => type === 'caughtUp' || effect === 'wait'

interface Owner {
  ended(attempt: Attempt, outcome: Outcome, leads: boolean): void
  cancelled(attempt: Attempt, reason: CancelReason, cause: unknown): void
}

/** Not `PromiseWithResolvers`, because this file's declarations are shipped, and an application may compile them for ES2022. */
interface Settleable {
  readonly promise: Promise<Served>
  readonly resolve: (served: Served) => void
  readonly reject: (error: BalsaError) => void
}

let lastId = 0

class Attempt implements Cancellable, Receiver {
  readonly id: number = ++lastId
  readonly request: Request
  readonly untilMs: number
  readonly outcome: Settleable = Promise.withResolvers()
  guard: Guard | null = null
  /** Null until it is sent. */
  sent: { readonly target: Target; readonly ref: number } | null = null
  readonly #owner: Owner

  constructor(owner: Owner, request: Request, untilMs: number) {
    this.#owner = owner
    this.request = request
    this.untilMs = untilMs
  }

  cancel(reason: CancelReason, cause: unknown): void {
    this.#owner.cancelled(this, reason, cause)
  }

  onOutcome(outcome: Outcome, leads: boolean): void {
    this.#owner.ended(this, outcome, leads)
  }
}

export class Dispatcher implements Owner {
  readonly #ports: CallPorts
  readonly #guards: CallGuards
  readonly #exchange: Exchange
  readonly #choice: MemberChoice
  readonly #patienceMs: number
  readonly #waiting = new CallMap<Attempt, null>()
  #pending = 0
  #sentCount = 0
  #sentBytes = 0
  #refusal: BalsaError | null = null

  constructor(ports: CallPorts, guards: CallGuards, exchange: Exchange, rules: ChoiceRules) {
    this.#ports = ports
    this.#guards = guards
    this.#exchange = exchange
    this.#patienceMs = rules.patienceMs
    this.#choice = new MemberChoice(ports, exchange, rules, {
      isWaiting: () => this.#waiting.size > 0,
      onChosen: () => this.#pump(),
      onUnsupported: (refusal) => this.#refuseWaiting(refusal),
    })
  }

  get isDown(): boolean {
    return this.#choice.isDown
  }

  get hasCallsInFlight(): boolean {
    return this.#sentCount > 0
  }

  /**
   * Makes one attempt. It is refused with NO_LEADER if another attempt may succeed, and fails with an unknown outcome only if it is a
   * command. `options` must have `untilMs`.
   */
  attempt(request: Request, options: CallOptions): Promise<Served> {
    const { maxPendingCalls } = this.#ports.calls
    const full = this.#pending >= maxPendingCalls ? overloaded(`${maxPendingCalls} calls of this group are pending`) : null
    const refusal = this.#refusal ?? this.#guards.refusal(options) ?? full
    if (refusal !== null) return Promise.reject(refusal)
    const attempt = new Attempt(this, request, options.untilMs ?? Infinity)
    attempt.guard = this.#guards.guard(attempt, options)
    this.#pending += 1
    this.#waiting.add(attempt, null)
    this.#pump()
    return attempt.outcome.promise
  }

  survey(request: Request, timeoutMs: number, matches: (outcome: Outcome) => boolean): Promise<MemberId[]> {
    return this.#choice.survey(request, timeoutMs, matches)
  }

  /** Refuses the attempts that wait, and all later ones. Those in flight continue. */
  close(refusal: BalsaError): void {
    this.#refusal ??= refusal
    this.#choice.close()
    this.#refuseWaiting(refusal)
  }

  ended(attempt: Attempt, outcome: Outcome, leads: boolean): void {
    const target = attempt.sent?.target as Target
    if (outcome.type === 'failed') this.#fail(attempt, this.#judge(attempt.request, target, outcome.error))
    else {
      this.#release(attempt)
      attempt.outcome.resolve(outcome)
      if (this.#refusal === null) this.#choice.onServed(target, leads)
    }
    this.#pump()
  }

  cancelled(attempt: Attempt, reason: CancelReason, cause: unknown): void {
    const { sent, request } = attempt
    const refusal = reason === 'DEADLINE' && this.#choice.chosen === null ? this.#unserved() : cancelled(reason, cause)
    if (sent !== null) this.#exchange.forget(sent.ref)
    // The member may be stuck, which callers with short deadlines would otherwise never learn.
    if (sent !== null && reason === 'DEADLINE' && !isWait(request)) this.#choice.onFailed(sent.target, refusal)
    this.#fail(attempt, sent !== null && isCommand(request) ? cancelledUnknown(reason, cause) : refusal)
    this.#pump()
  }

  #refuseWaiting(refusal: BalsaError): void {
    for (const attempt of this.#waiting.keys()) this.#fail(attempt, refusal)
  }

  #unserved(): BalsaError {
    const { lastError } = this.#choice
    const reason = lastError === null ? 'none has a leader, or none is connected' : lastError.message
    const remedy = lastError?.code === 'FEATURE_UNAVAILABLE' ? lastError.hint : undefined
    return new BalsaError('DEADLINE', `the deadline passed, and no member of the group has served the call: ${reason}`, {
      hint: remedy ?? "Check that a majority of the group's hosts are running and can reach each other.",
      ...(lastError !== null && { cause: lastError }),
    })
  }

  /** Gives up a member that cannot serve, and returns the attempt's error. */
  #judge(request: Request, target: Target, error: BalsaError): BalsaError {
    const isRecovering = error.code === 'TOO_STALE' && request.maxStaleMs === undefined
    const isOfMember = error.family !== 'refused' || isRecovering || isLeaderChange(error) || OF_ONE_MEMBER.includes(error.code)
    if (!isOfMember) return error
    this.#choice.onFailed(target, error)
    if (error.family === 'refused' || !isCommand(request))
      return new BalsaError('NO_LEADER', `the member on ${target.hostName} has not served the call: ${error.message}`, { cause: error })
    return error.family === 'unknown' ? error : new BalsaError('OUTCOME_UNKNOWN', error.message, { cause: error })
  }

  #pump(): void {
    for (let next = this.#waiting.first; next !== null; next = this.#waiting.first) {
      const target = this.#choice.chosen
      if (target === null) return this.#choice.search()
      if (this.#sentCount >= MAX_SENT || this.#sentBytes >= MAX_SENT_BYTES) return
      this.#send(next.key, target)
    }
  }

  #send(attempt: Attempt, target: Target): void {
    const { request, untilMs } = attempt
    // A command without a session has only this attempt, so it gets all the time that is left.
    const patienceMs = request.type === 'propose' ? LONGEST_MS : this.#patienceMs
    const timeoutMs = Math.max(1, Math.ceil(Math.min(patienceMs, untilMs - this.#ports.clock.now())))
    this.#waiting.remove(attempt)
    this.#count(request, 1)
    attempt.sent = { target, ref: this.#exchange.send(target, request, timeoutMs, attempt) }
  }

  #count(request: Request, sign: number): void {
    if (isWait(request)) return
    this.#sentCount += sign
    this.#sentBytes += sign * request.payload.length
  }

  #fail(attempt: Attempt, error: BalsaError): void {
    this.#release(attempt)
    attempt.outcome.reject(error)
  }

  #release(attempt: Attempt): void {
    attempt.guard?.release()
    this.#pending -= 1
    if (attempt.sent === null) this.#waiting.remove(attempt)
    else this.#count(attempt.request, -1)
  }
}
