import { BalsaError } from '@balsa/raft'

/** The delay before the first scrub. It is short, because startup reads only metadata. */
const FIRST_PAUSE_MS = 1000
const MIN_INTERVAL_MS = 60_000
const MAX_INTERVAL_MS: number = 24 * 3_600_000
/** The pause between passes, as a multiple of a pass's duration. It limits scrubbing to 0.2% of the time at any store size. */
const PAUSE_FACTOR = 500

/** Verifies the data files periodically, so that corruption in unread data is found while other members still have good copies. */
export class Scrub {
  readonly #verify: () => Promise<unknown>
  #timer: NodeJS.Timeout | undefined
  #isStopped = false

  /** `verify` must report corruption itself, because the scrub only stops. The scrub's timer does not keep the process alive. */
  constructor(verify: () => Promise<unknown>) {
    this.#verify = verify
    this.#schedule(FIRST_PAUSE_MS)
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }

  #schedule(pauseMs: number): void {
    if (!this.#isStopped) this.#timer = setTimeout(() => void this.#run(), pauseMs).unref()
  }

  async #run(): Promise<void> {
    const startMs = performance.now()
    try {
      await this.#verify()
    } catch (error) {
      // Stop after corruption. Any other failure, such as a lack of descriptors or disk space, is retried at the next scrub.
      if (error instanceof BalsaError && error.code === 'CORRUPT') return
    }
    this.#schedule(Math.min(MAX_INTERVAL_MS, Math.max(MIN_INTERVAL_MS, PAUSE_FACTOR * (performance.now() - startMs))))
  }
}
