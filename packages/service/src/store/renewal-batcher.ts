/**
 * Group commit for lease renewals. Their cost lies in the messages and fsyncs of each replication round, and a few milliseconds do not
 * matter to a lease. So a member keeps one batch in flight and collects the next batch meanwhile. A lone renewal is not delayed.
 */
import type { Clock, Timer } from '@balsa/raft'

/** A slow or lost batch delays the next one by at most this much. */
const MAX_WAIT_MS = 20

export class RenewalBatcher {
  readonly #clock: Clock
  #inFlight = 0
  #waiting: (() => void)[] = []
  #timer: Timer | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  run<Result>(propose: () => Promise<Result>): Promise<Result> {
    if (this.#inFlight === 0) return this.#start(propose)
    this.#timer ??= this.#clock.setTimer(MAX_WAIT_MS, () => this.#release())
    return new Promise((resolve) => this.#waiting.push(() => resolve(this.#start(propose))))
  }

  #start<Result>(propose: () => Promise<Result>): Promise<Result> {
    const outcome = propose()
    this.#inFlight++
    outcome.then(this.#ended, this.#ended)
    return outcome
  }

  readonly #ended = (): void => {
    if (--this.#inFlight === 0) this.#release()
  }

  #release(): void {
    const batch = this.#waiting
    this.#waiting = []
    this.#timer?.cancel()
    this.#timer = null
    for (const start of batch) start()
  }
}
