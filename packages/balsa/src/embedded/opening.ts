import { setTimeout as sleep } from 'node:timers/promises'
import { BalsaError } from '@balsa/raft'
import type { Logger } from '@balsa/server'

/** How the opening of a member talks to its caller. */
export interface OpenContext {
  readonly signal: AbortSignal
  readonly logger: Logger | undefined
  /** Shown to the user even without a logger. */
  readonly warn: (message: string) => void
}

const POLL_MS = 50
const WARN_AFTER_MS = 5000
const HINT =
  'Start a majority of the members with the same secret or certificates, and check that they reach each other. openTimeoutMs sets the wait.'

/** The waits of one `openStore` call. Whatever ends them names what the store was waiting for. */
export class Opening {
  readonly #context: OpenContext
  readonly #timeoutMs: number
  #blockedSinceMs: number | null = null
  #warned = false

  constructor(context: OpenContext, timeoutMs: number) {
    this.#context = context
    this.#timeoutMs = timeoutMs
  }

  /** Waits a moment for other members. Throws ABORTED, or DEADLINE when the opening has been blocked for too long. */
  async blocked(reason: string): Promise<void> {
    this.#blockedSinceMs ??= performance.now()
    const waitedMs = performance.now() - this.#blockedSinceMs
    if (waitedMs >= this.#timeoutMs)
      throw new BalsaError('DEADLINE', `openStore timed out after ${this.#timeoutMs} ms: ${reason}`, { hint: HINT })
    if (waitedMs >= WARN_AFTER_MS && !this.#warned) {
      this.#warned = true
      this.#context.warn(`openStore is waiting: ${reason}`)
    }
    await this.#pause(reason)
  }

  /** Waits a moment, or until `done`, for work that advances by itself and may take any time. Throws ABORTED. */
  progressing(reason: string, done?: Promise<void>): Promise<void> {
    this.#blockedSinceMs = null
    return this.#pause(reason, done)
  }

  async #pause(reason: string, done?: Promise<void>): Promise<void> {
    const { signal } = this.#context
    if (!signal.aborted) await Promise.race(done === undefined ? [sleep(POLL_MS)] : [sleep(POLL_MS), done])
    if (signal.aborted) throw new BalsaError('ABORTED', `openStore was aborted: ${reason}`, { cause: signal.reason })
  }
}
