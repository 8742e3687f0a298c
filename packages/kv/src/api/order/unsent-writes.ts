/**
 * The plain writes that later ones could still overtake: those that are held, and those that were sent early.
 *
 * They wait in one *queue*, whatever their keys. While Bob's `put('a')` waits for an update, Cy's `put('b')` and Di's `put('a')` wait
 * behind it. The first write can be *set aside*, and then holds up only the writes that share a key or a synchronous run of code
 * with it: Cy's goes out, and Di's still waits.
 */
import { invariant } from '@balsa/util/internal'
import type { Footprint } from './footprint.js'
import { countBefore, itemBefore, type Numbered, removeFrom } from './key-index.js'
import { PendingWrites } from './pending-writes.js'
import type { Ticket } from './ticket.js'

export class UnsentWrites {
  readonly #queue: Ticket[] = []
  /** For each write that was set aside, whether it may be sent early. */
  readonly #aside = new Map<Ticket, boolean>()
  readonly #asideInOrder: Ticket[] = []
  readonly #asideByKey = new PendingWrites()
  /** The writes of the queue up to this one may be sent early. */
  #lastEarlyId = 0

  get first(): Ticket | undefined {
    return this.#queue[0]
  }

  get hasAside(): boolean {
    return this.#aside.size > 0
  }

  add(write: Ticket): void {
    this.#queue.push(write)
  }

  /** Returns false if the write was not among these. */
  remove(write: Ticket): boolean {
    if (!this.isAside(write)) return removeFrom(this.#queue, write)
    removeFrom(this.#asideInOrder, write)
    this.#asideByKey.remove(write)
    return this.#aside.delete(write)
  }

  has(write: Ticket): boolean {
    return this.isAside(write) || this.#queue[countBefore(this.#queue, write.id)] === write
  }

  isAside(write: Ticket): boolean {
    return this.hasAside && this.#aside.has(write)
  }

  setAside(write: Ticket): void {
    invariant(write === this.first && write.link === null, 'only the first write is set aside, and not while it is in flight')
    this.#queue.shift()
    this.#aside.set(write, write.id <= this.#lastEarlyId)
    this.#asideInOrder.push(write)
    this.#asideByKey.add(write)
  }

  /** Returns the write just before this one in the queue. One that was set aside has none. */
  queuedBefore(write: Ticket): Ticket | undefined {
    return itemBefore(this.#queue, write)
  }

  /** Returns the latest earlier write that was set aside and shares a key or its run with this one. */
  asideBefore(write: Ticket): Ticket | undefined {
    if (!this.hasAside) return undefined
    const previous = itemBefore(this.#asideInOrder, write)
    return previous?.run === write.run ? previous : this.asideOnKeys(write, write.footprint)
  }

  /** Returns the latest earlier write that was set aside and shares a key with `part` of this one's footprint. */
  asideOnKeys(write: Ticket, part: Footprint): Ticket | undefined {
    return this.#asideByKey.conflicting(write, part)
  }

  /** Whether `later` is known to be applied after `earlier`, so that a write which depends on `later` follows both. */
  follows(later: Ticket, earlier: Ticket): boolean {
    if (!this.isAside(earlier) || later.run === earlier.run) return true
    const changesKeyOf = ({ footprint: { writes } }: Ticket, { footprint: other }: Ticket): boolean =>
      writes.some((key) => other.writes.includes(key) || other.reads.includes(key))
    return changesKeyOf(later, earlier) || changesKeyOf(earlier, later)
  }

  /** How many writes of the queue lie between two calls. */
  countBetween(earlier: Numbered, later: Ticket): number {
    return countBefore(this.#queue, later.id) - countBefore(this.#queue, earlier.id)
  }

  /** How many writes before this one `allowEarly` would add. Not positive if it may be sent early already. */
  notEarlyBefore(write: Ticket): number {
    return this.countBetween({ id: this.#lastEarlyId }, write)
  }

  /** Lets the write be sent early, and those before it in the queue. */
  allowEarly(write: Ticket): void {
    if (this.isAside(write)) this.#aside.set(write, true)
    this.#lastEarlyId = Math.max(this.#lastEarlyId, write.id)
  }

  mayBeEarly(write: Ticket): boolean {
    return write.id <= this.#lastEarlyId && this.#aside.get(write) !== false
  }

  /** Whether some write after this call may be sent early. */
  hasEarlyAfter(call: Ticket): boolean {
    return call.id < this.#lastEarlyId
  }
}
