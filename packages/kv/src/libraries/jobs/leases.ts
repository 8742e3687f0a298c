import type { Clock, Timer } from '@balsa/raft'
import type { Lease } from '../coordination/types.js'

/** A lease that all workers and schedules of one store and TTL share. It is released when its last holder leaves. */
export class SharedLease {
  readonly lease: Lease
  readonly #clock: Clock
  /** The holders, each as the callback that reports the lease's end to it. */
  readonly #holders = new Set<() => void>()
  #timer: Timer | null = null
  #awakeMs: number
  #stalledMs = -Infinity

  constructor(lease: Lease, clock: Clock) {
    this.lease = lease
    this.#clock = clock
    this.#awakeMs = clock.now()
    this.#watchEventLoop()
    lease.signal.addEventListener('abort', () => {
      this.#timer?.cancel()
      for (const onEnd of [...this.#holders]) onEnd()
    })
  }

  /** Whether this process has recently been blocked for half the TTL. A shorter stall cannot cost it the lease; an outage can. */
  get hasStalled(): boolean {
    const nowMs = this.#clock.now()
    return nowMs - this.#awakeMs > this.lease.ttlMs / 2 || nowMs - this.#stalledMs < this.lease.ttlMs
  }

  join(onEnd: () => void): void {
    this.#holders.add(onEnd)
  }

  /** Returns the pending release if this was the last holder, and null otherwise. */
  leave(onEnd: () => void): Promise<void> | null {
    this.#holders.delete(onEnd)
    return this.#holders.size === 0 ? this.lease.release() : null
  }

  #watchEventLoop(): void {
    const { ttlMs, signal } = this.lease
    const nowMs = this.#clock.now()
    if (nowMs - this.#awakeMs > ttlMs / 2) this.#stalledMs = nowMs
    this.#awakeMs = nowMs
    if (!signal.aborted) this.#timer = this.#clock.setTimer(ttlMs / 8, () => this.#watchEventLoop())
  }
}

/** The current shared lease for each TTL. */
export class SharedLeases {
  readonly #grant: (ttlMs: number) => Promise<Lease>
  readonly #clock: Clock
  readonly #current = new Map<number, SharedLease | Promise<SharedLease>>()

  constructor(grant: (ttlMs: number) => Promise<Lease>, clock: Clock) {
    this.#grant = grant
    this.#clock = clock
  }

  /** Joins the current lease, which is granted first if there is none or it has ended. */
  async join(ttlMs: number, onEnd: () => void): Promise<SharedLease> {
    let current = this.#current.get(ttlMs)
    if (current === undefined || (current instanceof SharedLease && current.lease.signal.aborted)) {
      current = this.#grant(ttlMs).then((lease) => new SharedLease(lease, this.#clock))
      this.#current.set(ttlMs, current)
      current.then(
        (granted) => this.#current.set(ttlMs, granted),
        () => this.#current.delete(ttlMs),
      )
    }
    const shared = current instanceof SharedLease ? current : await current
    shared.join(onEnd)
    return shared
  }
}
