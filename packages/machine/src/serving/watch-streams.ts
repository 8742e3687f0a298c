import { BalsaError } from '@balsa/raft'
import { refusalError } from '../model/refusal-error.js'
import { rangeRefusal } from '../model/txn.js'
import { type ServerResponse, wireError } from '../protocol/responses.js'
import type { GuardedWatcher, WatchDelivery, Watches, WatchRequest } from '../watch/types.js'
import type { Scheduler } from '../scheduling/scheduler.js'
import { PULL_BYTES, TURN_BYTES } from '../scheduling/turns.js'

export interface WatchConnection {
  send(response: ServerResponse): void
  /** False under backpressure. Nothing more is then sent until `resume`. */
  writable(): boolean
  now(): number
  /** The member's scheduler. */
  readonly turns: Pick<Scheduler, 'next'>
}

export interface WatchService {
  readonly watches: Watches
  /**
   * Resolves when this member can serve watches; rejects if it holds no data. With `fresh`, it also waits until all acknowledged writes are
   * applied, so that a watch without a start revision begins after them.
   */
  barrier(fresh: boolean): Promise<void>
}

interface Stream {
  readonly id: number
  watcher: GuardedWatcher | null
  credit: number
  sentAtMs: number
}

/** The size limit of one delivery. */
const DELIVERY_BYTES = 256 * 1024
/** An idle watch reports its position this often, so that the client can resume from there and knows that it is alive. */
const PROGRESS_INTERVAL_MS = 10_000
const LIMIT_HINT = 'End the watches that are no longer needed, or watch one prefix instead of many keys.'

/**
 * The watches of one connection. Each sends as much as its credit allows, and all stop under backpressure. A client that does not read
 * costs only a position in the history.
 */
export class WatchStreams {
  readonly #service: WatchService
  readonly #connection: WatchConnection
  readonly #maxWatches: number
  readonly #streams = new Map<number, Stream>()
  /** The streams that are paused by backpressure or the end of a time slice. */
  readonly #stopped = new Set<Stream>()
  #isInLine = false

  constructor(service: WatchService, connection: WatchConnection, maxWatches: number) {
    this.#service = service
    this.#connection = connection
    this.#maxWatches = maxWatches
  }

  get size(): number {
    return this.#streams.size
  }

  has(id: number): boolean {
    return this.#streams.has(id)
  }

  open(id: number, request: WatchRequest, credit: number): void {
    if (this.#streams.size >= this.#maxWatches)
      return this.#refuse(
        id,
        new BalsaError('OVERLOADED', `more than ${this.#maxWatches} watches on this connection`, { hint: LIMIT_HINT }),
      )
    const refusal = rangeRefusal(request)
    if (refusal !== null) return this.#refuse(id, new BalsaError(refusal.code, refusal.message))
    const stream: Stream = { id, watcher: null, credit, sentAtMs: this.#connection.now() }
    this.#streams.set(id, stream)
    this.#service.barrier(request.startRevision === 0).then(
      () => this.#begin(stream, request),
      (error: unknown) => this.#fail(stream, error),
    )
  }

  /** Allows the watch to send `bytes` more bytes. A credit of 0 requests the watch's position. */
  credit(id: number, bytes: number): void {
    const stream = this.#streams.get(id)
    if (stream === undefined) return
    stream.credit += bytes
    this.#wake(stream)
    if (bytes === 0 && stream.watcher !== null && this.#connection.writable()) this.#sendPosition(stream, stream.watcher)
  }

  /** Ends the watch with ABORTED. */
  cancel(id: number): void {
    const stream = this.#streams.get(id)
    if (stream !== undefined) this.#fail(stream, new BalsaError('ABORTED', 'the watch was cancelled'))
  }

  /** Call when the connection is writable again. */
  resume(): void {
    if (this.#isInLine || this.#stopped.size === 0 || !this.#connection.writable()) return
    this.#isInLine = true
    void this.#connection.turns.next().then(() => {
      this.#isInLine = false
      let budget = TURN_BYTES
      for (const stream of this.#stopped) {
        if (budget <= 0 || !this.#connection.writable()) break
        this.#stopped.delete(stream)
        budget = this.#pump(stream, budget)
      }
      this.resume()
    })
  }

  /** Call periodically. Sends the position of each watch that has been idle for PROGRESS_INTERVAL_MS. */
  progress(): void {
    const nowMs = this.#connection.now()
    for (const stream of this.#streams.values()) {
      if (stream.watcher === null || nowMs - stream.sentAtMs < PROGRESS_INTERVAL_MS || !this.#connection.writable()) continue
      stream.sentAtMs = nowMs
      this.#sendPosition(stream, stream.watcher)
    }
  }

  end(error: BalsaError): void {
    for (const stream of [...this.#streams.values()]) this.#fail(stream, error)
  }

  /** Drops all watches without sending anything, because the connection is gone. */
  close(): void {
    for (const stream of [...this.#streams.values()]) this.#drop(stream)
  }

  #begin(stream: Stream, request: WatchRequest): void {
    if (this.#streams.get(stream.id) !== stream) return
    const onCompaction = (): void => {
      if (stream.watcher !== null && this.#connection.writable()) this.#sendPosition(stream, stream.watcher)
    }
    try {
      stream.watcher = this.#service.watches.open(request, () => this.#wake(stream), onCompaction)
    } catch (error) {
      return this.#fail(stream, error)
    }
    if (!stream.watcher.refusal) this.#sendPosition(stream, stream.watcher)
    this.#wake(stream)
  }

  #wake(stream: Stream): void {
    // Check the permission regardless of credit, so that a client cannot keep an unauthorized watch open by granting none.
    if (stream.watcher?.refusal) return this.#fail(stream, refusalError(stream.watcher.refusal))
    if (this.#stopped.has(stream)) return
    this.#pump(stream, TURN_BYTES)
    this.resume()
  }

  /** Sends up to about `limit` bytes of events, and returns the unused part of `limit`. */
  #pump(stream: Stream, limit: number): number {
    let budget = limit
    while (stream.credit > 0 && stream.watcher !== null) {
      if (budget <= 0 || !this.#connection.writable()) {
        this.#stopped.add(stream)
        break
      }
      budget -= PULL_BYTES
      const delivery = this.#pull(stream, stream.watcher)
      if (delivery === null) break
      const { revision, events, bytes, passedBytes, more } = delivery
      budget -= bytes + passedBytes
      stream.credit -= bytes
      stream.sentAtMs = this.#connection.now()
      this.#connection.send({ type: 'events', id: stream.id, watched: { revision, position: stream.watcher.position, more, events } })
    }
    return budget
  }

  /** Returns null if there is nothing to send now, or the watch has ended. */
  #pull(stream: Stream, watcher: GuardedWatcher): (WatchDelivery & { readonly type: 'events' }) | null {
    let delivery: ReturnType<GuardedWatcher['pull']>
    try {
      delivery = watcher.pull(Math.min(stream.credit, DELIVERY_BYTES))
    } catch (error) {
      this.#fail(stream, error)
      return null
    }
    if (delivery === null || delivery.type === 'events') return delivery
    if (delivery.type === 'refused') this.#fail(stream, refusalError(delivery.code))
    else {
      const message = `the history before revision ${delivery.compactedRevision} is compacted: events of this watch are lost`
      const hint = 'Read the keys again, then watch from the revision of that read plus one.'
      this.#fail(stream, new BalsaError('COMPACTED', message, { hint }))
    }
    return null
  }

  #sendPosition({ id }: Stream, watcher: GuardedWatcher): void {
    const watched = { revision: this.#service.watches.revision, position: watcher.position, more: false, events: [] }
    this.#connection.send({ type: 'events', id, watched })
  }

  #fail(stream: Stream, error: unknown): void {
    if (this.#streams.get(stream.id) !== stream) return
    this.#drop(stream)
    this.#refuse(stream.id, error)
  }

  #refuse(id: number, error: unknown): void {
    this.#connection.send({ type: 'error', id, error: wireError(error) })
  }

  #drop(stream: Stream): void {
    this.#streams.delete(stream.id)
    this.#stopped.delete(stream)
    stream.watcher?.close()
    stream.watcher = null
  }
}
