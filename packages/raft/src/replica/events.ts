import { type AbortSignalLike, type BalsaError, offAbort, onAbort } from '@balsa/util/internal'
import type { Role } from '../core/effects.js'
import type { Clock } from '../ports/clock.js'
import type { AppliedCommand } from '../ports/state-machine.js'
import type { Configuration, LogIndex, MemberId, SnapshotMeta, Term } from '../base/types.js'

/** An event of a replica. A reader of `events()` that is too slow misses some. */
export type ReplicaEvent =
  /** The role, the term or the leader has changed. A leader that stops becomes a follower without a leader. */
  | { readonly type: 'role'; readonly role: Role; readonly term: Term; readonly leaderId: MemberId | null; readonly reason: string }
  /** The latest commit index. Commits that happen together share one event. */
  | { readonly type: 'commit'; readonly index: LogIndex }
  /**
   * This member has applied the log up to `index`. `commands` are those that the state machine has just got, with their results. Only `on`
   * delivers this event, and it misses none. A snapshot replaces the commands that it covers with `restored`.
   */
  | { readonly type: 'applied'; readonly index: LogIndex; readonly commands: readonly (AppliedCommand & { readonly result: unknown })[] }
  /** The `stateFingerprint` of `members` differs from this member's, or has failed. A majority contradicts the `suspect`. */
  | {
      readonly type: 'divergence'
      readonly suspect: 'this' | 'other' | 'unknown'
      readonly members: readonly MemberId[]
      readonly text: string
    }
  /** A local snapshot is durable. */
  | { readonly type: 'snapshot'; readonly meta: SnapshotMeta }
  /** The state machine was replaced by a snapshot of the leader. */
  | { readonly type: 'restored'; readonly meta: SnapshotMeta }
  /** A new configuration is active, whether or not it is committed. */
  | { readonly type: 'membership'; readonly index: LogIndex; readonly configuration: Configuration }
  /** Uncommitted entries were truncated. */
  | { readonly type: 'truncated'; readonly fromIndex: LogIndex; readonly lastIndex: LogIndex }
  | { readonly type: 'peer'; readonly id: MemberId; readonly up: boolean }
  /** This leader hands over of its own accord, because `target` would be a better leader. */
  | {
      readonly type: 'automaticTransfer'
      readonly target: MemberId
      readonly reason: string
      readonly outcome: 'begun' | 'done' | 'failed'
    }
  /** The replica has stopped after a fatal error. */
  | { readonly type: 'fatal'; readonly error: BalsaError }
  /** The reader of `events()` was too slow, and `lost` events were dropped at this point. */
  | { readonly type: 'overflow'; readonly lost: number }

/** The name of a {@link ReplicaEvent}. */
export type ReplicaEventType = ReplicaEvent['type']
/** The {@link ReplicaEvent} with this name. */
export type EventOf<T extends ReplicaEventType> = Extract<ReplicaEvent, { type: T }>

/** Options of `Replica.events`. */
export interface EventStreamOptions {
  /** Ends the stream. */
  readonly signal?: AbortSignalLike
  /** How many events are buffered before an `overflow` replaces further ones. Default 1024. */
  readonly capacity?: number
}

type Listener = (event: ReplicaEvent) => void

/** A stream's buffer would keep up to `capacity` whole batches in memory. */
const isStreamed = (type: ReplicaEventType): boolean => type !== 'applied'

/** Delivers events to listeners and bounded streams. A slow reader never blocks the replica. */
export class EventHub {
  readonly #clock: Clock
  readonly #listeners = new Map<ReplicaEventType, Set<Listener>>()
  readonly #streams = new Set<EventStream>()
  /** The event that is being delivered, and those that its listeners have caused. */
  #pending: ReplicaEvent[] = []
  #closed = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  on<T extends ReplicaEventType>(type: T, listener: (event: EventOf<T>) => void): Disposable {
    const listeners = this.#listeners.getOrInsertComputed(type, () => new Set())
    // Wrap the listener, so that the same function can be registered twice.
    const entry: Listener = (event) => listener(event as EventOf<T>)
    listeners.add(entry)
    return { [Symbol.dispose]: () => void listeners.delete(entry) }
  }

  stream(options: EventStreamOptions): AsyncIterable<ReplicaEvent> {
    const open = (): EventStream => {
      const stream = new EventStream(options, () => this.#streams.delete(stream))
      if (this.#closed || options.signal?.aborted === true) stream.end()
      else this.#streams.add(stream)
      return stream
    }
    return { [Symbol.asyncIterator]: open }
  }

  /** Whether events of this type have any subscriber. */
  wants(type: ReplicaEventType): boolean {
    return (this.#streams.size > 0 && isStreamed(type)) || (this.#listeners.get(type)?.size ?? 0) > 0
  }

  /** An event that a listener causes, as by calling `close`, is delivered once every listener has got the current one. */
  emit(event: ReplicaEvent): void {
    if (this.#pending.push(event) > 1) return
    for (const next of this.#pending) this.#deliver(next)
    this.#pending = []
  }

  #deliver(event: ReplicaEvent): void {
    if (isStreamed(event.type)) for (const stream of this.#streams) stream.push(event)
    const listeners = this.#listeners.get(event.type)
    if (listeners === undefined) return
    for (const listener of [...listeners]) {
      try {
        listener(event)
      } catch (error) {
        // A listener's error must neither stop the replica nor be lost, so rethrow it as an uncaught exception.
        this.#clock.defer(() => {
          throw error
        })
      }
    }
  }

  /** Ends each stream after its buffered events. */
  close(): void {
    this.#closed = true
    for (const stream of [...this.#streams]) stream.end()
  }
}

class EventStream implements AsyncIterator<ReplicaEvent> {
  readonly #signal: AbortSignalLike | undefined
  readonly #capacity: number
  readonly #detach: () => void
  #buffer: ReplicaEvent[] = []
  #lost = 0
  #waiting: ((result: IteratorResult<ReplicaEvent>) => void)[] = []
  #ended = false
  readonly #onAbort = (): void => {
    this.#buffer = []
    this.#lost = 0
    this.end()
  }

  constructor(options: EventStreamOptions, detach: () => void) {
    this.#signal = options.signal
    this.#capacity = options.capacity ?? 1024
    this.#detach = detach
    if (this.#signal !== undefined) onAbort(this.#signal, this.#onAbort)
  }

  push(event: ReplicaEvent): void {
    const waiting = this.#waiting.shift()
    if (waiting !== undefined) waiting({ done: false, value: event })
    else if (this.#buffer.length < this.#capacity && this.#lost === 0) this.#buffer.push(event)
    else this.#lost++
  }

  next(): Promise<IteratorResult<ReplicaEvent>> {
    const event = this.#buffer.shift()
    if (event !== undefined) return Promise.resolve({ done: false, value: event })
    if (this.#lost > 0) {
      const lost = this.#lost
      this.#lost = 0
      return Promise.resolve({ done: false, value: { type: 'overflow', lost } })
    }
    if (this.#ended) return Promise.resolve({ done: true, value: undefined })
    return new Promise((resolve) => this.#waiting.push(resolve))
  }

  return(): Promise<IteratorResult<ReplicaEvent>> {
    this.#onAbort()
    return Promise.resolve({ done: true, value: undefined })
  }

  end(): void {
    if (this.#ended) return
    this.#ended = true
    if (this.#signal !== undefined) offAbort(this.#signal, this.#onAbort)
    this.#detach()
    for (const resolve of this.#waiting) resolve({ done: true, value: undefined })
    this.#waiting = []
  }
}
