/**
 * Limits how long an update's function that waits, say for I/O, holds up the later updates of its keys.
 *
 * Ann's function for `cart` awaits a slow HTTP request, and Bob then calls `update('cart')` with a deadline of 8 s. After a sixteenth of
 * that, Bob's function runs early, on the stored value. It runs sooner if the recent functions for `cart` have all left it unchanged. His
 * result is still taken after Ann's, and only if `cart` is then still the same.
 *
 * Ann's function may also be waiting for Bob's update, which is a deadlock. To end it, her update gives up its position, and joins the
 * queue again when her function has ended. That happens:
 *
 * - At once, if her function has itself called Bob's update.
 * - Otherwise after 4 s, half of Bob's deadline, if his result is ready. The store cannot see all that her function awaits: it may be a
 *   lock that Bob holds until his update has ended.
 */
import type { Timer } from '@balsa/raft'
import type { CallOrder } from '../order/call-order.js'
import type { Ticket } from '../order/ticket.js'
import type { WaitingUpdate } from './waiting-update.js'

const RUN_EARLY_FRACTION = 1 / 16
const PASS_FRACTION = 1 / 2
/** The deadline to which these fractions apply for an update without one. */
const ASSUMED_DEADLINE_MS = 10_000
const CHECK_EVERY_MS = 50

export interface EarlyRuns {
  leavesKeyAlone(update: WaitingUpdate): boolean
  runEarly(update: WaitingUpdate): void
}

export class PausedFunctions {
  readonly #order: CallOrder
  /** When each function paused, oldest first. */
  readonly #sinceMs = new Map<WaitingUpdate, number>()
  /** The pending updates that each running function has called, and the reverse. */
  readonly #called = new Map<WaitingUpdate, Set<WaitingUpdate>>()
  readonly #callers = new Map<Ticket['call'], WaitingUpdate>()
  readonly #early: EarlyRuns
  #timer: Timer | null = null

  constructor(order: CallOrder, early: EarlyRuns) {
    this.#order = order
    this.#early = early
  }

  /** Records that the running function of `caller` has called an update. */
  called(caller: WaitingUpdate, update: WaitingUpdate): void {
    this.#called.set(caller, (this.#called.get(caller) ?? new Set<WaitingUpdate>()).add(update))
    this.#callers.set(update, caller)
  }

  /** Records that the update has taken a ticket, and must wait. */
  blocked(update: WaitingUpdate): void {
    const caller = this.#callers.get(update)
    if (caller !== undefined) this.#breakCycle(caller)
    this.#checkLater()
  }

  paused(update: WaitingUpdate): void {
    this.#sinceMs.set(update, this.#order.clock.now())
    this.#order.pause(update.ticket)
    this.#breakCycle(update)
    this.#checkLater()
  }

  functionEnded(update: WaitingUpdate): void {
    if (this.#sinceMs.delete(update)) this.#order.resume(update.ticket)
    for (const called of this.#called.get(update) ?? []) this.#callers.delete(called)
    this.#called.delete(update)
  }

  settled(update: WaitingUpdate): void {
    this.functionEnded(update)
    const caller = this.#callers.get(update)
    if (caller !== undefined) this.#called.get(caller)?.delete(update)
    this.#callers.delete(update)
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** An update that has given up its place is still awaited by its own caller, so this also checks the callers above. */
  #breakCycle(first: WaitingUpdate): void {
    for (let caller: WaitingUpdate | undefined = first; caller !== undefined; caller = this.#callers.get(caller)) {
      const called = this.#called.get(caller)
      if (called === undefined || !this.#sinceMs.has(caller)) continue
      const waiting = this.#order.updates.withWaiting([caller.ticket], { callerOf: ({ call }) => this.#callers.get(call)?.ticket })
      if ([...called].some(({ ticket }) => waiting.has(ticket))) this.#giveUpPlace(caller)
    }
  }

  #checkLater(): void {
    if (this.#sinceMs.size > 0) this.#timer ??= this.#order.clock.setTimer(CHECK_EVERY_MS, () => this.#check())
  }

  /** Visits each stalled update once, behind the function that has waited longest. */
  #check(): void {
    const { clock, updates } = this.#order
    this.#timer = null
    const visited = new Set<Ticket>()
    for (const [paused, sinceMs] of this.#sinceMs) {
      const stalled = [...updates.withWaiting([paused.ticket], { visited })].map(({ call }) => call as WaitingUpdate)
      let lastPassingId = 0
      for (const update of stalled) {
        visited.add(update.ticket)
        const fraction = (clock.now() - sinceMs) / (Number.isFinite(update.deadlineMs) ? update.deadlineMs : ASSUMED_DEADLINE_MS)
        if (update.needsRun && (fraction >= RUN_EARLY_FRACTION || this.#early.leavesKeyAlone(update))) this.#early.runEarly(update)
        if (update.run?.outcome && fraction >= PASS_FRACTION) lastPassingId = Math.max(lastPassingId, update.ticket.id)
      }
      for (const update of stalled) if (update.ticket.id < lastPassingId && this.#sinceMs.has(update)) this.#giveUpPlace(update)
      if (stalled.length > 1) this.#checkLater()
    }
  }

  #giveUpPlace(update: WaitingUpdate): void {
    this.#sinceMs.delete(update)
    update.round?.end()
    this.#order.leave(update.ticket)
  }
}
