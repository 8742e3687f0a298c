/**
 * Counts the bytes of the commands that a member keeps for its callers, and limits them while it has no quorum. It then keeps no more than
 * a leader would accept at once. With a quorum the backlog drains, so a burst is not refused here.
 */
import type { BalsaError } from '@balsa/util/internal'
import { overloaded } from './proposals.js'

/** The key of a replica's {@link PendingBytes}, for the layers above it that also keep commands. */
export const PENDING_BYTES: unique symbol = Symbol('pendingBytes')

export class PendingBytes {
  readonly maxBytes: number
  readonly #hasQuorum: () => boolean
  #bytes = 0

  constructor(maxBytes: number, hasQuorum: () => boolean) {
    this.maxBytes = maxBytes
    this.#hasQuorum = hasQuorum
  }

  /** Returns the reason to refuse a command of this size, or null. A command of any size may wait alone. */
  refusal(bytes: number): BalsaError | null {
    if (this.#bytes === 0 || this.#bytes + bytes <= this.maxBytes || this.#hasQuorum()) return null
    return overloaded(`commands of ${this.#bytes} bytes are waiting for a leader with a quorum`)
  }

  add(bytes: number): void {
    this.#bytes += bytes
  }

  remove(bytes: number): void {
    this.#bytes -= bytes
  }

  /** Counts a command until `wait` has settled. */
  during<Value>(bytes: number, wait: Promise<Value>): Promise<Value> {
    this.add(bytes)
    return wait.finally(() => this.remove(bytes))
  }
}
