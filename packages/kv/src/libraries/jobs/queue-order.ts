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
import { coalesceOf, endOf, groupOf, holderPath, type JobRecord, type Layout, linePrefix } from './layout.js'
import type { JobKey } from './types.js'

/** How many unbatched additions to one queue are in flight. More would fill the store's write queue, ahead of all other work. */
const MAX_UNBATCHED = 64

export interface QueueCall {
  readonly kind: CallKind
  readonly footprint: Footprint
  /** The call also waits until the earlier calls that change these names have ended. */
  readonly after?: readonly Span[]
  /** Calls that share one of these names begin their work in call order. */
  readonly starts?: readonly Span[]
}

/** What a call gets when its turn has come. */
export interface QueueTurn {
  readonly unbatched: ProposalLine
  /** Resolves when the earlier calls with one of the job's keys have ended. For a call by id, which learns the keys from the record. */
  readonly afterKeysOf: (record: JobRecord) => Promise<void>
}

interface Keys {
  readonly once?: string | null | undefined
  readonly coalesce?: string | undefined
  readonly group?: string | undefined
}

const under = (prefix: string): Span => ({ from: prefix, to: endOf(prefix) })
/** An id does not show its job's keys. So a call by key follows all changes by id, and a lookup by id all changes by key. */
const [CHANGES_BY_ID, CHANGES_BY_KEY] = [under('id/'), under('key/')]

/** Tolerates a malformed selector, which the call itself refuses. */
const pathsOf = (keys: Keys): string[] =>
  (['once', 'coalesce'] as const).flatMap((kind) => (typeof keys?.[kind] === 'string' ? holderPath(kind, keys[kind]) : []))

/** Names a group by its hash, which the ids of its jobs show too. */
const groupsOf = (keys: Keys): string[] =>
  typeof keys?.group === 'string' ? [`group/${linePrefix({ addedMs: 0, group: keys.group })}`] : []

/** Batches keep the order of their additions, and so does the line of the unbatched ones. Between the two, an addition must wait. */
export function addition(keys: Keys, way: 'batched' | 'unbatched'): QueueCall {
  const paths = pathsOf(keys)
  const names = [...paths, ...groupsOf(keys)]
  const sent = (how: typeof way): string[] => names.map((name) => `${how}/${name}`)
  return {
    kind: 'write',
    footprint: writing(['plain', ...names, ...sent(way)]),
    after: [...sent(way === 'batched' ? 'unbatched' : 'batched'), ...(paths.length === 0 ? [] : [CHANGES_BY_ID])],
    starts: names.map((name) => `waiting/${name}`),
  }
}

/** Replaces or cancels a job. */
export function change(selector: string | Keys): QueueCall {
  if (typeof selector === 'string') return { kind: 'update', footprint: writing([`id/${selector}`]) }
  const writes = pathsOf(selector).flatMap((path) => [path, `key/${path}`])
  return { kind: 'update', footprint: { reads: groupsOf(selector), writes }, after: [CHANGES_BY_ID] }
}

/** Like a replacement, a retry only reads its group's name. It keeps its place among additions, and many can run side by side. */
export function retry(id: string): QueueCall {
  if (typeof id !== 'string' || groupOf(id) === '') return change(id)
  return { kind: 'update', footprint: { reads: [`group/${groupOf(id)}`], writes: [`id/${id}`] } }
}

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
    { kind, footprint, after = [], starts = [] }: QueueCall,
    limits: CallLimits,
    work: (turn: QueueTurn) => Promise<Result>,
  ): Promise<Result> {
    const clock = this.#clock
    const lines = this.#queues.get(id) ?? { order: new CallOrder(clock, true), unbatched: new ProposalLine(clock, Infinity, MAX_UNBATCHED) }
    const { order } = lines
    if (kind !== 'read') this.#queues.set(id, lines)
    const ticket = order.enter(kind, footprint)
    // An addition that waits holds up only those with its key or group, by the second ticket.
    order.sent(ticket)
    const start = starts.length === 0 ? null : order.enterSent(() => writing(starts))
    const startMs = clock.now()
    const waitFor = (names: readonly Span[]): Promise<void> | null => {
      const deadlineMs = Math.max(1, startMs + limits.deadlineMs - clock.now())
      return names.length === 0 ? null : turnOf(order, order.enterBefore(ticket, reading(names)), { ...limits, deadlineMs })
    }
    const afterKeysOf = async (record: JobRecord): Promise<void> => {
      await waitFor(pathsOf({ once: record.once, coalesce: coalesceOf(record) }))
    }
    try {
      if (ticket.blocker !== null) await turnOf(order, ticket, limits)
      const earlier = waitFor([...after, ...starts])
      if (earlier !== null) await earlier
      const working = work({ unbatched: lines.unbatched, afterKeysOf })
      if (start !== null) order.leave(start)
      return await working
    } finally {
      if (start !== null) order.leave(start)
      order.leave(ticket)
      if (order.isIdle && this.#queues.get(id) === lines) this.#queues.delete(id)
    }
  }
}
