/**
 * The updates that are first on a key, and are not paused. A call that names a range or a lease searches these, so that its cost does not
 * grow with the updates that it need not wait for. If a thousand updates wait on `cart/ann`, Bob's read of the prefix `cart/` looks at the
 * first. The indexes are brought up to date when a call searches them.
 */
import { leaseName, type Span } from './footprint.js'
import { KeyIndex } from './key-index.js'
import type { Ticket } from './ticket.js'

/** Stands for the leases of an update that has not read its keys. */
const UNREAD = 'unread'

type Choose = (updates: readonly Ticket[]) => Ticket | undefined

export class FirstUpdates {
  readonly #keysOf: (update: Ticket) => readonly Span[]
  readonly #byKey = new KeyIndex<Ticket>()
  readonly #byLease = new KeyIndex<Ticket>()
  readonly #indexed = new Map<Ticket, { readonly keys: readonly Span[]; readonly leases: readonly Span[] }>()
  readonly #changed = new Set<Ticket>()

  /** `keysOf` returns the keys on which an update is first, or none if it is paused. */
  constructor(keysOf: (update: Ticket) => readonly Span[]) {
    this.#keysOf = keysOf
  }

  /** Records that `keysOf` or the update's leases may have changed. */
  changed(update: Ticket): void {
    if (!update.hasLeft) this.#changed.add(update)
  }

  remove(update: Ticket): void {
    this.#changed.delete(update)
    const entry = this.#indexed.get(update)
    if (entry === undefined) return
    this.#indexed.delete(update)
    this.#byKey.remove(update, entry.keys)
    this.#byLease.remove(update, entry.leases)
  }

  inRange(before: Ticket, range: Span, choose: Choose): Ticket | undefined {
    this.#refresh()
    return this.#byKey.findBefore(before, [range], choose)
  }

  /** Searches the updates that have found this lease on their keys, or have not read them. */
  onLease(before: Ticket, lease: bigint, choose: Choose): Ticket | undefined {
    this.#refresh()
    return this.#byLease.findBefore(before, [leaseName(lease), UNREAD], choose)
  }

  #refresh(): void {
    for (const update of this.#changed) {
      this.remove(update)
      const keys = this.#keysOf(update)
      if (keys.length === 0) continue
      const leases = update.leases?.map(leaseName) ?? [UNREAD]
      this.#indexed.set(update, { keys, leases })
      this.#byKey.add(update, keys)
      this.#byLease.add(update, leases)
    }
  }
}
