import { BalsaError } from '@balsa/raft'
import type { Coordinator } from '../libraries/coordination/coordinator.js'
import type { CloseTask } from './adapter-link.js'
import type { ImmediateGets } from './immediate-gets.js'
import type { Ordering } from '../api/order/order-option.js'
import type { Updates } from '../api/updates/updates.js'
import type { JobService } from '../libraries/jobs/job-service.js'
import type { Mirrors } from '../libraries/mirror/mirrors.js'
import type { CallEnvironment } from '../api/calls/call.js'
import type { CallName } from '../api/calls/call-options.js'
import type { StoreWatches } from '../api/calls/watches.js'
import type { CallQueue } from '../api/calls/call-queue.js'

/** How long `close` waits for pending calls: enough for a leader change, but less than a terminating process's usual grace period. */
const CLOSING_MS = 3000

/** What must end when the store does. */
interface StoreParts {
  readonly calls: CallQueue
  readonly immediate: ImmediateGets
  readonly watches: StoreWatches
  readonly updates: Updates
  readonly mirrors: Mirrors
  readonly jobs: JobService
  readonly coordinator: Coordinator
}

/** Decides whether a store accepts calls, and ends its parts in order when it closes or fails. */
export class StoreLifetime {
  /** The adapters' work that must finish before the store stops accepting calls. */
  readonly closeTasks: Set<CloseTask> = new Set()
  readonly #environment: CallEnvironment
  readonly #parts: () => StoreParts
  #state: 'open' | 'closing' | 'closed' = 'open'
  #closing: Promise<void> | null = null
  #failure: BalsaError | null = null

  /** `parts` is a function, because they are created later, and need `requireOpen`. */
  constructor(environment: CallEnvironment, parts: () => StoreParts) {
    this.#environment = environment
    this.#parts = parts
  }

  get isOpen(): boolean {
    return this.#state === 'open' && this.#failure === null
  }

  fail(error: BalsaError): void {
    const { calls, updates, watches, coordinator } = this.#parts()
    this.#failure = error
    // Fail the calls first: abandoning the session would reject the writes that wait for it with STOPPED.
    for (const call of calls.all) call.fail(error)
    updates.refuseAll(error)
    watches.endAll(error)
    coordinator.fail(error)
    calls.abandonSession()
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    const { clock, backend } = this.#environment
    const { calls, immediate, watches, updates, mirrors, jobs, coordinator } = this.#parts()
    const handingBack = jobs.close()
    if (handingBack !== null) await handingBack
    if (this.closeTasks.size > 0) await Promise.allSettled([...this.closeTasks].map((task) => task()))
    immediate.flush()
    this.#state = 'closing'
    mirrors.close()
    watches.endAll(null)
    await new Promise<void>((resolve) => {
      const timer = clock.setTimer(CLOSING_MS, resolve)
      void coordinator
        // Wait only for writes before releasing leases and locks: reads never use a lease, and a slow read must not delay the release.
        .close(() => calls.writesFinished())
        .then(() => calls.allFinished())
        .then(() => {
          timer.cancel()
          resolve()
        })
    })
    this.#state = 'closed'
    for (const call of calls.all) call.stop()
    updates.refuseAll(closed())
    await calls.closeSession()
    await backend.close()
  }

  /** Throws if the store has failed or is closed. A closing store finishes its pending calls, and releases its leases and locks. */
  requireOpen(call: CallName, ordering?: Ordering): void {
    if (this.#failure !== null) throw new BalsaError(this.#failure.code, this.#failure.message, this.#failure)
    if (this.#state === 'open' || (this.#state === 'closing' && (call === 'revokeLease' || ordering?.isInTurn))) return
    throw closed()
  }
}

const closed = (): BalsaError => new BalsaError('STOPPED', 'the store is closed')
