/**
 * Writes with consecutive sequence numbers that travel as one command, and so in one log entry. Writes join a batch until it is *sealed*:
 * it is then encoded, and resent unchanged until it has a result. The state machine runs each write as if it had an entry of its own.
 *
 * Ann's put, Bob's increment and Cy's delete are one batch. If Bob gives up before the seal, his write is taken out. After it, his outcome
 * is unknown, and the others go on. A batch is *split* into single writes only when these can no longer share their fate: if it is refused
 * for its size or for space, if the session records only some of its results, or if it must be retried after Bob has given up. By then he
 * may have read his key, found no increment, and made another.
 */
import {
  addsData,
  type Command,
  type CommandResult,
  encodeCommand,
  MAX_BATCH_WRITES,
  mayJoinBatch,
  type RefusalCode,
  refusalError,
} from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import { type StoreAnswer, type StoreRequest, versionOf } from './backend.js'
import type { Call, CallEnvironment, WriteWork } from './call.js'
import type { ClientSession } from './client-session.js'
import { RetriedRequest } from './retried-request.js'

export type Write = Call<WriteWork>

/** The most keys and values in a batch, in bytes, so that it fits the 64 KiB that encoders keep allocated. A larger write is sent alone. */
const MAX_BATCH_BYTES = 60 * 1024

/** Refusals that the session does not record as the write's result, so an earlier attempt may still have been applied. */
const NOT_RECORDED: ReadonlySet<RefusalCode | null> = new Set([
  'SESSION_EXPIRED',
  'SESSION_LIMIT',
  'STALE_REQUEST',
  'PERMISSION_DENIED',
  'UNAUTHENTICATED',
])

const SESSION_EXPIRED_HINT = 'The session expired during a retry. Read the key to see whether the write was applied.'

/** `failed` awaits its retry delay, and `held` older batches. The oldest batch is `probing` when it has been sent again. */
export type Stage = 'open' | 'sent' | 'failed' | 'held' | 'probing' | 'ended'

export const isRetrying = (stage: Stage): boolean => stage === 'failed' || stage === 'held' || stage === 'probing'

/** Whether the member itself reported a timeout. A lost connection also gives OUTCOME_UNKNOWN, but with a cause. */
export const timedOutAtMember = ({ lastError }: Batch): boolean => lastError?.code === 'OUTCOME_UNKNOWN' && lastError.cause === undefined

export interface BatchOwner {
  failed(batch: Batch): void
  retryDue(batch: Batch): void
  /** `parts` are the batch's writes that are still to be sent. */
  ended(batch: Batch, parts: readonly Batch[]): void
  /** The batch has ended with a response. */
  responded(batch: Batch): void
  /** The `unapplied` writes certainly had no effect, and wait to be sent in a new session. */
  sessionExpired(session: ClientSession, unapplied: readonly Write[]): void
  pump(hasProgressed?: boolean): void
}

/** The stamp of a batch cannot say that a write depends on another. */
export const mayShare = ({ work, link }: Write): boolean => link === null && work.bytes <= MAX_BATCH_BYTES && mayJoinBatch(work.draft)

const refusalIn = (result: CommandResult | undefined): RefusalCode | null => (result?.type === 'refused' ? result.code : null)

export class Batch extends RetriedRequest {
  /** Only the owner changes it. */
  stage: Stage = 'open'
  readonly session: ClientSession
  readonly sequence: number
  /** When it was sealed: on the store's clock, on the clock by which sessions age, and as a count of the responses to writes. */
  sealed: { readonly begunMs: number; readonly sessionMs: number; readonly responsesBefore: number } | null = null
  readonly #owner: BatchOwner
  /** Once it is sealed, these include the writes whose callers have given up. */
  readonly #writes: Write[] = []
  #awaited = 0
  #bytes = 0
  #request: StoreRequest | null = null

  constructor(environment: CallEnvironment, owner: BatchOwner, session: ClientSession, sequence: number) {
    super(environment)
    this.#owner = owner
    this.session = session
    this.sequence = sequence
  }

  get length(): number {
    return this.#writes.length
  }

  /** The time limit by which its response counts as slow. */
  get deadlineMs(): number {
    return this.#writes.at(-1)?.deadlineMs ?? Number.POSITIVE_INFINITY
  }

  get awaited(): Write[] {
    return this.#writes.filter(({ isSettled }) => !isSettled)
  }

  accepts(write: Write): boolean {
    return this.#writes.length < MAX_BATCH_WRITES && this.#bytes + write.work.bytes <= MAX_BATCH_BYTES && mayShare(write)
  }

  add(write: Write): void {
    write.carrier = this
    this.#writes.push(write)
    this.#awaited += 1
    this.#bytes += write.work.bytes
  }

  /** A retry keeps its bytes, so that a member can merge it with its pending proposal. `mustEncode` updates `firstUnanswered`. */
  send(firstUnanswered: number, mustEncode = false): void {
    invariant(this.sequence >= firstUnanswered && this.#awaited > 0, 'a batch that has ended is not sent again')
    if (this.#request === null || mustEncode) {
      const source = this.#commandWith(firstUnanswered)
      this.#request = { type: 'write', command: encodeCommand(source), source }
    }
    this.attempt(this.#request)
  }

  #commandWith(firstUnanswered: number): Command {
    const { session, sequence } = this
    const stamp = { session: session.id, sequence, firstUnanswered, isOrdered: true }
    const first = this.#writes[0]
    if (first === undefined || this.length > 1) return { type: 'batch', stamp, writes: this.#writes.map(({ work }) => work.draft) }
    return { ...first.work.draft, stamp: Object.assign(stamp, first.link?.send(session, sequence)) }
  }

  withdraw(write: Write): boolean {
    // A caller's reaction to its result can make a later write of the batch give up.
    if (this.stage === 'ended') return true
    if (this.sealed === null) this.#writes.splice(this.#writes.indexOf(write), 1)
    this.#awaited -= 1
    if (this.#awaited === 0 || (isRetrying(this.stage) && !this.#mayRepeat)) this.#split(() => true)
    return this.mayTakeEffect
  }

  /** A write whose caller has given up is sent again only while a member has its proposal, which can take effect anyway. */
  get #mayRepeat(): boolean {
    return this.#awaited === this.length || timedOutAtMember(this)
  }

  /** Ends the batch. Each write that is awaited and `goesOn` gets a batch of its own. */
  #split(goesOn: (at: number) => boolean): void {
    this.end()
    const parts: Batch[] = []
    this.#writes.forEach((write, at) => {
      if (write.isSettled || !goesOn(at)) return
      const part = new Batch(this.environment, this.#owner, this.session, this.sequence + at)
      part.add(write)
      parts.push(Object.assign(part, { sealed: this.sealed, isInDoubt: this.isInDoubt, lastError: this.lastError }))
    })
    this.#owner.ended(this, parts)
  }

  #resultsIn(answer: StoreAnswer): readonly CommandResult[] {
    if (answer.type !== 'result') return []
    return answer.result.type === 'series' && this.length > 1 ? answer.result.results : [answer.result]
  }

  protected override retryFor(answer: StoreAnswer): BalsaError | null {
    this.session.isUsed = true
    // The time of sending counts, because a frozen process may read a response much later.
    this.session.renewedMs = Math.max(this.session.renewedMs, this.sealed?.sessionMs ?? 0)
    return refusalIn(this.#resultsIn(answer)[0]) === 'OUT_OF_ORDER' ? refusalError('OUT_OF_ORDER') : null
  }

  protected override isFinal({ code }: BalsaError): boolean {
    return code === 'NO_SPACE' && (this.length > 1 || this.#writes[0]?.hasFallback === true)
  }

  protected override retryIn(delayMs: number): void {
    super.retryIn(delayMs)
    this.#owner.failed(this)
  }

  protected retryDue(): void {
    if (this.#mayRepeat) return this.#owner.retryDue(this)
    this.#split(() => true)
    this.#owner.pump()
  }

  /** If the batch is refused, each write learns its outcome from an attempt of its own, unless there is no space for it anywhere. */
  protected failed(error: BalsaError, mayRetry: boolean): void {
    if (this.length === 1 || error.family !== 'refused') return this.awaited.forEach((write) => write.fail(error))
    this.lastError = null
    const version = versionOf(this.environment.backend)
    const refused = error.code === 'NO_SPACE' ? this.awaited.filter(({ work }) => addsData(work.draft, version)) : []
    this.#split(() => true)
    for (const write of refused) {
      if (!mayRetry) write.fail(error)
      else if (write.carrier instanceof Batch) write.carrier.lastError = error
    }
    this.#owner.pump()
  }

  protected answered(answer: StoreAnswer): void {
    const results = this.#resultsIn(answer)
    const refusal = refusalIn(results[0])
    if (refusal !== null && results.length < this.length) return this.failed(refusalError(refusal), false)
    this.#split((at) => refusalIn(results[at]) === 'OUT_OF_ORDER')
    if (results.some((result) => refusalIn(result) === 'SESSION_EXPIRED')) {
      const isUnapplied = (write: Write, at: number): boolean => !write.isSettled && refusalIn(results[at]) === 'SESSION_EXPIRED'
      this.#owner.sessionExpired(this.session, this.isInDoubt ? [] : this.#writes.filter(isUnapplied))
    }
    this.#owner.responded(this)
    this.#writes.forEach((write, at) => write.isSettled || write.carrier !== this || this.#settle(write, results[at], answer))
    // Only now, because a retry may be encoded again, and must not depend on a result that the cluster is told to forget.
    this.#owner.pump(true)
  }

  #settle(write: Write, result: CommandResult | undefined, answer: StoreAnswer): void {
    const refusal = refusalIn(result)
    // The session has recorded this result, so every other attempt gets it too.
    if (refusal === null || !NOT_RECORDED.has(refusal)) return write.answer(result === undefined ? answer : { type: 'result', result })
    const error = refusalError(refusal)
    if (!this.isInDoubt) write.carrier = null
    if (refusal === 'SESSION_EXPIRED') write.fail(error, 'the session expired before the response arrived', SESSION_EXPIRED_HINT)
    else write.fail(error, error.message)
  }
}
