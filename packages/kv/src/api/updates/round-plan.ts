/**
 * Chooses the updates of a round, and finds the plain writes among them.
 *
 * After Ann's `update('n')`, Bob's `increment('n')` and Cy's `update('n')`, the round has two steps: Ann's update, and Cy's with Bob's
 * increment before it. Had Bob called `compareAndPut`, whose effect the store does not predict, the round would end before Cy.
 */
import type { CallOrder } from '../order/call-order.js'
import { itemAfter, itemBefore } from '../order/key-index.js'
import type { Ticket } from '../order/ticket.js'
import { MAX_ROUND_SIZE } from './round-limits.js'
import type { WaitingUpdate } from './waiting-update.js'
import { type Effect, effectOn } from './write-effects.js'

/** All held writes before an update are sent early, whatever their keys, and a conflict repeats them. With more, a new round is cheaper. */
const MAX_WRITES_BETWEEN = 128

/** A plain write on one of an update's keys, after the update before it on that key. */
interface WriteOnKey {
  readonly ticket: Ticket
  readonly name: string
}

export interface WriteAhead extends WriteOnKey {
  readonly effect: Effect
}

export interface RoundStep {
  readonly waiting: WaitingUpdate
  /** The writes that may change a key, in call order for each key. */
  readonly writes: readonly WriteAhead[]
  /** The writes that compare or read a key. */
  readonly comparing: readonly WriteOnKey[]
}

/**
 * Returns the update as the first step of a round, or null if it must wait. Its first round need not wait for the writes on its keys, but
 * takes them along. Take a put, an update and a touch of `a`, and then the same for `b`. The touch of `a` waits for its update, and the put
 * of `b` for that touch. If the update of `b` waited for that put, the keys would be served one at a time.
 */
export function firstStep(order: CallOrder, waiting: WaitingUpdate): RoundStep | null {
  const { ticket, hasHadRound } = waiting
  if (ticket.blocker === null) return { waiting, writes: [], comparing: [] }
  return !hasHadRound && order.waitsOnlyFor(ticket, new Set()) ? stepOf(order, waiting) : null
}

/** Whether a round that has read its keys can take along the writes of its first step. No update of the round has held those back. */
export const canTakeAlong = ({ unsent }: CallOrder, { writes, comparing }: RoundStep): boolean =>
  writes.every(({ ticket }) => ticket.blocker !== null) &&
  [...writes, ...comparing].every(({ ticket }) => unsent.notEarlyBefore(ticket) <= MAX_WRITES_BETWEEN)

/** Returns `start` and the updates behind it on its busiest key, up to one that waits for a call which the round cannot take along. */
export function planRound(order: CallOrder, start: RoundStep, size: number): RoundStep[] {
  const first = start.waiting
  const busiest = first.update.names.map((name) => order.updates.of(name)).reduce((a, b) => (b.length > a.length ? b : a), [])
  const steps = [start]
  const tickets = new Set([first.ticket])
  const keys = new Set(first.update.names)
  for (let ticket = itemAfter(busiest, first.ticket); ticket !== undefined && steps.length < size; ticket = itemAfter(busiest, ticket)) {
    const waiting = ticket.call as WaitingUpdate
    for (const name of waiting.update.names) keys.add(name)
    if (waiting.round !== null || keys.size > MAX_ROUND_SIZE || !order.waitsOnlyFor(ticket, tickets)) break
    const step = stepOf(order, waiting)
    if (step === null) break
    const previous = (steps.at(-1) as RoundStep).waiting.ticket
    const count = Math.max(step.writes.length, step.comparing.length)
    if (count > 0 && Math.max(count, order.unsent.countBetween(previous, ticket)) > MAX_WRITES_BETWEEN) break
    steps.push(step)
    tickets.add(ticket)
  }
  return steps
}

/** Returns null if the effect of a write is unknown, or if one is no longer held, so that the round's read may or may not show it. */
function stepOf(order: CallOrder, waiting: WaitingUpdate): RoundStep | null {
  const writes: WriteAhead[] = []
  const comparing: WriteOnKey[] = []
  for (const name of waiting.update.names) {
    const previous = itemBefore(order.updates.of(name), waiting.ticket)
    for (const ticket of order.writes.between(previous, waiting.ticket, name, 'changing')) {
      const effect = order.keepsOrder && ticket.blocker !== null && ticket.held !== null ? effectOn(name, ticket.held.draft) : null
      if (effect === null) return null
      writes.push({ ticket, name, effect })
    }
    for (const ticket of order.writes.between(previous, waiting.ticket, name, 'comparing')) comparing.push({ ticket, name })
  }
  return { waiting, writes, comparing }
}
