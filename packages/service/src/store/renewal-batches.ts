/**
 * The cost of renewals lies in the messages and fsyncs of each round, and a few milliseconds do not matter to a lease. So a member keeps
 * one batch in flight and collects the next batch meanwhile. A lone renewal is not delayed.
 */
import type { Clock, Timer } from '@balsa/raft'

/** A slow or lost batch delays the next one by at most this much. */
const MAX_WAIT_MS = 20

export class RenewalBatches<Renewal> {
  readonly #clock: Clock
  readonly #send: (batch: readonly Renewal[]) => Promise<unknown>
  #inFlight = 0
  #waiting: Renewal[] = []
  #timer: Timer | null = null

  constructor(clock: Clock, send: (batch: readonly Renewal[]) => Promise<unknown>) {
    this.#clock = clock
    this.#send = send
  }

  add(renewal: Renewal): void {
    this.#waiting.push(renewal)
    if (this.#inFlight === 0) this.#release()
    else this.#timer ??= this.#clock.setTimer(MAX_WAIT_MS, () => this.#release())
  }

  readonly #ended = (): void => {
    if (--this.#inFlight === 0) this.#release()
  }

  #release(): void {
    const batch = this.#waiting
    if (batch.length === 0) return
    this.#waiting = []
    this.#timer?.cancel()
    this.#timer = null
    this.#inFlight++
    this.#send(batch).then(this.#ended, this.#ended)
  }
}
