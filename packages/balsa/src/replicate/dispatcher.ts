/**
 * Takes this member's calls to an executor, normally the leader's (routing.ts). An attempt succeeds when this member applies its outcome,
 * so the caller's next stale read sees it. Any doubt ends the attempt with an unknown outcome, and the `SessionProposer` repeats it.
 *
 *   peer call  [encoded session commands, the `Caution` of each, `ProgramId`, whether to run them without leading]
 *   response   for each, null once the runner has applied it, or [code, message, `Verdict`]
 *
 * Release 0.3.0 has another method, whose request is only the array of commands.
 */
import {
  type AppliedCommand,
  BalsaError,
  type CallOptions,
  type ErrorCode,
  Fifo,
  type MemberId,
  messageOf,
  type Proposed,
  type SessionOutcome,
} from '@balsa/raft'
import {
  CallGuards,
  cancelled,
  cancelledUnknown,
  decodeSessionCommand,
  hasRule,
  MAX_CALL_BYTES,
  REPLICATE_TAG as TAG,
  type SessionCommand,
} from '@balsa/raft/internal'
import { type Executor, proposeCall, type Request, type Verdict } from './executor.js'
import { type MemberContext, unknownOutcome } from './member-context.js'
import { adoptError, type CommandResult } from './results.js'
import type { ProgramId, Routing } from './routing.js'
import { type Precaution, type Delivery, Suspects } from './suspects.js'
import { decodeValue, encodeValue } from './values.js'

type Outcome = Proposed<SessionOutcome<CommandResult>>
type Message = readonly [Uint8Array[], precautions?: (Precaution | undefined)[], program?: ProgramId, isPinned?: boolean]
type Response = readonly (readonly [ErrorCode, string, (Verdict | undefined)?] | null)[]

interface Attempt extends Request {
  stage: 'queued' | 'sent'
  end(outcome: Outcome | BalsaError): void
}

const METHOD = 'balsa.replicate.runGuarded'
const LEGACY_METHOD = 'balsa.replicate.run'
const APPLY_WAIT_MS = 50
const MAX_IN_FLIGHT = 8
const MESSAGE_BYTES = 256 * 1024
const MAX_SENT_BYTES = MAX_CALL_BYTES - 2 * MESSAGE_BYTES
/** A peer call is repeated after this time, plus that for its bytes on a slow link. Each timeout in a row doubles it. */
const RESEND_MS = 500
const MAX_RESEND_MS = 4000
const SLOW_BYTES_PER_MS = 100
/** These concern the leader or the link to it, so the caller waits for another leader. */
const LEADER_GONE: readonly ErrorCode[] = ['STOPPED', 'UNAVAILABLE', 'UNSUPPORTED']

export class Dispatcher {
  readonly #context: MemberContext
  readonly #executor: Executor
  readonly #routing: Routing
  readonly #suspects: Suspects
  readonly #guards: CallGuards
  /** The pending attempts, by sequence number. */
  readonly #attempts = new Map<number, Attempt>()
  readonly #queue = new Fifo<Attempt>()
  /** The messages that the current runner has not responded to. */
  readonly #inFlight = new Map<Attempt[], Delivery>()
  /** Messages that the runner has responded to, but whose outcomes this member may not have applied yet. */
  readonly #unapplied: Attempt[][] = []
  #resendMs = RESEND_MS
  #isScheduled = false

  constructor(context: MemberContext, executor: Executor, routing: Routing) {
    const { replica, ports } = context
    this.#context = context
    this.#executor = executor
    this.#routing = routing
    this.#suspects = new Suspects(context)
    this.#guards = new CallGuards(ports.clock)
    replica.handlePeerCalls(METHOD, (request, origin) => this.#serve(decodeValue(request) as Message, origin))
    replica.handlePeerCalls(LEGACY_METHOD, (request, origin) => this.#serve([decodeValue(request) as Uint8Array[]], origin))
    const stopWatching = ports.supervisor?.onExit((code) => this.#suspects.reportExit(executor.callsToBlame(code)))
    replica.on('role', () => {
      for (const [attempts, delivery] of this.#inFlight) this.#lose(attempts, delivery, unknownOutcome('the leader changed'))
      this.#inFlight.clear()
      this.#schedule()
    })
    replica.on('fatal', () => this.#abandon())
    void replica.closed.then(() => {
      this.#abandon()
      this.#guards.stop()
      stopWatching?.()
    })
  }

  get pending(): number {
    return this.#attempts.size
  }

  /** One attempt, with the errors of `Replica.propose`. */
  propose(bytes: Uint8Array, options: CallOptions): Promise<Outcome> {
    const { program, replica, isClosed } = this.#context
    // The replica refuses these itself, with the reason.
    if (isClosed || bytes.length > program.maxEntryBytes) return replica.propose(bytes, options) as Promise<never>
    const refusal = this.#guards.refusal(options) ?? replica.stall?.refusal
    if (refusal) return Promise.reject(refusal)
    const call = decodeSessionCommand(TAG, bytes) as SessionCommand
    const precaution = this.#suspects.precautionFor(call)
    return new Promise((resolve, reject) => {
      const end = (outcome: Outcome | BalsaError): void => {
        if (attempt.isAbandoned === true) return
        attempt.isAbandoned = true
        this.#attempts.delete(call.sequence)
        guard?.release()
        if (outcome instanceof Error) reject(outcome)
        else resolve(outcome)
      }
      const done = (error: BalsaError | null): void => {
        if (attempt.isAbandoned === true) return
        end(error === null ? unknownOutcome('this member has not applied the result') : this.#explain(attempt, error))
      }
      const attempt: Attempt = { call, bytes, origin: replica.id, precaution, stage: 'queued', isAbandoned: false, end, done }
      const guard = this.#guards.guard(
        { cancel: (reason, cause) => end((attempt.stage === 'queued' ? cancelled : cancelledUnknown)(reason, cause)) },
        options,
      )
      this.#attempts.set(call.sequence, attempt)
      this.#queue.push(attempt)
      this.#schedule()
    })
  }

  onOutcome({ session, sequence }: SessionCommand, outcome: SessionOutcome<CommandResult>, { index, term }: AppliedCommand): void {
    const attempt = this.#attempts.get(sequence)
    if (attempt?.call.session !== session) return
    const machine = this.#context.machine()
    if (outcome !== 'forgotten' && 'result' in outcome && !outcome.result.ok && machine.data.mode === 'changes') {
      // A class cannot be sent. Running the command again here, without effect, gives the caller an error of its own class.
      // That holds for a member that lacks a migration too: its callers' handlers must keep working during the deploy.
      adoptError(outcome.result, attempt.failure ?? machine.withDraft((draft) => machine.run(attempt.call, draft).result))
    }
    attempt.end({ index, term, result: outcome })
  }

  #explain({ call, verdict }: Attempt, error: BalsaError): BalsaError {
    if (verdict === 'interrupted') this.#suspects.confirm(call.sequence)
    // An unknown outcome must not become a refusal.
    return verdict === undefined || verdict === 'unfit' || error.family === 'unknown' ? error : this.#suspects.refusal(call)
  }

  #lose(attempts: readonly Attempt[], delivery: Delivery, error: BalsaError): void {
    for (const attempt of attempts) {
      if (attempt.isAbandoned === true) continue
      // A lookup does not run the command, so it cannot have caused the loss.
      if (attempt.precaution !== 'lookup' && !this.#routing.isLegacy(delivery.member)) this.#suspects.lost(attempt.call.sequence, delivery)
      attempt.end(error)
    }
  }

  #abandon(): void {
    for (const attempt of this.#attempts.values()) if (attempt.stage !== 'queued') attempt.end(unknownOutcome('this member stopped'))
    this.#inFlight.clear()
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled || this.#queue.length === 0) return
    this.#isScheduled = true
    const flush = (): void => {
      this.#isScheduled = false
      this.#flush()
    }
    // A follower collects the calls of one iteration into a message. On the leader, the executor does the batching.
    if (this.#context.isLeader) void Promise.resolve().then(flush)
    else this.#context.ports.clock.defer(flush)
  }

  #flush(): void {
    const context = this.#context
    const { replica } = context
    const { leaderId } = replica
    const version = Math.min(context.ownVersion, (leaderId === null ? null : replica.peerVersion(leaderId)) ?? 0)
    if (context.isClosed || leaderId === null || version === 0) {
      const error = new BalsaError('NO_LEADER', 'no leader is known and connected')
      for (const attempt of this.#take(Infinity)) attempt.end(error)
    } else if (!hasRule(version, 'replicatedChanges')) {
      for (const attempt of this.#take(Infinity)) proposeCall(context, attempt)
    } else {
      this.#route(this.#routing.runner(leaderId))
    }
  }

  #route(runner: MemberId | BalsaError): void {
    const { replica, isLeader } = this.#context
    if (runner instanceof BalsaError) {
      for (const attempt of this.#take(Infinity)) attempt.end(runner)
    } else if (runner === replica.id) {
      const attempts = this.#take(Infinity)
      if (!isLeader) for (const attempt of attempts) attempt.isPinned = true
      this.#executor.submit(attempts)
    } else {
      const isLegacy = this.#routing.isLegacy(runner)
      while (this.#queue.length > 0 && this.#inFlight.size < MAX_IN_FLIGHT) {
        const attempts = this.#take(MESSAGE_BYTES)
        for (const attempt of attempts)
          attempt.isPinned = attempt.bytes.length > MAX_SENT_BYTES || (isLegacy && attempt.precaution !== undefined)
        if (attempts.some(({ isPinned }) => isPinned === true)) this.#executor.submit(attempts)
        else if (attempts.length > 0) void this.#send(runner, attempts)
      }
    }
  }

  #take(maxBytes: number): Attempt[] {
    const attempts: Attempt[] = []
    for (let bytes = 0; bytes < maxBytes; ) {
      const attempt = this.#queue.shift()
      if (attempt === undefined) break
      if (attempt.isAbandoned === true) continue
      attempt.stage = 'sent'
      attempts.push(attempt)
      bytes += attempt.bytes.length
    }
    return attempts
  }

  async #send(runner: MemberId, attempts: Attempt[]): Promise<void> {
    const { replica } = this.#context
    const isLegacy = this.#routing.isLegacy(runner)
    const calls = attempts.map(({ bytes }) => bytes)
    const precautions = attempts.some(({ precaution }) => precaution !== undefined) ? attempts.map(({ precaution }) => precaution) : []
    const request = encodeValue(
      isLegacy ? calls : ([calls, precautions, this.#routing.programId, runner !== replica.leaderId] satisfies Message),
    )
    const delivery = this.#suspects.deliveryTo(runner)
    const timeoutMs = this.#resendMs + (request.length * this.#inFlight.set(attempts, delivery).size) / SLOW_BYTES_PER_MS
    let response: Response
    try {
      response = decodeValue(await replica.callPeer(runner, isLegacy ? LEGACY_METHOD : METHOD, request, { timeoutMs })) as Response
      delivery.process = 'responded'
      this.#resendMs = RESEND_MS
    } catch (error) {
      const code = error instanceof BalsaError && error.code !== 'MALFORMED' ? error.code : 'OUTCOME_UNKNOWN'
      if (code === 'OUTCOME_UNKNOWN') this.#lose(attempts, delivery, new BalsaError(code, messageOf(error)))
      if (code === 'UNSUPPORTED' && !hasRule(replica.peerVersion(runner) ?? Infinity, 'guardedCommands')) this.#routing.markLegacy(runner)
      response = attempts.map(() => [code, messageOf(error)])
      this.#resendMs = Math.min(2 * this.#resendMs, MAX_RESEND_MS)
    }
    this.#inFlight.delete(attempts)
    this.#schedule()
    for (const [at, attempt] of attempts.entries()) {
      const [code, message = '', verdict] = response[at] ?? []
      if (verdict === 'unfit') this.#routing.markUnfit(runner)
      if (verdict !== undefined) attempt.verdict = verdict
      if (code !== undefined) attempt.done(new BalsaError(LEADER_GONE.includes(code) ? 'NO_LEADER' : code, message))
    }
    if (this.#unapplied.push(attempts) === 1) void this.#retryUnapplied()
  }

  /**
   * Retries calls that the leader has applied but that are still pending after this member has caught up: a snapshot skipped their entries.
   */
  async #retryUnapplied(): Promise<void> {
    await this.#context.sleep(APPLY_WAIT_MS)
    const attempts = this.#unapplied
      .splice(0)
      .flat()
      .filter(({ isAbandoned }) => isAbandoned !== true)
    if (attempts.length > 0) await this.#context.replica.readIndex().catch(() => undefined)
    for (const attempt of attempts) attempt.done(null)
  }

  async #serve([calls, precautions = [], program, isPinned = false]: Message, origin: MemberId): Promise<Uint8Array> {
    if (program !== undefined && !this.#routing.accepts(program)) {
      return encodeValue(
        calls.map(() => ['NO_LEADER', 'the member that received the call runs a different program', 'unfit']) satisfies Response,
      )
    }
    const requests: Request[] = []
    const responses = calls.map((bytes, at) => {
      const call = decodeSessionCommand(TAG, bytes)
      if (call === null) throw new BalsaError('INVALID', `${METHOD}: a command has no session header`)
      return new Promise<Response[number]>((resolve) => {
        const done = (error: BalsaError | null): void => resolve(error && [error.code, error.message, request.verdict])
        const request: Request = { call, bytes, origin, precaution: precautions[at], isPinned, isUnordered: program === undefined, done }
        requests.push(request)
      })
    })
    this.#executor.submit(requests)
    return encodeValue(await Promise.all(responses))
  }
}
