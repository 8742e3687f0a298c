import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'

export interface HistoryGateOptions {
  readonly endpoint: string
  readonly clock: Clock
  /** Whether the server has the history that the client has seen. Rejects if it cannot tell yet. Null if there is nothing to check. */
  readonly check: () => Promise<boolean> | null
  readonly onVerified: () => void
  /** Called when the server has a different history. The callee must close the connection. */
  readonly onForeign: (error: BalsaError) => void
  /** Must offer the held requests to `admits` again. If `error` is set, it must first fail all of them except stale reads. */
  readonly release: (error: BalsaError | null) => void
}

/** Stale reads must work on a member without a quorum, so they wait only this long for the check. */
const STALE_WAIT_MS = 400

/** Holds back the requests of a new connection until the server is known to continue the client's history. */
export class HistoryGate {
  readonly #options: HistoryGateOptions
  #state: 'unchecked' | 'checking' | 'verified' | 'closed' = 'unchecked'
  #admitsStale = false
  #timer: Timer | null = null

  constructor(options: HistoryGateOptions) {
    this.#options = options
  }

  get isVerified(): boolean {
    return this.#state === 'verified'
  }

  /** Whether a request may be sent now. Starts the check if none is running. */
  admits(isStale: boolean): boolean {
    if (this.#state === 'unchecked') this.#start()
    return this.isVerified || (isStale && this.#admitsStale)
  }

  close(): void {
    this.#state = 'closed'
    this.#timer?.cancel()
  }

  #start(): void {
    const { check, clock, release } = this.#options
    this.#state = 'checking'
    const checking = check()
    if (checking === null) return this.#verify()
    this.#timer = clock.setTimer(STALE_WAIT_MS, () => {
      this.#admitsStale = true
      release(null)
    })
    checking.then(
      (isSame) => this.#finish(isSame),
      (error: unknown) => this.#finish(asRefusal(error)),
    )
  }

  #verify(): void {
    this.#state = 'verified'
    this.#options.onVerified()
  }

  #finish(outcome: boolean | BalsaError): void {
    if (this.#state === 'closed') return
    const { endpoint, onForeign, release } = this.#options
    this.#timer?.cancel()
    if (outcome === true) {
      this.#verify()
      return release(null)
    }
    if (outcome === false) return onForeign(foreignEndpoint(`${endpoint} does not have the history that this client has seen`))
    if (outcome.code === 'CLUSTER_MISMATCH') return onForeign(outcome)
    this.#state = 'unchecked'
    this.#admitsStale = true
    release(outcome)
  }
}

export const foreignEndpoint = (message: string): BalsaError =>
  new BalsaError('CLUSTER_MISMATCH', message, { hint: 'Check that all endpoints belong to the same cluster.' })

/** Converts a failed check's error into a refusal for the requests that waited for it, because they were never sent. */
export const asRefusal = (error: unknown): BalsaError =>
  error instanceof BalsaError && error.family === 'refused' ? error : new BalsaError('UNAVAILABLE', messageOf(error), { cause: error })
