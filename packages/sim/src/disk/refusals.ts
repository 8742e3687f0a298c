import { FAILED_READ, REFUSED_CHANGE, REFUSED_OPEN, Retries, type RetryPolicy } from '@balsa/raft/internal'
import type { DiskOperation, DiskPort } from './disk-port.js'

const POLICIES: Partial<Record<DiskOperation, RetryPolicy>> = {
  open: REFUSED_OPEN,
  create: REFUSED_OPEN,
  rename: REFUSED_CHANGE,
  remove: REFUSED_CHANGE,
  read: FAILED_READ,
}

/** Operations that the OS refuses temporarily. They go through the production retry logic, as in the Node.js adapter. */
export class Refusals {
  /** The number of operations that are being retried. */
  pending = 0
  readonly #port: DiskPort
  readonly #retries: Retries

  constructor(port: DiskPort) {
    this.#port = port
    this.#retries = new Retries({
      now: () => port.scheduler.nowMs,
      sleep: (ms) => port.later(ms, () => undefined),
      block: () => undefined,
    })
  }

  isRefused(operation: DiskOperation): boolean {
    return this.#port.hooks.conditions.refused.includes(operation)
  }

  /** Resolves when the operation is no longer refused. Rejects if the retries give up. */
  async waitOut(operation: DiskOperation): Promise<void> {
    const policy = POLICIES[operation] ?? { codes: [], limitMs: 0 }
    const error = Object.assign(new Error('refused'), { code: operation === 'read' ? 'EIO' : 'EBUSY' })
    this.pending++
    try {
      await this.#retries.repeat(policy, error, async () => (this.isRefused(operation) ? Promise.reject(error) : undefined))
      this.#port.hooks.outlasted(operation)
    } finally {
      this.pending--
    }
  }
}
