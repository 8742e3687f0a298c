import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import type { CallOptions } from '../store-types.js'
import type { CoordinationEnvironment, LeaseCalls } from './environment.js'
import type { Lease } from './types.js'
import { settledWithin } from './waiting.js'

/**
 * Share of the time to live that a holder does without: for clocks that run at different speeds, and for stopping what the lease protects.
 */
const MARGIN_SHARE = 0.1
/** A keep-alive is sent when this share of the time has passed since the one before. */
const RENEW_SHARE = 1 / 3
/** And after a failed one, when this share has passed. */
const RETRY_SHARE = 1 / 20
/** A keep-alive that is not answered for this share is sent again: it may have been lost, and then only time would tell. */
const PATIENCE_SHARE = 1 / 4

/** Closing a store waits no longer for a holder of a lock. */
const LONGEST_STOP_MS = 2000
/** Whoever releases waits no longer for the cluster: enough for a change of the leader, and less than a process has that is told to end. */
const RELEASING_MS = 3000
const REVOKE_AGAIN_MS = 200

/** After these errors no keep-alive will succeed. */
const FINAL: ReadonlySet<string> = new Set(['LEASE_NOT_FOUND', 'STOPPED', 'INVALID'])
/** After these the same call may succeed a little later. */
export const PASSING: ReadonlySet<string> = new Set(['DEADLINE', 'OVERLOADED'])

/** See {@link Lease}. */
export class KeptLease implements Lease {
  readonly id: bigint
  readonly ttlMs: number
  readonly #store: LeaseCalls
  readonly #clock: Clock
  /** The signal and its reason are created on first use: they would be a tenth of the cost of a lock whose holder never asks. */
  #controller: AbortController | null = null
  /** Null until the lease has ended. */
  #reason: (() => BalsaError) | null = null
  #holderTimer: Timer | null = null
  readonly #leases: CoordinationEnvironment['leases']
  /** Others wait for its end, and it protects something from them. */
  readonly #isLock: boolean
  /** Until then nobody can take it away, unless somebody revokes it. */
  #certainUntilMs: number
  #expiryTimer: Timer | null = null
  #renewalTimer: Timer | null = null
  #releasing: Promise<void> | null = null
  #onRelease = (): void => undefined

  /** `sentMs` is when the grant was sent: the cluster counts from a later moment. */
  constructor({ store, clock, leases }: CoordinationEnvironment, id: bigint, ttlMs: number, sentMs: number, isLock: boolean) {
    this.#store = store
    this.#clock = clock
    this.#leases = leases
    this.#isLock = isLock
    leases.add(this)
    this.id = id
    this.ttlMs = ttlMs
    this.#certainUntilMs = this.#certainAfter(sentMs)
    this.#expireLater()
    this.#renewAt(sentMs + ttlMs * RENEW_SHARE)
  }

  static async grant(environment: CoordinationEnvironment, ttlMs: number, options: CallOptions, isLock = false): Promise<KeptLease> {
    const sentMs = environment.clock.now()
    const granted = await environment.store.grantLease(ttlMs, options)
    return new KeptLease(environment, granted.id, granted.ttlMs, sentMs, isLock)
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#reason !== null && !this.#controller.signal.aborted) this.#controller.abort(this.#reason())
    return this.#controller.signal
  }

  /** Calls `callback` after the delay, unless the lease ends first. For one caller. */
  whenHeldFor(delayMs: number, callback: () => void): void {
    if (this.#reason === null) this.#holderTimer = this.#clock.setTimer(delayMs, callback)
  }

  get remainingMs(): number {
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

  /** Whoever sees from something else that it is gone says so. */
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
    this.#controller?.abort(reason())
  }

  /**
   * The store closes: it is lost now, and ends when the writes under way, which may need it, have ended. The holder of a lock may be at
   * work: it ends when he releases it, or when he has had the time for stopping that he always has; if that is too long, with its own time.
   */
  async close(idle: Promise<void>): Promise<void> {
    this.lose('the store was closed')
    const stopMs = this.#isLock ? this.ttlMs * MARGIN_SHARE : 0
    if (stopMs > 0 && this.#releasing === null) await this.#released(Math.min(stopMs, LONGEST_STOP_MS))
    await idle
    if (stopMs <= LONGEST_STOP_MS) await this.release()
  }

  /** Resolves when the holder releases it, or after so many ms. */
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
   * For as long as it takes: the time of a cluster that is away stands still, and when it is back others would wait for all that is left of
   * the lease, although nobody holds it.
   */
  async #revoke(): Promise<void> {
    for (;;) {
      try {
        await this.#store.revokeLease(this.id)
        return
      } catch (error) {
        // To revoke it twice does no harm. After any other error it has ended, or does so by itself.
        if (!(error instanceof BalsaError && (error.family === 'unknown' || PASSING.has(error.code)))) return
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

  #renewAt(timeMs: number): void {
    this.#renewalTimer?.cancel()
    this.#renewalTimer = this.#clock.setTimer(Math.max(0, timeMs - this.#clock.now()), () => this.#renew())
  }

  #renew(): void {
    this.#renewalTimer = null
    // After a pause of the process this timer may come before the other one.
    const { remainingMs } = this
    if (remainingMs === 0) return
    const sentMs = this.#clock.now()
    const deadlineMs = Math.min(remainingMs, this.ttlMs * PATIENCE_SHARE)
    this.#store.keepLeaseAlive(this.id, { deadlineMs, signal: this.signal }).then(
      () => {
        if (this.signal.aborted) return
        this.#certainUntilMs = this.#certainAfter(sentMs)
        if (this.remainingMs === 0) return
        this.#expireLater()
        this.#renewAt(sentMs + this.ttlMs * RENEW_SHARE)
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
