/**
 * Keeps one store's calls on a queue in order. They reach the store in batches or in several steps, so its own order does not cover them.
 * The footprints here name jobs and de-duplication keys, and no stored keys.
 */
import type { Clock } from '@balsa/raft'
import { type CallLimits, ProposalLine } from '@balsa/raft/internal'
import { CallOrder } from '../../api/order/call-order.js'
import { ALL_KEYS, type Footprint, reading, type Span, writing } from '../../api/order/footprint.js'
import type { CallKind } from '../../api/order/ticket.js'
import { turnOf } from '../../api/order/turn-of.js'
import { endOf, holderPath, type Layout } from './layout.js'
import type { JobKey } from './types.js'

/** How many unbatched additions to one queue are in flight. More would fill the store's write queue, ahead of all other work. */
const MAX_UNBATCHED = 64

export interface QueueCall {
  readonly kind: CallKind
  readonly footprint: Footprint
}

interface Keys {
  readonly once?: string | undefined
  readonly coalesce?: string | undefined
}

const under = (prefix: string): Span => ({ from: prefix, to: endOf(prefix) })
/** An id does not show its job's keys. So an addition or a lookup follows all changes that name a job in the other way. */
const [CHANGES_BY_ID, CHANGES_BY_KEY] = [under('id/'), under('key/')]

/** Tolerates a malformed selector, which the call itself refuses. */
const pathsOf = (keys: Keys): string[] =>
  (['once', 'coalesce'] as const).flatMap((kind) => (typeof keys?.[kind] === 'string' ? holderPath(kind, keys[kind]) : []))

export function addition(keys: Keys): QueueCall {
  const paths = pathsOf(keys)
  return { kind: 'write', footprint: paths.length === 0 ? writing(['plain']) : { ...writing(paths), follows: [CHANGES_BY_ID] } }
}

/** Replaces, cancels or retries a job. */
export const change = (selector: string | Keys): QueueCall => ({
  kind: 'update',
  footprint: writing(typeof selector === 'string' ? [`id/${selector}`] : pathsOf(selector).flatMap((path) => [path, `key/${path}`])),
})

export const lookup = (selector: string | JobKey): QueueCall => ({
  kind: 'read',
  footprint: reading(typeof selector === 'string' ? [`id/${selector}`, CHANGES_BY_KEY] : [...pathsOf(selector), CHANGES_BY_ID]),
})

export const LISTING: QueueCall = { kind: 'read', footprint: reading(ALL_KEYS) }

interface Lines {
  readonly order: CallOrder
  readonly unbatched: ProposalLine
}

export class QueueOrder {
  readonly #clock: Clock
  /** The queues with pending changes, by `Layout.id`. */
  readonly #queues = new Map<string, Lines>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isIdle(): boolean {
    return this.#queues.size === 0
  }

  /** Resolves when all changes so far have ended. */
  async changed(): Promise<void> {
    const limits = { deadlineMs: Number.POSITIVE_INFINITY }
    await Promise.all([...this.#queues.keys()].map((id) => this.run({ id }, LISTING, limits, () => Promise.resolve())))
  }

  /** Calls `work` when the call's turn has come. `work` must enforce the limits from then on. */
  async run<Result>(
    { id }: Pick<Layout, 'id'>,
    { kind, footprint }: QueueCall,
    limits: CallLimits,
    work: (unbatched: ProposalLine) => Promise<Result>,
  ): Promise<Result> {
    const clock = this.#clock
    const lines = this.#queues.get(id) ?? { order: new CallOrder(clock, true), unbatched: new ProposalLine(clock, Infinity, MAX_UNBATCHED) }
    const { order } = lines
    if (kind !== 'read') this.#queues.set(id, lines)
    const ticket = order.enter(kind, () => footprint)
    try {
      if (ticket.blocker !== null) await turnOf(order, ticket, limits)
      const working = work(lines.unbatched)
      order.sent(ticket)
      return await working
    } finally {
      order.leave(ticket)
      if (order.isIdle && this.#queues.get(id) === lines) this.#queues.delete(id)
    }
  }
}
