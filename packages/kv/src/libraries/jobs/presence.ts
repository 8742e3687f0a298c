import { BalsaError, type Timer } from '@balsa/raft'
import type { Lease } from '../coordination/types.js'
import { hasCode } from '../../api/convenience/budget.js'
import type { BytesLike, Condition } from '../../api/store-types.js'
import { isFinal, type JobEnvironment, type Reporter } from './environment.js'

export interface PresenceOptions {
  readonly key: BytesLike
  readonly ttlMs: number
  readonly reporter: Reporter
  value(): string
  /** Runs one session: reads the current state, and follows it until `signal` aborts. */
  serve(signal: AbortSignal): Promise<void>
  /** Called when the lease is lost, after which other instances may soon see the key disappear. */
  onLost?(reason: unknown): void
  /** Called when the store has closed or failed permanently. */
  onEnd(error: BalsaError): void
}

/** How often an instance tries to register while the store is over its quota. */
const FULL_RETRY_MS = 5000
/** The lease TTL in tests: five years, so that advancing a test's clock triggers no renewals. */
const TEST_TTL_MS = 5 * 365 * 86_400_000

/**
 * Keeps an instance's key alive, and starts a new session after any error. Each session moves the key to a new lease. Writes that are
 * conditional on the lease therefore cannot take effect in a later session, even if their outcome was unknown.
 */
export class Presence {
  /** The lease of the instance's key, or null if the key may not exist. The instance works without a lease only while the store is full. */
  lease: Lease | null = null
  /** A transaction condition that holds while the instance's key is attached to `lease`. */
  isRegistered: Condition | null = null
  readonly #environment: JobEnvironment
  readonly #options: PresenceOptions
  readonly #stop = new AbortController()
  #session = new AbortController()
  /** The most recent lease. It is kept for release even after it was lost, because the cluster may not have expired it yet. */
  #lastLease: Lease | null = null
  /** A newly granted lease to which the key is not yet known to be attached. */
  #nextLease: Lease | null = null
  #failures = 0

  constructor(environment: JobEnvironment, options: PresenceOptions) {
    this.#environment = environment
    this.#options = options
    environment.clock.defer(() => void this.#run())
  }

  /** Ends the current session because of an error. A new session starts unless the error is permanent. */
  restart(error: unknown): void {
    if (this.#stop.signal.aborted) return
    if (isFinal(error)) this.#options.onEnd(error)
    else if (!this.#session.signal.aborted) this.#options.reporter.storeError(error)
    this.#session.abort()
  }

  lose(reason: unknown = new BalsaError('LEASE_LOST', 'the lease of the worker has expired or was revoked')): void {
    if (this.lease === null) return
    this.lease = this.isRegistered = null
    this.#options.onLost?.(reason)
    this.#session.abort()
  }

  /** Stops the sessions and releases the leases, which deletes the instance's key. */
  async close(): Promise<void> {
    this.#stop.abort()
    this.#session.abort()
    this.lease = this.isRegistered = null
    await Promise.all([this.#lastLease?.release(), this.#nextLease?.release()])
  }

  async #run(): Promise<void> {
    const { clock } = this.#environment
    while (!this.#stop.signal.aborted) {
      const session = (this.#session = new AbortController())
      const startMs = clock.now()
      let retry: Timer | undefined
      try {
        if (!(await this.#register())) retry = clock.setTimer(FULL_RETRY_MS, () => session.abort())
        if (!session.signal.aborted) await this.#options.serve(session.signal)
      } catch (error) {
        this.restart(error)
      }
      retry?.cancel()
      session.abort()
      if (clock.now() - startMs >= FULL_RETRY_MS / 2) this.#failures = 0
      await this.#environment.backOff(this.#failures++, this.#stop.signal)
    }
  }

  /** Puts the instance's key on a new lease. Returns false if the store is over its quota. */
  async #register(): Promise<boolean> {
    const { store, isTest } = this.#environment
    const { key, ttlMs, reporter } = this.#options
    const { signal } = this.#stop
    try {
      if (this.#nextLease === null || this.#nextLease.remainingMs === 0)
        this.#nextLease = await store.lease(isTest ? TEST_TTL_MS : ttlMs, { signal })
      const lease = this.#nextLease
      if (!signal.aborted) await store.put(key, this.#options.value(), { lease: lease.id, signal })
      if (signal.aborted) void lease.release()
      else this.#adopt(lease)
      return true
    } catch (error) {
      if (hasCode(error, 'LEASE_NOT_FOUND')) void this.#nextLease?.release()
      if (!hasCode(error, 'NO_SPACE')) throw error
      reporter.storeError(error)
      return false
    }
  }

  #adopt(lease: Lease): void {
    const previous = this.#lastLease
    this.lease = this.#lastLease = lease
    this.isRegistered = { key: this.#options.key, lease: lease.id }
    this.#nextLease = null
    void previous?.release()
    const lose = (): void => {
      if (this.lease === lease) this.lose(lease.signal.reason)
    }
    if (lease.signal.aborted) lose()
    else lease.signal.addEventListener('abort', lose, { once: true })
  }
}
