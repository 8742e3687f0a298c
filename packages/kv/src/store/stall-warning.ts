/**
 * Warns once when a store's attempts keep failing. Watches, mirrors, locks, workers and schedules retry without a deadline, so no error
 * would tell the application why they have stopped. A backend reports the outcomes of its attempts; this class sets no timer.
 */
import type { BalsaError, Clock } from '@balsa/raft'
import type { StoreRequest } from '../api/calls/backend.js'

/** How long attempts must fail. This is longer than an election or a member's restart, and than the time between two retries. */
const STALL_MS = 10_000
const MAJORITY_HINT = 'Check that a majority of the members is running and reachable.'

/** Whether a response to the request shows that the cluster has a quorum. */
export const needsQuorum = (request: StoreRequest): boolean =>
  request.type !== 'status' && !('consistency' in request && request.consistency === 'stale')

/** Whether the member was out of reach. The unknown outcome of a lost connection has a cause, and one that a member reports has none. */
const isUnreachable = (error: BalsaError | null): boolean =>
  error === null || error.code === 'UNAVAILABLE' || error.code === 'STOPPED' || error.cause !== undefined

export class StallWarning {
  readonly #clock: Clock
  readonly #warn: ((message: string) => void) | undefined
  readonly #subject: string
  /** Each member's last error in this stall, or null if it has only been silent. */
  readonly #errors = new Map<string, BalsaError | null>()
  #firstFailureMs = 0
  #lastFailureMs = -Infinity
  #hasWarned = false

  constructor(clock: Clock, warn: ((message: string) => void) | undefined, subject = 'calls, watches, locks and jobs') {
    this.#clock = clock
    this.#warn = warn
    this.#subject = subject
  }

  /** Records an attempt that will be retried. `error` is null if the member has not responded. */
  failed(member: string, error: BalsaError | null): void {
    const nowMs = this.#clock.now()
    if (this.#isQuiet) this.#errors.clear()
    if (this.#errors.size === 0) this.#firstFailureMs = nowMs
    this.#lastFailureMs = nowMs
    this.#errors.set(member, error ?? this.#errors.get(member) ?? null)
    if (this.#hasWarned || nowMs - this.#firstFailureMs < STALL_MS) return
    this.#hasWarned = true
    const message = this.#message(nowMs - this.#firstFailureMs)
    // Deferred, so that a logger that throws or closes the store cannot disturb the retry.
    if (this.#warn !== undefined) this.#clock.defer(() => this.#warn?.(message))
  }

  /** Records a response. A member without a quorum serves its status, stale reads and idle watches, which end only a disconnection. */
  responded(showsQuorum: boolean): void {
    if (this.#errors.size === 0 || !(showsQuorum || this.#isQuiet || this.#reachesNoMember)) return
    this.#errors.clear()
    this.#hasWarned = false
  }

  /** Returns the error to report for a failed attempt. A member that is down must not hide that another has rejected the credentials. */
  explain(error: BalsaError): BalsaError {
    return error.code === 'UNAVAILABLE' && error.hint === undefined ? (this.#rejection ?? error) : error
  }

  /** Whether nothing has failed for a while, because the store has recovered or was idle, or its process was paused. */
  get #isQuiet(): boolean {
    return this.#clock.now() - this.#lastFailureMs > STALL_MS
  }

  get #reachesNoMember(): boolean {
    return [...this.#errors.values()].every(isUnreachable)
  }

  get #rejection(): BalsaError | undefined {
    return this.#reachesNoMember ? this.#withHint('UNAVAILABLE') : undefined
  }

  #withHint(code: BalsaError['code']): BalsaError | undefined {
    return [...this.#errors.values()].find((error) => error?.code === code && error.hint !== undefined) ?? undefined
  }

  #message(forMs: number): string {
    const reasons = [...this.#errors].map(([member, error]) => {
      const reason = error?.message ?? 'no response'
      return reason.includes(member) ? reason : `${member}: ${reason}`
    })
    const hint = (this.#rejection ?? this.#withHint('OVERLOADED'))?.hint ?? MAJORITY_HINT
    return `${this.#subject} have made no progress for ${Math.floor(forMs / 1000)} s, and keep trying: ${reasons.join('; ')}. ${hint}`
  }
}
