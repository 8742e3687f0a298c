import type { ChainLink } from '../calls/chain-link.js'
import { latestOf } from '../order/key-index.js'
import type { Ticket } from '../order/ticket.js'
import type { UnsentWrites } from '../order/unsent-writes.js'
import type { RunOutcome } from './function-run.js'
import { changesKey } from './round-keys.js'
import type { RoundStep } from './round-plan.js'
import type { Update } from './update-attempt.js'

/**
 * The plain writes that a round's next write must not overtake. Ann's `put('price')` precedes Bob's update of `price` in any case. Her
 * transaction that only compares `price` precedes it only if his function changes that key.
 */
export class PrecedingWrites {
  readonly #unsent: UnsentWrites
  readonly #keepsOrder: boolean
  readonly #comparing = new Map<string, Ticket[]>()
  #writes: Ticket[] = []

  constructor(unsent: UnsentWrites, keepsOrder: boolean) {
    this.#unsent = unsent
    this.#keepsOrder = keepsOrder
  }

  add({ writes, comparing }: RoundStep): void {
    for (const { ticket } of writes) this.#writes.push(ticket)
    for (const { ticket, name } of comparing) {
      this.#comparing.getOrInsert(name, []).push(ticket)
    }
  }

  /** Adds the writes that compare what the update changes. The operations that its function has added may change anything. */
  addComparing({ names }: Update, outcome: RunOutcome): void {
    const hasAdded = 'changes' in outcome && outcome.changes.added.length > 0
    for (const [at, name] of names.entries()) {
      if (!hasAdded && !changesKey(outcome, at)) continue
      for (const ticket of this.#comparing.get(name) ?? []) this.#writes.push(ticket)
      this.#comparing.delete(name)
    }
  }

  /** A write that the round must wait for, because the next update's write cannot depend on it. */
  get held(): Ticket | undefined {
    const last = this.#last()
    if (last?.isLinkable !== true) return last
    return this.#writes.findLast((write) => write !== last && !this.#unsent.follows(last, write))
  }

  /** Returns what the next update's write depends on. The round's later writes depend on that one. */
  takeLink(): ChainLink | null {
    const link = this.#last()?.link ?? null
    this.#writes = []
    return link
  }

  #last(): Ticket | undefined {
    if (this.#writes.length === 0) return undefined
    this.#writes = this.#writes.filter((write) => (this.#keepsOrder ? this.#unsent.has(write) : !write.hasLeft))
    return latestOf(this.#writes)
  }
}
