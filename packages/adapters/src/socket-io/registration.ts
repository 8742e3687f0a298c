/**
 * Keeps a server's key in the store. The key is on a lease, not a TTL: lease time stops during an election, so the living stay registered,
 * and a renewal neither waits behind the store's writes nor adds to the history.
 *
 * Server A writes `instances/A`, and renews its lease with each heartbeat. If A freezes for longer than the lease, the key is deleted, and
 * the others stop awaiting A's responses. When A continues, it registers again.
 */
import { BalsaError } from '@balsa/raft'
import { toTtlMs } from '../adapter-store.js'
import type { AdapterStore } from '../promised-store.js'

export class Registration {
  readonly #store: AdapterStore
  readonly #key: string
  readonly #value: Promise<string>
  readonly #ttlMs: number
  #lease: bigint | null = null
  #renewing: Promise<void> | null = null
  #hasKey = false
  #hasEnded = false

  constructor(store: AdapterStore, key: string, value: Promise<string>, ttlMs: number) {
    this.#store = store
    this.#key = key
    this.#value = value
    this.#ttlMs = toTtlMs(ttlMs)
  }

  /** Renews the lease, or registers if there is none. Concurrent calls share one attempt. */
  renew(): Promise<void> {
    this.#renewing ??= this.#renew().finally(() => (this.#renewing = null))
    return this.#renewing
  }

  /** Records that the key has been deleted. */
  lost(): void {
    this.#hasKey = false
  }

  /** Removes the key. It expires if that fails. */
  end(): void {
    this.#hasEnded = true
    if (this.#lease !== null) this.#store.revokeLease(this.#lease).catch(() => undefined)
    this.#lease = null
  }

  async #renew(): Promise<void> {
    const value = await this.#value
    if (this.#hasEnded) return
    if (this.#lease === null || !(await this.#keepAlive(this.#lease))) {
      this.#hasKey = false
      this.#lease = (await this.#store.grantLease(this.#ttlMs)).id
    }
    if (this.#hasEnded) return this.end()
    if (this.#hasKey) return
    await this.#store.put(this.#key, value, { lease: this.#lease })
    this.#hasKey = true
  }

  /** Returns false if the lease has ended. */
  async #keepAlive(lease: bigint): Promise<boolean> {
    try {
      await this.#store.keepLeaseAlive(lease)
      return true
    } catch (error) {
      if (error instanceof BalsaError && error.code === 'LEASE_NOT_FOUND') return false
      throw error
    }
  }
}
