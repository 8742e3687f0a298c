/**
 * The cost of renewals lies in the messages and fsyncs of each round, and a few milliseconds do not matter to a lease. So a member keeps
 * one batch in flight and collects the next batch meanwhile. A lone renewal is not delayed.
 */
import type { Clock, Timer } from '@balsa/raft'

/** A renewal waits at most this long for its batch, even behind one that is slow or lost. */
const MAX_WAIT_MS = 20

export class RenewalBatches<Renewal> {
  readonly #clock: Clock
  readonly #send: (batch: readonly Renewal[]) => Promise<unknown>
  readonly #quietMs: number
  #inFlight = 0
  #waiting: Renewal[] = []
  #timer: Timer | null = null
  #quietTimer: Timer | null = null

  /**
   * With `quietMs`, a batch that has begun goes on collecting until no renewal has come for that long. A steady stream then makes few
   * batches, and callers that wait for their responses lose little time.
   */
  constructor(clock: Clock, send: (batch: readonly Renewal[]) => Promise<unknown>, quietMs = 0) {
    this.#clock = clock
    this.#send = send
    this.#quietMs = quietMs
  }

  add(renewal: Renewal): void {
    this.#waiting.push(renewal)
    if (this.#inFlight === 0 && this.#timer === null) this.#release()
    else this.#timer ??= this.#clock.setTimer(MAX_WAIT_MS, () => this.#release())
  }

  readonly #ended = (): void => {
    if (--this.#inFlight > 0 || this.#waiting.length === 0) return
    if (this.#quietMs === 0) this.#release()
    else this.#releaseWhenQuiet()
  }

  #releaseWhenQuiet(): void {
    const { length } = this.#waiting
    this.#quietTimer = this.#clock.setTimer(this.#quietMs, () => {
      if (this.#waiting.length === length) this.#release()
      else this.#releaseWhenQuiet()
    })
  }

  #release(): void {
    const batch = this.#waiting
    this.#waiting = []
    this.#timer?.cancel()
    this.#quietTimer?.cancel()
    this.#timer = null
    this.#inFlight++
    this.#send(batch).then(this.#ended, this.#ended)
  }
}
