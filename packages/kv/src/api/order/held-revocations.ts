/**
 * A revocation can delete any key, as far as the client knows, so no call may pass it. If it waits for a busy key, the client therefore
 * asks for the keys of its lease. If that fails, the revocation keeps holding up all keys.
 *
 * Ann's update of `seat/1` keeps losing, and Bob revokes the lease of that key. Cy's `get('menu')` waits for the revocation. Once the
 * cluster has said that the lease has only `seat/1`, the revocation counts as a write of that key, and Cy's get goes out.
 */
import { keyToString } from '@balsa/machine/internal'
import { leaseName, type Span } from './footprint.js'
import type { PendingWrites } from './pending-writes.js'
import type { Ticket } from './ticket.js'

/** Reads the keys of a lease, without waiting for any call. */
export type KeysOfLease = (lease: bigint) => Promise<readonly Uint8Array[]>

export class HeldRevocations {
  readonly #writes: PendingWrites
  readonly #keysOf: KeysOfLease
  readonly #onFound: (revocation: Ticket) => void
  /** The revocations that have had to wait, and whose keys have not been asked for, with their leases. */
  readonly #unasked = new Map<Ticket, bigint>()

  constructor(writes: PendingWrites, keysOf: KeysOfLease, onFound: (revocation: Ticket) => void) {
    this.#writes = writes
    this.#keysOf = keysOf
    this.#onFound = onFound
  }

  get oldest(): Ticket | undefined {
    return this.#unasked.keys().next().value
  }

  /** Ignores a write that is not a revocation. */
  add(write: Ticket): void {
    const { revokes } = write.footprint
    if (revokes !== undefined) this.#unasked.set(write, revokes)
  }

  remove(write: Ticket): void {
    if (this.#unasked.size > 0) this.#unasked.delete(write)
  }

  /** Asks for all at once. Otherwise each would hold up the later ones for a round trip. */
  askForKeys(): void {
    const asked = [...this.#unasked]
    this.#unasked.clear()
    for (const [revocation, lease] of asked) void this.#ask(revocation, lease)
  }

  async #ask(revocation: Ticket, lease: bigint): Promise<void> {
    const writes = this.#writes
    // The response may lack the keys that earlier writes are attaching to the lease.
    const attaching = (['changing', 'comparing'] as const).flatMap((use) => writes.between(undefined, revocation, leaseName(lease), use))
    // The order is in the middle of a change, so make the call afterwards.
    const stored = await Promise.resolve(lease)
      .then(this.#keysOf)
      .catch(() => null)
    if (stored === null || revocation.phase !== 'blocked') return
    const keys: Span[] = [...stored.map((key) => keyToString(key)), ...attaching.flatMap(({ footprint }) => footprint.writes)]
    writes.remove(revocation)
    revocation.foundLeaseKeys(keys)
    writes.add(revocation)
    this.#onFound(revocation)
  }
}
