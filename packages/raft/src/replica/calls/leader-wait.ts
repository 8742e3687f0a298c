import type { BalsaError } from '@balsa/util/internal'
import type { Clock } from '../../ports/clock.js'
import type { CallOptions } from './calls.js'
import { HeldCall } from './pending-call.js'
import { retryCall } from './retry.js'

interface Waitable {
  waitFor(condition: 'leader-known', options: CallOptions): Promise<void>
}

/**
 * Retries a replica's calls, and lets them sleep while it knows no leader. They share one wait at the replica, so an outage costs no
 * processor time, however many calls are pending.
 */
export class LeaderWait {
  readonly #clock: Clock
  readonly #replica: Waitable
  /** The calls that sleep, oldest first. Null while there is no wait at the replica. */
  #sleepers: Set<HeldCall> | null = null

  constructor(clock: Clock, replica: Waitable) {
    this.#clock = clock
    this.#replica = replica
  }

  /** Like `retryCall`, for a call that cannot succeed without a leader. */
  retry<Value, Options extends CallOptions>(
    options: Options,
    attempt: (options: Options) => Promise<Value>,
    shouldRetry?: (error: BalsaError) => boolean,
    startMs: number = this.#clock.now(),
  ): Promise<Value> {
    return retryCall(this.#clock, options, attempt, shouldRetry, { startMs, untilLeader: this.#sleep })
  }

  /** Also ends at the deadline, on the signal, and when the replica stops. The next attempt then fails with the right error. */
  readonly #sleep = ({ untilMs = Infinity, signal }: CallOptions): Promise<void> =>
    new Promise((resolve) => {
      const deadlineMs = untilMs - this.#clock.now()
      if (deadlineMs <= 0 || signal?.aborted === true) return resolve()
      const sleepers = (this.#sleepers ??= this.#beginWait())
      const call: HeldCall = new HeldCall(this.#clock, { deadlineMs, signal }, resolve, () => {
        sleepers.delete(call)
        resolve()
      })
      sleepers.add(call)
    })

  #beginWait(): Set<HeldCall> {
    const sleepers = new Set<HeldCall>()
    const wake = (): void => {
      this.#sleepers = null
      for (const call of sleepers) call.begin()
    }
    this.#replica.waitFor('leader-known', {}).then(wake, wake)
    return sleepers
  }
}
