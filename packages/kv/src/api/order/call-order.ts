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
 * A call waits only for earlier calls, so they cannot deadlock. But an update's function may await a later call. Reads and writes therefore
 * pass a function that waits (pending-updates.ts), and paused-functions.ts handles a function that awaits an update.
 */
import type { Clock } from '@balsa/raft'
import { CallMap, hasTimedOut, Line } from '@balsa/raft/internal'
import { ALL_KEYS, type Footprint, type Span } from './footprint.js'
import { itemBefore, KeyIndex, removeFrom } from './key-index.js'
import { PendingUpdates } from './pending-updates.js'
import { type CallKind, Ticket } from './ticket.js'

export class CallOrder {
  readonly clock: Clock
  /** Whether the server applies writes in the order in which they were sent. */
  readonly keepsOrder: boolean
  readonly updates: PendingUpdates = new PendingUpdates()
  /** The pending writes, by the keys that they may change, and by those that they read. */
  readonly #written = new KeyIndex<Ticket>()
  readonly #compared = new KeyIndex<Ticket>()
  /** The pending writes that enter those indexes when a call next searches them. */
  readonly #unindexed = new CallMap<Ticket, true>()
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
  #size = 0

  constructor(clock: Clock, keepsOrder: boolean) {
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
    if (ahead?.kind === kind) ticket.line = ahead.line ??= new Line(this.clock)
    if (kind === 'watch') this.#watches.push(ticket)
    if (kind === 'write' && this.keepsOrder) this.#unsent.push(ticket)
    return this.#add(ticket)
  }

  /** Takes a ticket for a write that is sent at once, as a step of a call whose turn has come. */
  enterSent(footprint: () => Footprint): Ticket {
    return this.#add(new Ticket(++this.#lastId, 'write', footprint))
  }

  /** Whether a read with this footprint would have to wait. */
  blocksRead(footprint: () => Footprint): boolean {
    return !this.isIdle && this.#blockerOf(new Ticket(this.#lastId + 1, 'read', footprint)) !== undefined
  }

  /** Whether the update waits for nothing but the updates in `others`. */
  waitsOnlyFor(update: Ticket, others: ReadonlySet<Ticket>): boolean {
    return this.updates.before(update).every((earlier) => others.has(earlier)) && this.#writeBefore(update) === undefined
  }

  /** Records that no later write can overtake this one any more. */
  sent(ticket: Ticket): void {
    if (removeFrom(this.#unsent, ticket)) this.#wake(ticket.blocked)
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

  /** Records the leases that the update has found on its keys. The revocation of another lease need not wait for it. */
  foundLeases(update: Ticket, leases: readonly bigint[]): void {
    update.leases = leases
    this.#recheckSoon(this.#writesBehindUpdates)
  }

  /** Records that the call has ended, whatever its outcome. */
  leave(ticket: Ticket): void {
    if (ticket.hasLeft) return
    ticket.hasLeft = true
    this.#unpark(ticket)
    const { kind, line, call, begunMs } = ticket
    if (kind === 'read') return
    this.#size -= 1
    if (kind === 'update') this.updates.remove(ticket)
    else if (kind === 'write' && this.#unindexed.remove(ticket) === undefined) this.#index('remove', ticket)
    removeFrom(kind === 'watch' ? this.#watches : this.#unsent, ticket)
    if (line !== null && call !== null) {
      line.remove(call)
      if (begunMs !== null) line.turnEnded({ begunMs, deadlineMs: call.deadlineMs }, !hasTimedOut(call, this.clock.now()))
    }
    this.#wake(ticket.blocked)
  }

  #add(ticket: Ticket): Ticket {
    if (ticket.kind !== 'read') this.#size += 1
    if (ticket.kind === 'update') this.updates.add(ticket)
    if (ticket.kind === 'write') this.#unindexed.add(ticket, true)
    return ticket
  }

  #blockerOf(ticket: Ticket): Ticket | undefined {
    switch (ticket.kind) {
      case 'read':
        return this.updates.changing(ticket, ticket.footprint.reads) ?? this.#changing(ticket, ticket.footprint.reads)
      case 'update':
        return this.updates.before(ticket)[0] ?? this.#writeBefore(ticket)
      case 'write':
        return this.#writeBefore(ticket) ?? this.#updateBefore(ticket)
      case 'watch':
        return undefined
    }
  }

  /** Returns an earlier update that the write must not overtake. */
  #updateBefore(write: Ticket): Ticket | undefined {
    const { updates } = this
    if (updates.isEmpty) return undefined
    const { reads, writes, follows = [], revokes } = write.footprint
    if (revokes !== undefined) return updates.onLease(write, revokes)
    return updates.changing(write, [...reads, ...writes, ...follows]) ?? updates.fencedBy(write, writes)
  }

  /** Returns an earlier watch or write that this write or update must not overtake. */
  #writeBefore(ticket: Ticket): Ticket | undefined {
    const watch = itemBefore(this.#watches, ticket)
    if (ticket.kind === 'write' && this.keepsOrder) return itemBefore(this.#unsent, ticket) ?? watch
    const { reads, writes } = ticket.footprint
    return watch ?? this.#changing(ticket, [...reads, ...writes]) ?? this.#compared.findBefore(ticket, writes)
  }

  /** Returns an earlier write that may change one of these keys. */
  #changing(ticket: Ticket, spans: readonly Span[]): Ticket | undefined {
    for (let next = this.#unindexed.first; next !== null; next = this.#unindexed.first) {
      this.#unindexed.remove(next.key)
      this.#index('add', next.key)
    }
    return this.#written.findBefore(ticket, spans)
  }

  #index(action: 'add' | 'remove', write: Ticket): void {
    const { reads, writes, revokes } = write.footprint
    this.#written[action](write, writes)
    this.#compared[action](write, reads)
    if (revokes !== undefined) this.#written[action](write, ALL_KEYS)
  }

  /** Makes the ticket wait for a blocker, if it has one, and returns that. */
  #park(ticket: Ticket): Ticket | undefined {
    const blocker = this.#blockerOf(ticket)
    if (blocker === undefined) return undefined
    ticket.blocker = blocker
    blocker.blocked ??= new Set()
    blocker.blocked.add(ticket)
    if (blocker.kind === 'update' && ticket.kind === 'read') this.#readsBehindUpdates.add(ticket)
    if (blocker.kind === 'update' && ticket.kind === 'write') this.#writesBehindUpdates.add(ticket)
    return blocker
  }

  #unpark(ticket: Ticket): void {
    if (ticket.blocker === null) return
    ticket.blocker.blocked?.delete(ticket)
    ticket.blocker = null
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
      if (blocker === undefined) ticket.onTurn?.()
      // The wait for the writes between two updates is part of the second one's turn, or an overloaded line would refuse every update.
      else if (ticket.kind === 'update' && blocker.kind !== 'update') ticket.begin(this.clock.now())
    }
    this.#woken.length = 0
  }
}
