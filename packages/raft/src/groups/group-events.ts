/**
 * Tells the application what becomes of the groups on this host. It follows the member that `group` returns, so the events of one name
 * stay in order when a move or a restore replaces that member: the old one loses the lead and closes before the new one opens.
 */
import { BalsaError } from '@balsa/util/internal'
import type { Clock } from '../ports/clock.js'

/** An event of a host. `group` is the name of the group. */
export type GroupEvent =
  /** This host's member has the group's state, and `group` returns it. */
  | { readonly type: 'opened'; readonly group: string }
  /** A member that had opened is gone: it was moved, deleted, restored or closed, or has failed. */
  | { readonly type: 'closed'; readonly group: string }
  /** This host's member has stopped with an error, or cannot open. */
  | { readonly type: 'failed'; readonly group: string; readonly error: BalsaError }
  | { readonly type: 'gainedLead'; readonly group: string }
  /** It follows each `gainedLead`, at the latest before `closed`. */
  | { readonly type: 'lostLead'; readonly group: string }

export type GroupListener<Type extends GroupEvent['type']> = (event: Extract<GroupEvent, { readonly type: Type }>) => void

/** What a host has of one group. */
export interface Observation {
  /** Identifies the member if it is open. Otherwise null. */
  readonly open: object | null
  readonly leads: boolean
  readonly error: BalsaError | null
}

interface Source {
  names(): Iterable<string>
  observe(name: string): Observation
}

export const NOTHING: Observation = { open: null, leads: false, error: null }
const TYPES: readonly GroupEvent['type'][] = ['opened', 'closed', 'failed', 'gainedLead', 'lostLead']

export class GroupEvents {
  readonly #clock: Clock
  readonly #source: Source
  readonly #listeners = new Set<(event: GroupEvent) => void>()
  readonly #reported = new Map<string, Observation>()
  /** The event that is being delivered, and those that follow it. */
  #pending: GroupEvent[] = []

  constructor(clock: Clock, source: Source) {
    this.#clock = clock
    this.#source = source
  }

  /** Throws INVALID. */
  on<Type extends GroupEvent['type']>(type: Type, listener: GroupListener<Type>): Disposable {
    if (!TYPES.includes(type)) throw new BalsaError('INVALID', `a host has the events ${TYPES.join(', ')}, not ${String(type)}`)
    if (typeof listener !== 'function') throw new BalsaError('INVALID', 'the listener must be a function')
    const entry = (event: GroupEvent): void => {
      if (event.type === type) listener(event as Parameters<typeof listener>[0])
    }
    // Nothing is observed without a listener, so note first what has happened before this one.
    if (this.#listeners.size === 0) this.#compareAll()
    this.#listeners.add(entry)
    return { [Symbol.dispose]: () => void this.#listeners.delete(entry) }
  }

  /** Reports what has changed in any group. */
  checkAll(): void {
    if (this.#listeners.size > 0) this.#compareAll()
  }

  check(group: string): void {
    if (this.#listeners.size > 0) this.#compare(group)
  }

  #compareAll(): void {
    for (const name of new Set([...this.#reported.keys(), ...this.#source.names()])) this.#compare(name)
  }

  #compare(group: string): void {
    const [before, now] = [this.#reported.get(group) ?? NOTHING, this.#source.observe(group)]
    if (now.open === null && now.error === null) this.#reported.delete(group)
    else this.#reported.set(group, now)
    const isSame = before.open === now.open
    const events: GroupEvent[] = []
    if (before.leads && !(isSame && now.leads)) events.push({ type: 'lostLead', group })
    if (before.open !== null && !isSame) events.push({ type: 'closed', group })
    if (now.error !== null && before.error === null) events.push({ type: 'failed', group, error: now.error })
    if (now.open !== null && !isSame) events.push({ type: 'opened', group })
    if (now.leads && !(isSame && before.leads)) events.push({ type: 'gainedLead', group })
    this.#emit(events)
  }

  /** An event that a listener causes, as by calling `close`, is delivered after those that are due already. */
  #emit(events: readonly GroupEvent[]): void {
    if (events.length === 0 || this.#pending.push(...events) > events.length) return
    for (const event of this.#pending) for (const listener of [...this.#listeners]) this.#deliver(listener, event)
    this.#pending = []
  }

  #deliver(listener: (event: GroupEvent) => void, event: GroupEvent): void {
    try {
      listener(event)
    } catch (error) {
      // A listener's error must neither stop the host nor be lost, so rethrow it as an uncaught exception.
      this.#clock.defer(() => {
        throw error
      })
    }
  }
}
