import { BalsaError, type Clock, type ErrorCode, type Timer } from '@balsa/raft'
import { lockFootprint } from '../../api/order/footprint.js'
import { ordered } from '../../api/order/order-option.js'
import type { GrantOptions } from '../../api/store-types.js'
import type { CoordinationEnvironment, LeaseCalls } from './environment.js'
import type { Lease } from './types.js'
import { settledWithin } from '../../api/calls/waiting.js'

/** The holder treats its lease as lost this fraction of the TTL early, to allow for clock drift and for stopping its work. */
const MARGIN_SHARE = 0.1
/** The interval between keep-alives, as a fraction of the TTL. */
const RENEW_SHARE = 1 / 3
/** The delay after a failed keep-alive, as a fraction of the TTL. */
const RETRY_SHARE = 1 / 20
/** The timeout of one keep-alive, as a fraction of the TTL. A keep-alive that times out is sent again. */
const TIMEOUT_SHARE = 1 / 4

/** The maximum time that a closing store waits for a holder to release its lock. */
const LONGEST_STOP_MS = 2000
/** The longest that `release` waits: enough for a leader change, and less than the usual grace period of a terminating process. */
const RELEASING_MS = 3000
const REVOKE_AGAIN_MS = 200

/** After these errors no keep-alive will succeed. */
const FINAL: ReadonlySet<ErrorCode> = new Set(['LEASE_NOT_FOUND', 'STOPPED', 'INVALID'])
/** Transient errors: the same call may succeed a little later. */
export const TRANSIENT: ReadonlySet<ErrorCode> = new Set(['DEADLINE', 'OVERLOADED'])

/** A reading of the monotonic clock, and of the time that it has missed. */
interface Moment {
  readonly nowMs: number
  readonly suspendedMs: number
}

export const momentOf = ({ clock, suspensions }: CoordinationEnvironment): Moment => ({
  suspendedMs: suspensions?.totalMs ?? 0,
  nowMs: clock.now(),
})

/** See {@link Lease}. */
export class KeptLease implements Lease {
  readonly id: bigint
  readonly ttlMs: number
  readonly #store: LeaseCalls
  readonly #clock: Clock
  /** Created on first use of `signal`, because creating a signal and its abort reason takes a tenth of a lock's total cost. */
  #controller: AbortController | null = null
  /** Creates the signal's abort reason. Null until the lease has ended. */
  #reason: (() => BalsaError) | null = null
  #holderTimer: Timer | null = null
  readonly #leases: CoordinationEnvironment['leases']
  /** The prefix of the lock that the lease backs, or null. A lock's holder gets a grace period when the store closes. */
  readonly #lock: Uint8Array | null
  /** The lease cannot expire before this time, although it can be revoked. */
  #certainUntilMs: number
  /** `Suspensions.totalMs` when the last successful request was sent. `#certainUntilMs` does not count later suspensions. */
  #suspendedMs: number
  readonly #suspensions: CoordinationEnvironment['suspensions']
  readonly #stopListening: (() => void) | undefined
  /** Called when a renewal succeeds or the lease ends. */
  #onDecided = (): void => undefined
  #expiryTimer: Timer | null = null
  #renewalTimer: Timer | null = null
  #releasing: Promise<void> | null = null
  #onRelease = (): void => undefined

  /** `sent` is when the grant request was sent. Counting the TTL from then is safe, because the cluster starts counting later. */
  constructor(
    { store, clock, leases, suspensions }: CoordinationEnvironment,
    id: bigint,
    ttlMs: number,
    sent: Moment,
    lock: Uint8Array | null,
  ) {
    const sentMs = sent.nowMs
    this.#suspendedMs = sent.suspendedMs
    this.#suspensions = suspensions
    this.#stopListening = suspensions?.onResume(() => this.renewNow())
    this.#store = store
    this.#clock = clock
    this.#leases = leases
    this.#lock = lock
    leases.add(this)
    this.id = id
    this.ttlMs = ttlMs
    this.#certainUntilMs = this.#certainAfter(sentMs)
    this.#expireLater()
    this.#renewAfter(sentMs)
  }

  static async grant(
    environment: CoordinationEnvironment,
    ttlMs: number,
    options: GrantOptions,
    lock: Uint8Array | null = null,
  ): Promise<KeptLease> {
    const sent = momentOf(environment)
    const granted = await environment.store.grantLease(ttlMs, options)
    return new KeptLease(environment, granted.id, granted.ttlMs, sent, lock)
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#reason !== null && !this.#controller.signal.aborted) this.#controller.abort(this.#reason())
    return this.#controller.signal
  }

  /** Calls `callback` after the delay, unless the lease ends first. Call this only once per lease. */
  whenHeldFor(delayMs: number, callback: () => void): void {
    if (this.#reason === null) this.#holderTimer = this.#clock.setTimer(delayMs, callback)
  }

  get remainingMs(): number {
    return Math.max(0, this.#untilExpiryMs() - this.#missedMs)
  }

  /** How long before the end of its TTL the holder treats the lease as lost. */
  get marginMs(): number {
    return this.ttlMs * MARGIN_SHARE
  }

  /** Resolves to whether the lease is held. With `leftMs` or less, as after a suspension, that waits for a renewal. One caller may wait. */
  async confirm(leftMs = 0): Promise<boolean> {
    while (this.remainingMs <= leftMs && this.#reason === null) await new Promise<void>((resolve) => (this.#onDecided = resolve))
    return this.#reason === null
  }

  get #missedMs(): number {
    return (this.#suspensions?.totalMs ?? 0) - this.#suspendedMs
  }

  /** Returns the time left on the monotonic clock, and ends the lease if there is none. */
  #untilExpiryMs(): number {
    if (this.#reason !== null) return 0
    const remainingMs = this.#certainUntilMs - this.#clock.now()
    if (remainingMs > 0) return remainingMs
    this.#expire()
    return 0
  }

  release(): Promise<void> {
    this.#releasing ??= this.#release()
    this.#onRelease()
    return this.#releasing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }

  /** Marks the lease as lost, with LEASE_LOST as the signal's reason. */
  lose(message: string, cause?: unknown): void {
    this.#end(() => new BalsaError('LEASE_LOST', message, { cause }))
  }

  /** Sends the next keep-alive now, unless one is in flight. */
  renewNow(): void {
    if (this.#renewalTimer !== null) this.#renewAt(this.#clock.now())
  }

  abort(reason: BalsaError): void {
    this.#end(() => reason)
  }

  #end(reason: () => BalsaError): void {
    if (this.#reason !== null) return
    this.#reason = reason
    this.#holderTimer?.cancel()
    this.#expiryTimer?.cancel()
    this.#renewalTimer?.cancel()
    this.#leases.delete(this)
    this.#stopListening?.()
    this.#onDecided()
    this.#controller?.abort(reason())
  }

  /**
   * Aborts the lease because the store is closing, and revokes it after the writes in flight, which may use it. A lock is revoked when its
   * holder releases it or its grace period ends. If that period exceeds `LONGEST_STOP_MS`, the lock is left to expire.
   */
  async close(idle: Promise<void>): Promise<void> {
    this.lose('the store was closed')
    const stopMs = this.#lock === null ? 0 : this.marginMs
    if (stopMs > 0 && this.#releasing === null) await this.#released(Math.min(stopMs, LONGEST_STOP_MS))
    await idle
    if (stopMs <= LONGEST_STOP_MS) await this.release()
  }

  /** Resolves when the holder releases the lease, or after `limitMs`. */
  #released(limitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(limitMs, resolve)
      this.#onRelease = () => {
        timer.cancel()
        resolve()
      }
    })
  }

  async #release(): Promise<void> {
    this.lose('the lease was released')
    await settledWithin(this.#clock, RELEASING_MS, this.#revoke())
  }

  /**
   * Revokes the lease, retrying without a time limit. Expiry is no substitute: cluster time can stand still during an outage, so waiters
   * would afterwards wait out the rest of the TTL although the lock has no holder.
   *
   * Each retry is a new write, so it waits twice as long as all before it. With a fixed deadline, a cluster that responds later than that
   * would get the revocation again forever, and many such revocations would keep it that slow.
   */
  async #revoke(): Promise<void> {
    // A lock's lease has one known key, so calls on other keys need not wait for its release.
    const options = this.#lock === null ? {} : ordered({}, { footprint: lockFootprint(this.#lock, this.id) })
    const startMs = this.#clock.now()
    for (let wasSent = false; ;) {
      try {
        await this.#store.revokeLease(this.id, wasSent ? { ...options, deadlineMs: 2 * (this.#clock.now() - startMs) } : options)
        return
      } catch (error) {
        // Retry after unknown outcomes and transient errors: revoking twice is harmless. Otherwise the lease is gone or will expire.
        if (!(error instanceof BalsaError && (error.family === 'unknown' || TRANSIENT.has(error.code)))) return
        wasSent ||= error.family === 'unknown'
      }
      await new Promise<void>((resolve) => void this.#clock.setTimer(REVOKE_AGAIN_MS, resolve))
    }
  }

  #certainAfter(sentMs: number): number {
    return sentMs + this.ttlMs * (1 - MARGIN_SHARE)
  }

  #expire(): void {
    this.lose(`the lease could not be kept alive: the last success was sent ${Math.floor(this.ttlMs * (1 - MARGIN_SHARE))} ms ago or more`)
  }

  #expireLater(): void {
    this.#expiryTimer?.cancel()
    const delayMs = Math.max(0, this.#certainUntilMs - this.#clock.now())
    this.#expiryTimer = this.#clock.setTimer(delayMs, () => {
      if (this.#clock.now() < this.#certainUntilMs) this.#expireLater()
      else this.#expire()
    })
  }

  #renewAfter(sentMs: number): void {
    this.#renewAt(sentMs + this.ttlMs * RENEW_SHARE - this.#missedMs)
  }

  #renewAt(timeMs: number): void {
    this.#renewalTimer?.cancel()
    this.#renewalTimer = this.#clock.setTimer(Math.max(0, timeMs - this.#clock.now()), () => this.#renew())
  }

  #renew(): void {
    this.#renewalTimer = null
    // Check for expiry first: after a process pause, the renewal timer may run before the expiry timer.
    const remainingMs = this.#untilExpiryMs()
    if (remainingMs === 0) return
    const suspendedMs = this.#suspensions?.totalMs ?? 0
    const sentMs = this.#clock.now()
    const deadlineMs = Math.min(remainingMs, this.ttlMs * TIMEOUT_SHARE)
    this.#store.keepLeaseAlive(this.id, { deadlineMs, signal: this.signal }).then(
      () => {
        if (this.signal.aborted) return
        this.#certainUntilMs = this.#certainAfter(sentMs)
        this.#suspendedMs = suspendedMs
        if (this.#untilExpiryMs() === 0) return
        this.#expireLater()
        this.#renewAfter(sentMs)
        this.#onDecided()
      },
      (error: unknown) => {
        if (this.signal.aborted) return
        if (error instanceof BalsaError && (FINAL.has(error.code) || error.family === 'fatal'))
          this.lose(`${error.code}: ${error.message}`, error)
        else this.#renewAt(this.#clock.now() + this.ttlMs * RETRY_SHARE)
      },
    )
  }
}
