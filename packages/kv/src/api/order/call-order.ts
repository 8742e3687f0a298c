/**
 * Makes a store's calls take effect in the order in which they were made. Each call takes a ticket, and waits for earlier ones:
 *
 * - A read waits until the writes and updates of its keys have ended. Nothing waits for a read.
 * - An update waits until the writes and updates that share a key with it have ended.
 * - A write waits until the updates that share a key with it have ended. The cluster applies writes in the order in which they were sent.
 *   etcd does not, so there a write also waits for the end of the writes that share a key with it.
 * - A write waits until all earlier writes have been sent, except on etcd. An update does not, or pairs of an update and a write would run
 *   one at a time, whatever their keys.
 * - Writes and updates wait until all earlier watches have started.
 *
 * By these rules alone, a key that gets updates and writes in turn would change once per round trip at best. So a round of updates can ask
 * for the writes among them to be *sent early*, when the writes that they wait for are only in flight. The cluster skips such a write if
 * one of those fails (chain-link.ts). It then waits again, and so it counts as not sent until it has ended.
 *
 * A call waits only for earlier calls, so they cannot deadlock. But an update's function may await a later call. Reads and writes therefore
 * pass a function that waits (pending-updates.ts), and paused-functions.ts handles a function that awaits an update.
 */
import type { Clock } from '@balsa/raft'
import { Line } from '@balsa/raft/internal'
import { ChainLink } from '../calls/chain-link.js'
import { ALL_KEYS, type Footprint, leaseName, soleKeyOf } from './footprint.js'
import { countBefore, itemBefore, type Numbered, removeFrom } from './key-index.js'
import { PendingUpdates } from './pending-updates.js'
import { PendingWrites } from './pending-writes.js'
import { type CallKind, Ticket } from './ticket.js'

/** A larger write is not sent early, because each conflict would send it again. */
const MAX_EARLY_BYTES = 64 * 1024

export class CallOrder {
  readonly clock: Clock
  /** Whether the server applies writes in the order in which they were sent. */
  readonly keepsOrder: boolean
  readonly updates: PendingUpdates = new PendingUpdates()
  readonly writes: PendingWrites = new PendingWrites()
  readonly #checksDependencies: () => boolean
  /** The writes that have not been sent and the watches that have not started, in call order. */
  readonly #unsent: Ticket[] = []
  readonly #watches: Ticket[] = []
  /** The reads and writes whose blocker is an update. */
  readonly #readsBehindUpdates = new Set<Ticket>()
  readonly #writesBehindUpdates = new Set<Ticket>()
  /** The tickets that must look for a blocker again. */
  readonly #woken: Ticket[] = []
  readonly #dueRechecks = new Set<ReadonlySet<Ticket>>()
  #lastId = 0
  /** The writes up to this one may be sent early. */
  #lastEarlyId = 0
  #size = 0

  /** `checksDependencies` says whether the cluster can skip a write. */
  constructor(clock: Clock, keepsOrder: boolean, checksDependencies = (): boolean => false) {
    this.#checksDependencies = checksDependencies
    this.clock = clock
    this.keepsOrder = keepsOrder
  }

  /** Whether there is no call that another could wait for. */
  get isIdle(): boolean {
    return this.#size === 0
  }

  /** Takes a ticket. Its turn has come unless it has a blocker. The owner of a write calls `sent`, and every owner calls `leave`. */
  enter(kind: CallKind, footprint: () => Footprint): Ticket {
    const ticket = new Ticket(++this.#lastId, kind, footprint)
    this.#park(ticket)
    const ahead = kind === 'update' ? this.updates.before(ticket)[0] : this.keepsOrder ? null : ticket.blocker
    if (ahead?.kind === kind) ticket.joinLineOf(ahead, () => new Line(this.clock))
    if (kind === 'watch') this.#watches.push(ticket)
    if (kind === 'write' && this.keepsOrder) this.#unsent.push(ticket)
    return this.#add(ticket)
  }

  /** Takes a ticket for a write that is sent at once, as a step of a call whose turn has come. */
  enterSent(footprint: () => Footprint): Ticket {
    return this.#add(new Ticket(++this.#lastId, 'write', footprint))
  }

  /** Takes a ticket for a read that is a step of an earlier call, and so waits only for the calls before that one. */
  enterBefore(call: Ticket, footprint: Footprint): Ticket {
    const ticket = new Ticket(call.id, 'read', () => footprint)
    this.#park(ticket)
    return ticket
  }

  /** Whether a read with this footprint would have to wait. */
  blocksRead(footprint: () => Footprint): boolean {
    return !this.isIdle && this.#blockerOf(new Ticket(this.#lastId + 1, 'read', footprint)) !== undefined
  }

  /** Whether the update waits for nothing but the updates in `others`, and the writes to its own keys. */
  waitsOnlyFor(update: Ticket, others: ReadonlySet<Ticket>): boolean {
    const isFree = (itemBefore(this.#watches, update) ?? this.#changingConditions(update)) === undefined
    return isFree && this.updates.before(update).every((earlier) => others.has(earlier))
  }

  /** Returns the last write up to `write` that counts as not sent. */
  unsentUpTo(write: Ticket): Ticket | undefined {
    return itemBefore(this.#unsent, { id: write.id + 1 })
  }

  /** How many writes between two calls count as not sent. */
  unsentBetween(earlier: Numbered, later: Ticket): number {
    return countBefore(this.#unsent, later.id) - countBefore(this.#unsent, earlier.id)
  }

  /** How many writes before this one `sendEarly` would add. Negative if it may be sent early already. */
  notEarlyBefore(write: Ticket): number {
    return this.unsentBetween({ id: this.#lastEarlyId }, write)
  }

  /** Lets the writes up to `write` be sent early. */
  sendEarly(write: Ticket): void {
    this.#lastEarlyId = Math.max(this.#lastEarlyId, write.id)
  }

  /** For a write whose turn has come: returns what it must depend on, or null if the calls that it has waited for are over. */
  linkIfEarly(write: Ticket): ChainLink | null {
    if (!this.#mayBeEarly(write)) return null
    const [update = null, previous = null] = [this.#updateBefore(write)?.link, itemBefore(this.#unsent, write)?.link]
    return update === null && previous === null ? null : new ChainLink('write', { update, write: previous })
  }

  /** Records that no later write can overtake this one any more. Called for a blocked write, it lets them overtake. */
  sent(ticket: Ticket): void {
    if (ticket.kind === 'write' && ticket.phase === 'ready') ticket.send()
    if (removeFrom(this.#unsent, ticket)) this.#progressed(ticket)
  }

  /** Records that an update has sent its write, or that a write was sent early. */
  sentWith(ticket: Ticket, link: ChainLink): void {
    ticket.sendWith(link)
    if (ticket.id < this.#lastEarlyId || ticket.hasListeners) this.#progressed(ticket)
  }

  /** Records that the cluster has skipped a write. Its turn has come again unless it has a blocker. */
  waitAgain(write: Ticket): void {
    write.unlink()
    this.#park(write)
  }

  /** Records that the update's function has begun to wait. */
  pause(update: Ticket): void {
    this.updates.setPaused(update, true)
    this.#recheckSoon(this.#readsBehindUpdates)
    this.#recheckSoon(this.#writesBehindUpdates)
  }

  resume(update: Ticket): void {
    this.updates.setPaused(update, false)
  }

  /** Records the leases that the update has found on its keys. It and the revocation of another lease need not wait for each other. */
  foundLeases(update: Ticket, leases: readonly bigint[]): void {
    update.foundLeases(leases)
    if (update.phase === 'ready') this.#park(update)
    this.#recheckSoon(this.#writesBehindUpdates)
  }

  /** Records that the call has ended, whatever its outcome. */
  leave(ticket: Ticket): void {
    if (ticket.hasLeft) return
    this.#unpark(ticket)
    ticket.leave()
    const { kind } = ticket
    if (kind === 'read') return
    this.#size -= 1
    if (kind === 'update') this.updates.remove(ticket)
    else if (kind === 'write') this.writes.remove(ticket)
    removeFrom(kind === 'watch' ? this.#watches : this.#unsent, ticket)
    if (ticket.line !== null) ticket.leaveLine(this.clock.now())
    this.#progressed(ticket)
  }

  #progressed(ticket: Ticket): void {
    const listeners = ticket.takeListeners()
    this.#wake(ticket.blocked)
    if (listeners !== null) for (const listener of listeners) listener()
  }

  #add(ticket: Ticket): Ticket {
    if (ticket.kind !== 'read') this.#size += 1
    if (ticket.kind === 'update') this.updates.add(ticket)
    if (ticket.kind === 'write') this.writes.add(ticket)
    return ticket
  }

  #blockerOf(ticket: Ticket): Ticket | undefined {
    switch (ticket.kind) {
      case 'read':
        return this.updates.changing(ticket, ticket.footprint.reads) ?? this.#changingReads(ticket)
      case 'update':
        return this.updates.before(ticket)[0] ?? this.#writeBefore(ticket)
      case 'write':
        return this.#mayBeEarly(ticket) ? this.#unlinkableBefore(ticket) : (this.#writeBefore(ticket) ?? this.#updateBefore(ticket))
      case 'watch':
        return undefined
    }
  }

  /** Returns an earlier update that the write must not overtake. */
  #updateBefore(write: Ticket): Ticket | undefined {
    const { updates } = this
    if (updates.isEmpty) return undefined
    const { reads, writes, revokes } = write.footprint
    // An update does not read the key of its fence, so that key may have any lease.
    if (revokes !== undefined) return updates.onLease(write, revokes) ?? updates.fencedBy(write, ALL_KEYS)
    return updates.fencedBy(write, writes) ?? updates.changing(write, [...reads, ...writes])
  }

  /** Returns an earlier watch or write that this write or update must not overtake. */
  #writeBefore(ticket: Ticket): Ticket | undefined {
    const watch = itemBefore(this.#watches, ticket)
    if (ticket.kind === 'write' && this.keepsOrder) return itemBefore(this.#unsent, ticket) ?? watch
    const { writes } = ticket.footprint
    return watch ?? this.#changingConditions(ticket) ?? this.writes.changing(ticket, writes) ?? this.writes.comparing(ticket, writes)
  }

  /** Returns an earlier write that may change a key which the call reads. */
  #changingReads(ticket: Ticket): Ticket | undefined {
    const { reads } = ticket.footprint
    return this.writes.changing(ticket, reads) ?? this.writes.revoking(ticket, reads)
  }

  /** Also returns a revocation that may delete a key which the call changes. An update finds out which can when it reads its keys. */
  #changingConditions(ticket: Ticket): Ticket | undefined {
    const { kind, leases, footprint } = ticket
    const revocation =
      kind === 'update' ? this.writes.changing(ticket, leases?.map(leaseName) ?? []) : this.writes.revoking(ticket, footprint.writes)
    return this.#changingReads(ticket) ?? revocation
  }

  #mayBeEarly(write: Ticket): boolean {
    if (write.id > this.#lastEarlyId || write.held === null) return false
    return write.held.bytes <= MAX_EARLY_BYTES && write.footprint.revokes === undefined && this.#checksDependencies()
  }

  /** Returns an earlier call that the write must not overtake, and cannot depend on. It can depend on one update, that of its only key. */
  #unlinkableBefore(write: Ticket): Ticket | undefined {
    const previous = itemBefore(this.#unsent, write)
    const ahead = previous?.isLinkable === false ? previous : itemBefore(this.#watches, write)
    if (ahead !== undefined) return ahead
    const update = this.#updateBefore(write)
    const key = soleKeyOf(write.footprint)
    const isOfKey = key !== null && update?.footprint.writes.includes(key) === true && this.updates.fencedBy(write, [key]) === undefined
    return isOfKey && update.isLinkable ? undefined : update
  }

  /** Makes the ticket wait for a blocker, if it has one, and returns that. */
  #park(ticket: Ticket): Ticket | undefined {
    const blocker = this.#blockerOf(ticket)
    if (blocker === undefined) return undefined
    ticket.block(blocker)
    if (blocker.kind === 'update' && ticket.kind === 'read') this.#readsBehindUpdates.add(ticket)
    if (blocker.kind === 'update' && ticket.kind === 'write') this.#writesBehindUpdates.add(ticket)
    return blocker
  }

  #unpark(ticket: Ticket): void {
    if (ticket.blocker === null) return
    ticket.unblock()
    this.#readsBehindUpdates.delete(ticket)
    this.#writesBehindUpdates.delete(ticket)
  }

  /** One pass serves all updates that change their state in this event-loop iteration. */
  #recheckSoon(tickets: ReadonlySet<Ticket>): void {
    if (tickets.size === 0 || this.#dueRechecks.has(tickets)) return
    this.#dueRechecks.add(tickets)
    this.clock.defer(() => {
      this.#dueRechecks.delete(tickets)
      this.#wake(tickets)
    })
  }

  /** A call that gets its turn can wake the next one. The outermost `#wake` handles them all, so a long line needs no deep stack. */
  #wake(tickets: ReadonlySet<Ticket> | null): void {
    if (tickets === null) return
    const isNested = this.#woken.length > 0
    for (const ticket of tickets) this.#woken.push(ticket)
    if (isNested) return
    for (const ticket of this.#woken) {
      if (ticket.blocker === null) continue
      this.#unpark(ticket)
      const blocker = this.#park(ticket)
      if (blocker === undefined) ticket.announceTurn()
      // The wait for the writes between two updates is part of the second one's turn, or an overloaded line would refuse every update.
      else if (ticket.kind === 'update' && blocker.kind !== 'update') ticket.begin(this.clock.now())
    }
    this.#woken.length = 0
  }
}
