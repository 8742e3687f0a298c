import { type CallLimits, cancelled, HeldCall } from '@balsa/raft/internal'
import type { CallOrder } from './call-order.js'
import type { Ticket } from './ticket.js'

/** Resolves when the ticket's turn has come, or rejects with DEADLINE or ABORTED. Returns null if the turn has come already. */
export function turnOf(order: CallOrder, ticket: Ticket, limits: CallLimits): Promise<void> | null {
  if (ticket.blocker === null) return null
  return new Promise((resolve, reject) => {
    if (limits.signal?.aborted === true) throw cancelled('ABORTED', limits.signal.reason)
    const call = new HeldCall(order.clock, limits, resolve, (error) => {
      order.leave(ticket)
      reject(error)
    })
    ticket.wait(call, () => ticket.begin(order.clock.now()) && call.begin())
  })
}
