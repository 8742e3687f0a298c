import { type Clock, Fifo } from '@balsa/raft'

/** Whoever has sent so much goes on in a later turn: hundreds of clients may have much to catch up on at the same moment. */
export const TURN_BYTES = 64 * 1024
/** What it costs to look whether a watch has something to send, in bytes that could be sent meanwhile. */
export const PULL_BYTES = 256

/**
 * A line of those who have a piece of work of some milliseconds each. One piece is done in a turn of the event loop, however many wait:
 * consensus, which has its turns from the same clock, never waits for more than one of them.
 */
export class Turns {
  readonly #clock: Pick<Clock, 'defer'>
  readonly #waiting = new Fifo<() => void>()

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#clock = clock
  }

  /** Resolves in a later turn, which the caller has for itself. */
  next(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      if (this.#waiting.length === 1) this.#clock.defer(this.#run)
    })
  }

  readonly #run = (): void => {
    this.#waiting.shift()?.()
    if (this.#waiting.length > 0) this.#clock.defer(this.#run)
  }
}
