import { BalsaError } from '@balsa/raft'
import { hasCode } from '../../api/calls/budget.js'
import type { Condition, Operation } from '../../api/store-types.js'
import { settledWithin } from '../../api/calls/waiting.js'
import { isFinal, isTransient, type JobEnvironment } from './environment.js'
import { type Layout, when } from './layout.js'
import type { SharedLease } from './leases.js'
import type { Reporter } from './reporter.js'

export interface PresenceOptions {
  readonly layout: Layout
  /** The path of the instance's key. */
  readonly path: string
  readonly ttlMs: number
  readonly reporter: Reporter
  value(): string
  /** Runs one session: reads the current state, and follows it until `signal` aborts. */
  serve(signal: AbortSignal): Promise<void>
  /** Called when the lease is lost, after which other instances may soon see the key disappear. */
  onLost?(reason: unknown, hasStalled: boolean): void
  /** Called when the store has closed or failed permanently. */
  onEnd(error: BalsaError): void
}

/** After a session that has lasted this long, the next one starts without the back-off of earlier failures. */
const STABLE_MS = 2500
/** The longest that `close` waits for the key's deletion. */
const LEAVING_MS = 3000
/** The lease TTL in tests: five years, so that advancing a test's clock triggers no renewals. */
const TEST_TTL_MS = 5 * 365 * 86_400_000

/**
 * Keeps an instance's key alive, and starts a new session after any error. Each session stores a higher number. Writes that are
 * conditional on that number therefore cannot take effect in a later session, even if their outcome was unknown.
 */
export class Presence {
  readonly #environment: JobEnvironment
  readonly #options: PresenceOptions
  readonly #stop = new AbortController()
  /** The leases to which the key may be attached. A lost one stays here, because the cluster may not have expired it yet. */
  readonly #leases = new Set<SharedLease>()
  /** Null if the key may not exist. */
  #registration: { readonly shared: SharedLease; readonly condition: Condition } | null = null
  #session = new AbortController()
  #closed: Promise<void> | null = null

  constructor(environment: JobEnvironment, options: PresenceOptions) {
    this.#environment = environment
    this.#options = options
    environment.clock.defer(() => void this.#run())
  }

  /** A transaction condition that holds until the lease ends or the next session has registered. */
  get isRegistered(): Condition | null {
    return this.#registration?.condition ?? null
  }

  /** Whether the instance has a lease that cannot have expired. */
  get isAlive(): boolean {
    return (this.#registration?.shared.lease.remainingMs ?? 0) > 0
  }

  /** Ends the current session because of an error. A new session starts unless the error is permanent. */
  restart(error: unknown): void {
    if (this.#stop.signal.aborted) return
    if (isFinal(error)) this.#options.onEnd(error)
    else if (!this.#session.signal.aborted) this.#options.reporter.storeError(error)
    this.#session.abort()
  }

  lose(reason: unknown = new BalsaError('LEASE_LOST', 'the lease of the worker has expired or was revoked')): void {
    if (this.#registration === null) return
    const { hasStalled } = this.#registration.shared
    this.#registration = null
    this.#options.onLost?.(reason, hasStalled)
    this.#session.abort()
  }

  /** Stops the sessions and removes the instance's key. */
  close(): Promise<void> {
    this.#stop.abort()
    this.#session.abort()
    this.#registration = null
    return (this.#closed ??= settledWithin(this.#environment.clock, LEAVING_MS, this.#unregister()))
  }

  async #run(): Promise<void> {
    const { clock } = this.#environment
    for (let [number, failures] = [1, 0]; !this.#stop.signal.aborted; number++) {
      const session = (this.#session = new AbortController())
      const startMs = clock.now()
      try {
        await this.#register(String(number).padStart(10, '0'))
        if (!session.signal.aborted) await this.#options.serve(session.signal)
      } catch (error) {
        this.restart(error)
      }
      session.abort()
      if (clock.now() - startMs >= STABLE_MS) failures = 0
      await this.#environment.backOff(failures++, this.#stop.signal)
    }
  }

  /** Puts the instance's key and session number on the shared lease. */
  async #register(number: string): Promise<void> {
    const { leases, writes, isTest } = this.#environment
    const { layout, path, ttlMs } = this.#options
    const condition = { key: layout.key(`session/${path}`), value: number }
    let shared: SharedLease | null = null
    try {
      shared = await leases.join(isTest ? TEST_TTL_MS : ttlMs, this.#onLeaseEnd)
      this.#leases.add(shared)
      const lease = shared.lease.id
      const puts = (): Operation[] => [
        layout.workerPut(path, this.#options.value(), lease),
        layout.workerPut(`session/${path}`, number, lease),
      ]
      // The condition keeps a registration that arrives late from replacing a newer one.
      const build = (): Operation => when([{ ...condition, is: '>' }], [], puts())
      if (!this.#stop.signal.aborted) await writes.send({ lane: layout.id, line: layout.id + path, build })
      this.#registration = this.#stop.signal.aborted ? null : { shared, condition }
      void this.#leaveLeases()
      this.#onLeaseEnd()
    } catch (error) {
      if (hasCode(error, 'LEASE_NOT_FOUND')) void shared?.lease.release()
      throw error
    }
  }

  readonly #onLeaseEnd = (): void => {
    const signal = this.#registration?.shared.lease.signal
    if (signal?.aborted === true) this.lose(signal.reason)
  }

  /** Leaves all leases except that of the registration. Returns null if one of them still has holders. */
  #leaveLeases(): Promise<unknown> | null {
    const left = [...this.#leases].filter((shared) => shared !== this.#registration?.shared && this.#leases.delete(shared))
    const releases = left.flatMap((shared) => shared.leave(this.#onLeaseEnd) ?? [])
    return releases.length < left.length ? null : Promise.all(releases)
  }

  async #unregister(): Promise<void> {
    const { layout, path } = this.#options
    const released = this.#leaveLeases()
    if (released !== null) {
      await released
      return
    }
    const build = (): Operation => when([], [layout.delete(path), layout.delete(`session/${path}`)])
    const { writes, closed } = this.#environment
    for (let failures = 0; !closed.signal.aborted; failures++) {
      try {
        await writes.send({ lane: layout.id, line: layout.id + path, build })
        return
      } catch (error) {
        if (!isTransient(error)) return
        await this.#environment.backOff(failures, closed.signal)
      }
    }
  }
}
