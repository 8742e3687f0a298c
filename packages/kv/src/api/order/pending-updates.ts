/**
 * The updates of a `CallOrder`. An update is *paused* while its function waits for something, and *stalled* if it is paused or waits for a
 * stalled update. Reads and plain writes pass a stalled update, because the function may be waiting for them.
 *
 * Ann's function for `cart` awaits `get('cart')`, and Bob's `update('cart')` was called in between. Her update is paused, and his is
 * stalled. If the get waited for either, none of the three would end.
 */
import { FirstUpdates } from './first-updates.js'
import type { Span } from './footprint.js'
import { itemAfter, itemBefore, KeyIndex, latestOf } from './key-index.js'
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
  readonly #first = new FirstUpdates((update) =>
    this.#paused.has(update) ? [] : update.footprint.writes.filter((key) => this.of(key)[0] === update),
  )
  /** The stalled updates, or null if they must be found again. */
  #stalled: Set<Ticket> | null = null

  get isEmpty(): boolean {
    return this.#byKey.isEmpty
  }

  add(update: Ticket): void {
    this.#byKey.add(update, update.footprint.writes)
    this.#byFence.add(update, update.footprint.reads)
    this.#first.changed(update)
    const stalled = this.#stalled
    if (stalled !== null && this.before(update).some((earlier) => stalled.has(earlier))) stalled.add(update)
  }

  remove(update: Ticket): void {
    this.#byKey.remove(update, update.footprint.writes)
    this.#byFence.remove(update, update.footprint.reads)
    this.#first.remove(update)
    for (const next of this.firstOnKeysOf(update)) this.#first.changed(next)
    this.#paused.delete(update)
    if (this.#stalled?.has(update) === true) this.#stalled = null
  }

  setPaused(update: Ticket, isPaused: boolean): void {
    if (isPaused) this.#paused.add(update)
    else this.#paused.delete(update)
    this.#first.changed(update)
    if (!isPaused) this.#stalled = null
    else if (this.#stalled !== null)
      for (const waiting of this.withWaiting([update], { visited: this.#stalled })) this.#stalled.add(waiting)
  }

  setLeases(update: Ticket, leases: readonly bigint[]): void {
    update.foundLeases(leases)
    this.#first.changed(update)
  }

  /** For each of the update's keys, the first update. */
  firstOnKeysOf(update: Ticket): Ticket[] {
    return update.footprint.writes.flatMap((key) => this.of(key)[0] ?? [])
  }

  /** Whether no later update shares a key with this one. */
  isLast(update: Ticket): boolean {
    return update.footprint.writes.every((key) => this.of(key).at(-1) === update)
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
    return this.isEmpty ? undefined : latestOf(spans.map((span) => this.#changing(ticket, span)))
  }

  /** Returns an earlier update that is not stalled, and whose keys may have this lease. Only the first update of a key has read it. */
  onLease(ticket: Ticket, lease: bigint): Ticket | undefined {
    return this.#first.onLease(ticket, lease, (all) => this.#activeBefore(all, ticket))
  }

  /** Returns an earlier update that is not stalled, and whose fence is among these keys. */
  fencedBy(ticket: Ticket, spans: readonly Span[]): Ticket | undefined {
    return this.#byFence.findBefore(ticket, spans, (all) => this.#activeBefore(all, ticket))
  }

  /** All updates of a key wait for its first one, so they are stalled if that is. */
  #changing(ticket: Ticket, span: Span): Ticket | undefined {
    if (typeof span === 'string') {
      const all = this.of(span)
      return all[0] === undefined || this.#isStalled(all[0]) ? undefined : this.#activeBefore(all, ticket)
    }
    const first = this.#first.inRange(ticket, span, (all) => this.#activeBefore(all, ticket))
    const isInRange = (key: Span): boolean => typeof key === 'string' && span.from <= key && key < span.to
    return first && this.changing(ticket, first.footprint.writes.filter(isInRange))
  }

  #activeBefore(updates: readonly Ticket[], ticket: Ticket): Ticket | undefined {
    let earlier = itemBefore(updates, ticket)
    while (earlier !== undefined && this.#isStalled(earlier)) earlier = itemBefore(updates, earlier)
    return earlier
  }

  #isStalled(update: Ticket): boolean {
    if (this.#paused.size === 0) return false
    if (this.#paused.has(update)) return true
    return this.before(update).length > 0 && (this.#stalled ??= this.withWaiting(this.#paused)).has(update)
  }
}
