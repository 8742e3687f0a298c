/** Reads the remaining time of a mirror's leases in few requests. etcd and older clusters take one request per lease. */
import { MAX_TIMED_LEASES } from '@balsa/machine/internal'
import { unexpectedResponse } from '../../api/calls/transactions.js'
import { hasCode } from '../../api/calls/budget.js'
import type { MirrorEnvironment } from './environment.js'

/** The limits on requests in flight. They leave most of the store's `maxInFlight` to the application. */
const MAX_BATCHES = 16
const MAX_SINGLE_LOOKUPS = 256
/** etcd rounds the remaining time down to seconds. */
const ETCD_ROUNDING_MS = 1000

/** A lease ends between `earliestMs` and `latestMs`. Its time is `denied` if the user may not read another key on it. */
export type LeaseTime = { readonly earliestMs: number; readonly latestMs: number; readonly isOverdue: boolean } | 'missing' | 'denied'

interface Lookup {
  readonly lease: bigint
  readonly resolve: (time: LeaseTime | Promise<LeaseTime>) => void
  readonly reject: (error: unknown) => void
}

export class LeaseTimes {
  readonly #environment: MirrorEnvironment
  readonly #signal: AbortSignal
  readonly #waiting: Lookup[] = []
  #inFlight = 0

  constructor(environment: MirrorEnvironment, signal: AbortSignal) {
    this.#environment = environment
    this.#signal = signal
  }

  read(lease: bigint): Promise<LeaseTime> {
    return new Promise((resolve, reject) => {
      if (this.#waiting.push({ lease, resolve, reject }) === 1) this.#environment.mirrorClock.defer(() => this.#pump())
    })
  }

  #pump(): void {
    if (this.#signal.aborted) for (const { reject } of this.#waiting.splice(0)) reject(this.#signal.reason)
    const [maxRequests, size] = this.#environment.commands.isEtcd ? [MAX_SINGLE_LOOKUPS, 1] : [MAX_BATCHES, MAX_TIMED_LEASES]
    while (this.#waiting.length > 0 && this.#inFlight < maxRequests) void this.#send(this.#waiting.splice(0, size))
  }

  async #send(lookups: readonly Lookup[]): Promise<void> {
    const { mirrorClock: clock, suspensions } = this.#environment
    this.#inFlight += 1
    try {
      const [suspendedMs, sentMs] = [suspensions.totalMs, clock.now()]
      const times = await this.#request(lookups.map(({ lease }) => lease))
      const receivedMs = clock.now() + (this.#environment.commands.isEtcd ? ETCD_ROUNDING_MS : 0)
      const isOutdated = suspensions.totalMs > suspendedMs
      for (const [at, { lease, resolve }] of lookups.entries()) {
        const ms = times[at] ?? null
        if (isOutdated) resolve(this.read(lease))
        else resolve(ms === null ? 'missing' : { earliestMs: sentMs + ms, latestMs: receivedMs + ms, isOverdue: ms === 0 })
      }
    } catch (error) {
      for (const { resolve, reject } of lookups) {
        if (hasCode(error, 'PERMISSION_DENIED')) resolve('denied')
        else reject(error)
      }
    }
    this.#inFlight -= 1
    this.#pump()
  }

  async #request(leases: readonly bigint[]): Promise<readonly (number | null)[]> {
    const options = { signal: this.#signal, deadlineMs: Number.POSITIVE_INFINITY }
    const [first = 0n] = leases
    if (leases.length === 1) return [(await this.#environment.store.leaseInfo(first, options))?.remainingMs ?? null]
    const answer = await this.#environment.query({ type: 'leaseTimes', leases }, options)
    if (answer.type !== 'leaseTimes' || answer.remainingMs.length !== leases.length) throw unexpectedResponse(answer.type)
    return answer.remainingMs
  }
}
