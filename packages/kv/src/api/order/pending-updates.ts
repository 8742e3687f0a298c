/**
 * The updates of a `CallOrder`. An update is *paused* while its function waits for something, and *stalled* if it is paused or waits for a
 * stalled update. Reads and plain writes pass a stalled update, because the function may be waiting for them.
 */
import { ALL_KEYS, type Span } from './footprint.js'
import { itemAfter, itemBefore, KeyIndex } from './key-index.js'
import type { Ticket } from './ticket.js'

interface Search {
  /** Names the update whose function awaits this one, and so waits for it too. */
  readonly callerOf?: (update: Ticket) => Ticket | undefined
  /** Updates at which the search stops, because an earlier one has covered them. */
  readonly visited?: ReadonlySet<Ticket>
}

export class PendingUpdates {
  readonly #byKey = new KeyIndex<Ticket>()
  readonly #byFence = new KeyIndex<Ticket>()
  readonly #paused = new Set<Ticket>()
  /** The stalled updates, or null if they must be found again. */
  #stalled: Set<Ticket> | null = null

  get isEmpty(): boolean {
    return this.#byKey.isEmpty
  }

  add(update: Ticket): void {
    this.#byKey.add(update, update.footprint.writes)
    this.#byFence.add(update, update.footprint.reads)
    const stalled = this.#stalled
    if (stalled !== null && this.before(update).some((earlier) => stalled.has(earlier))) stalled.add(update)
  }

  remove(update: Ticket): void {
    this.#byKey.remove(update, update.footprint.writes)
    this.#byFence.remove(update, update.footprint.reads)
    this.#paused.delete(update)
    if (this.#stalled?.has(update) === true) this.#stalled = null
  }

  setPaused(update: Ticket, isPaused: boolean): void {
    if (isPaused) this.#paused.add(update)
    else this.#paused.delete(update)
    this.#stalled = null
  }

  /** The updates of a key, in call order. */
  of(key: Span): readonly Ticket[] {
    return this.#byKey.itemsOf(key) ?? []
  }

  /** For each of the update's keys, the update just before it. */
  before(update: Ticket): Ticket[] {
    return update.footprint.writes.flatMap((key) => itemBefore(this.of(key), update) ?? [])
  }

  /** Returns the given updates, and all that wait for them, also indirectly. */
  withWaiting(updates: Iterable<Ticket>, { callerOf, visited }: Search = {}): Set<Ticket> {
    const found = new Set(updates)
    for (const update of found) {
      if (visited?.has(update) === true) continue
      if (!update.hasLeft) for (const key of update.footprint.writes) found.add(itemAfter(this.of(key), update) ?? update)
      found.add(callerOf?.(update) ?? update)
    }
    return found
  }

  /** Returns an earlier update of these keys that is not stalled. */
  changing(ticket: Ticket, spans: readonly Span[]): Ticket | undefined {
    // All updates of a key wait for its first one.
    return this.#byKey.findBefore(ticket, spans, (all) => (this.#isStalled(all[0] as Ticket) ? undefined : this.#activeBefore(all, ticket)))
  }

  /** Returns an earlier update that is not stalled, and whose keys may have this lease. Only the first update of a key has read it. */
  onLease(ticket: Ticket, lease: bigint): Ticket | undefined {
    return this.#byKey.findBefore(ticket, ALL_KEYS, (all) =>
      all[0]?.leases?.includes(lease) === false ? undefined : this.#activeBefore(all, ticket),
    )
  }

  /** Returns an earlier update that is not stalled, and whose fence is among these keys. */
  fencedBy(ticket: Ticket, spans: readonly Span[]): Ticket | undefined {
    return this.#byFence.findBefore(ticket, spans, (all) => this.#activeBefore(all, ticket))
  }

  #activeBefore(updates: readonly Ticket[], ticket: Ticket): Ticket | undefined {
    let earlier = itemBefore(updates, ticket)
    while (earlier !== undefined && this.#isStalled(earlier)) earlier = itemBefore(updates, earlier)
    return earlier
  }

  #isStalled(update: Ticket): boolean {
    if (this.#paused.size === 0) return false
    return this.#paused.has(update) || (this.#stalled ??= this.withWaiting(this.#paused)).has(update)
  }
}
