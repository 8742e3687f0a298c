/**
 * Keeps updates from deadlocking. An update waits for the functions of earlier updates of its keys, and such a function may be waiting for
 * it. The function's update then gives up its place, and joins the line again when the function has ended. That happens:
 *
 * - At once, if the function has itself called an update that waits for it.
 * - Otherwise when the function has waited for half the deadline of an update behind it. The store cannot see all that a function awaits: it
 *   may be a lock whose holder awaits that update.
 */
import type { Timer } from '@balsa/raft'
import type { CallOrder } from '../order/call-order.js'
import type { Ticket } from '../order/ticket.js'
import type { WaitingUpdate } from './waiting-update.js'

/** How long an update without a deadline lets one function hold it up. */
const PATIENCE_WITHOUT_DEADLINE_MS = 5000

export class PausedFunctions {
  readonly #order: CallOrder
  /** When each function paused, oldest first. */
  readonly #sinceMs = new Map<WaitingUpdate, number>()
  /** The pending updates that each running function has called, and the reverse. */
  readonly #called = new Map<WaitingUpdate, Set<WaitingUpdate>>()
  readonly #callers = new Map<Ticket['call'], WaitingUpdate>()
  readonly #timers = new Map<WaitingUpdate, Timer>()

  constructor(order: CallOrder) {
    this.#order = order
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
    this.#limitWait(update)
  }

  paused(update: WaitingUpdate): void {
    this.#sinceMs.set(update, this.#order.clock.now())
    this.#order.pause(update.ticket)
    this.#breakCycle(update)
  }

  functionEnded(update: WaitingUpdate): void {
    if (this.#sinceMs.delete(update)) this.#order.resume(update.ticket)
    for (const called of this.#called.get(update) ?? []) this.#callers.delete(called)
    this.#called.delete(update)
  }

  settled(update: WaitingUpdate): void {
    this.functionEnded(update)
    this.#timers.get(update)?.cancel()
    this.#timers.delete(update)
    const caller = this.#callers.get(update)
    if (caller !== undefined) this.#called.get(caller)?.delete(update)
    this.#callers.delete(update)
  }

  /** An update that has given up its place is still awaited by its own caller, so this also checks the callers above. */
  #breakCycle(first: WaitingUpdate): void {
    for (let caller: WaitingUpdate | undefined = first; caller !== undefined; caller = this.#callers.get(caller)) {
      const called = this.#called.get(caller)
      if (called === undefined || !this.#sinceMs.has(caller)) continue
      const waiting = this.#order.updates.withWaiting([caller.ticket], ({ call }) => this.#callers.get(call)?.ticket)
      if ([...called].some(({ ticket }) => waiting.has(ticket))) this.#giveUpPlace(caller)
    }
  }

  #limitWait(update: WaitingUpdate): void {
    const { clock, updates } = this.#order
    this.#timers.get(update)?.cancel()
    if (update.ticket.blocker === null) return
    const patienceMs = Number.isFinite(update.deadlineMs) ? update.deadlineMs / 2 : PATIENCE_WITHOUT_DEADLINE_MS
    let delayMs = patienceMs
    for (const [paused, sinceMs] of this.#sinceMs) {
      const leftMs = sinceMs + patienceMs - clock.now()
      if (leftMs > 0) {
        delayMs = Math.max(1, leftMs)
        break
      }
      if (paused !== update && updates.withWaiting([paused.ticket]).has(update.ticket)) this.#giveUpPlace(paused)
    }
    this.#timers.set(
      update,
      clock.setTimer(delayMs, () => this.#limitWait(update)),
    )
  }

  #giveUpPlace(update: WaitingUpdate): void {
    this.#sinceMs.delete(update)
    update.round?.end()
    this.#order.leave(update.ticket)
  }
}
