/** Implements etcd's watch stream independently of its encoding, so that the simulator can run it too. */
import { MAX_REQUEST_BYTES } from '@balsa/kv'
import {
  type GuardedWatcher,
  PULL_BYTES,
  type RefusalCode,
  type Scheduler,
  type StoreEvent,
  TURN_BYTES,
  type WatchDelivery,
  type Watches,
  type WatchRequest,
} from '@balsa/machine/internal'
import type { Clock, Timer } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'

export class Watch {
  readonly id: bigint
  /** Whether the client accepts a large revision in fragments. */
  readonly fragment: boolean
  /** Whether the client wants periodic progress notifications. */
  readonly progress: boolean
  readonly startRevision: number
  watcher: GuardedWatcher | null = null
  /** The highest revision reported to the client so far. Later reports are never lower. */
  reported = 0
  /** Whether no event was sent since the last progress tick. */
  quiet = true

  constructor(id: bigint, fragment: boolean, progress: boolean, startRevision: number) {
    this.id = id
    this.fragment = fragment
    this.progress = progress
    this.startRevision = startRevision
  }
}

type Delivery = NonNullable<ReturnType<GuardedWatcher['pull']>>
type Events = WatchDelivery & { readonly type: 'events' }

const PROGRESS_RETRY_MS = 100
const PAUSED_RETRY_MS = 5
/** The chunk size for collecting one revision over several time slices. With small events, a time slice ends before a chunk is full. */
const CHUNK_BYTES = 2 * TURN_BYTES

/** Why the member ends a watch. */
export type WatchEnd = Exclude<Delivery, { readonly type: 'events' }>

export interface WatchHost {
  readonly store: { readonly watches: Watches }
  readonly clock: Clock
  readonly turns: Pick<Scheduler, 'next'>
  readonly watchProgressIntervalMs: number
  /** Overrides the size in bytes at which a large revision is split into chunks. */
  readonly chunkBytes?: number
}

/** Encodes and sends one stream's responses. A method returns false if the client must read its output before more is sent. */
export interface WatchOutput {
  readonly queuedBytes: number
  /** Resolves when the client has read everything, and rejects when it is gone. */
  writable(): Promise<void>
  created(id: bigint, revision: number): void
  notCreated(cause: { readonly refusal: RefusalCode } | { readonly error: unknown }): void
  canceled(id: bigint): void
  ended(id: bigint, end: WatchEnd): boolean
  events(id: bigint, revision: number, events: readonly StoreEvent[], isFragment: boolean): boolean
  /** Starts one response that is built over several event-loop iterations. */
  beginEvents(): { add(events: readonly StoreEvent[]): void; send(id: bigint, revision: number): boolean }
  /** Reports that every event up to `revision` was sent. A null id means all watches of the stream. */
  progress(id: bigint | null, revision: number): void
  /** Called when the stream closes itself, because the history cannot be read or the client is gone. */
  failed(error: unknown): void
}

/** Serves the watches of one client. A client that stops reading costs only each watch's position and the output already queued. */
export class WatchStream {
  readonly #host: WatchHost
  readonly #output: WatchOutput
  readonly #watches = new Map<bigint, Watch>()
  /** Watches that may have events to deliver, in round-robin order. */
  readonly #ready = new Set<Watch>()
  /** The watch that is partway through sending a revision. */
  #partlySent: Watch | null = null
  /** Whether sending is blocked until the client reads its output. */
  #isStuck = false
  /** Bytes that may still be sent in this time slice. */
  #budget = 0
  /** The action of a request that is waiting in `inTurn`. */
  #waitingAction: (() => void) | null = null
  #nextId = 0n
  /** The highest start revision of any watch added so far. */
  #latestStart = 0
  #pumping = false
  #closed = false
  #progressWanted = false
  #timer: Timer | null = null
  #retry: Timer | null = null

  constructor(host: WatchHost, output: WatchOutput) {
    this.#host = host
    this.#output = output
  }

  /**
   * Runs a request's action, and resolves when the next request may follow. The action waits while a revision is partly sent, because
   * etcd's clients append the next response to a fragment even if it is for another watch. It also waits while the client is not reading,
   * so that responses cannot pile up.
   */
  async inTurn(act: () => void): Promise<void> {
    // Drop a request that was queued when the stream closed. Otherwise it could open a watcher that is never closed.
    if (this.#closed) return
    if (this.#partlySent === null && !this.#isStuck) return act()
    await new Promise<void>((resolve, reject) => {
      this.#waitingAction = () => {
        try {
          resolve(act())
        } catch (error) {
          reject(error instanceof Error ? error : new Error(messageOf(error)))
        }
      }
    })
  }

  has(id: bigint): boolean {
    return this.#watches.has(id)
  }

  freeId(): bigint {
    while (this.#watches.has(this.#nextId)) this.#nextId += 1n
    return this.#nextId++
  }

  /** Opens the watch. The client gets the created response before any event. */
  add(watch: Watch, request: WatchRequest): void {
    const { watches } = this.#host.store
    let watcher: GuardedWatcher
    try {
      watcher = watches.open(request, () => this.#wake(watch))
    } catch (error) {
      return this.#output.notCreated({ error })
    }
    if (watcher.refusal) {
      watcher.close()
      return this.#output.notCreated({ refusal: watcher.refusal })
    }
    this.#watches.set(watch.id, watch)
    watch.watcher = watcher
    this.#latestStart = Math.max(this.#latestStart, watch.startRevision)
    watch.reported = watches.revision
    this.#output.created(watch.id, watch.reported)
    this.#wake(watch)
    if (watch.progress) this.#startTimer()
  }

  cancel(id: bigint): void {
    const watch = this.#watches.get(id)
    if (watch === undefined) return
    this.#remove(watch)
    this.#output.canceled(id)
  }

  /** Sends one progress response, once all watches have caught up with the store. */
  requestProgress(): void {
    this.#progressWanted = true
    void this.#pump()
  }

  close(): void {
    this.#closed = true
    this.#timer?.cancel()
    this.#retry?.cancel()
    for (const watch of this.#watches.values()) watch.watcher?.close()
    this.#watches.clear()
    this.#ready.clear()
  }

  #remove(watch: Watch): void {
    watch.watcher?.close()
    this.#watches.delete(watch.id)
    this.#ready.delete(watch)
    if (this.#partlySent === watch) this.#partlySent = null
  }

  #wake(watch: Watch): void {
    if (this.#closed) return
    this.#ready.add(watch)
    void this.#pump()
  }

  /** Delivers one batch per ready watch in round-robin order, while the client keeps reading. */
  async #pump(): Promise<void> {
    if (this.#pumping) return
    this.#pumping = true
    try {
      // Wait for a microtask, so that the events of this iteration share one write.
      await Promise.resolve()
      this.#budget = TURN_BYTES
      for (let watch = this.#next(); watch !== undefined && !this.#closed; watch = this.#next()) {
        this.#ready.delete(watch)
        const delivered = this.#deliver(watch)
        this.#isStuck = !(typeof delivered === 'boolean' ? delivered : await delivered)
        if (this.#isStuck || this.#budget <= 0) await this.#nextTurn()
        this.#isStuck = false
        if (this.#partlySent === null && !this.#closed) this.#runWaitingAction()
      }
      this.#answerProgress()
    } catch (error) {
      this.#output.failed(error)
      this.close()
    } finally {
      this.#pumping = false
    }
  }

  /** Waits for the client to read, then for a time slice, because thousands of clients may be catching up at once. */
  async #nextTurn(): Promise<void> {
    await this.#output.writable()
    await this.#host.turns.next()
    this.#budget = TURN_BYTES
  }

  #next(): Watch | undefined {
    if (this.#partlySent !== null) return this.#ready.has(this.#partlySent) ? this.#partlySent : undefined
    const [watch] = this.#ready
    return watch
  }

  #runWaitingAction(): void {
    const action = this.#waitingAction
    this.#waitingAction = null
    action?.()
  }

  /** Delivers one batch. Returns false if the client must read before more is sent. */
  #deliver(watch: Watch): boolean | Promise<boolean> {
    const delivery = this.#pull(watch)
    if (delivery === null) return true
    if (delivery.type !== 'events') return this.#end(watch, delivery)
    this.#ready.add(watch)
    watch.quiet = false
    watch.reported = Math.max(watch.reported, delivery.events.at(-1)?.revision ?? 0)
    return delivery.more && !watch.fragment ? this.#sendWhole(watch, delivery) : this.#sendPart(watch, delivery)
  }

  #end(watch: Watch, delivery: WatchEnd): boolean {
    this.#remove(watch)
    return this.#output.ended(watch.id, delivery)
  }

  #pull({ watcher, fragment }: Watch): Delivery | null {
    const delivery = watcher?.pull(this.#host.chunkBytes ?? (fragment ? MAX_REQUEST_BYTES : CHUNK_BYTES)) ?? null
    this.#budget -= PULL_BYTES + (delivery?.type === 'events' ? delivery.bytes + delivery.passedBytes : 0)
    return delivery
  }

  #sendPart(watch: Watch, { events, more }: Events): boolean {
    this.#partlySent = more ? watch : null
    return this.#output.events(watch.id, watch.reported, events, more)
  }

  /**
   * Sends a whole revision in one message, for a client that does not accept fragments. A deletion can cover a million keys, so the message
   * is built over several time slices.
   */
  async #sendWhole(watch: Watch, first: Events): Promise<boolean> {
    this.#partlySent = watch
    const response = this.#output.beginEvents()
    response.add(first.events)
    for (let isWhole = false; !isWhole;) {
      await this.#host.turns.next()
      if (this.#closed) return true
      const next = this.#pull(watch)
      if (next === null) {
        // The member's gate has paused the watch, possibly for long.
        await new Promise<void>((resolve) => void this.#host.clock.setTimer(PAUSED_RETRY_MS, resolve))
        continue
      }
      // End the watch without sending any part of this revision, so that the client can resume at it.
      if (next.type !== 'events') return this.#end(watch, next)
      response.add(next.events)
      // The last chunk may also contain events of later revisions.
      watch.reported = Math.max(watch.reported, next.events.at(-1)?.revision ?? 0)
      isWhole = !next.more
    }
    this.#partlySent = null
    return response.send(watch.id, watch.reported)
  }

  /** Whether the watch has been sent every event up to the store's revision. */
  #isInSync(watch: Watch): boolean {
    const { revision } = this.#host.store.watches
    return (
      this.#partlySent === null && !this.#ready.has(watch) && (watch.watcher?.position ?? 0) >= revision && revision >= watch.startRevision
    )
  }

  /** Whether all watches are in sync. The fast path avoids a scan, because a stream can have 100,000 watches and clients ask often. */
  #areInSync(): boolean {
    const { revision, areCaughtUp } = this.#host.store.watches
    if (areCaughtUp && this.#latestStart <= revision && this.#partlySent === null && this.#ready.size === 0) return true
    for (const watch of this.#watches.values()) if (!this.#isInSync(watch)) return false
    return true
  }

  #answerProgress(): void {
    if (!this.#progressWanted || this.#closed || this.#watches.size === 0) return
    if (!this.#areInSync()) return this.#retryProgress()
    this.#progressWanted = false
    // All watches are in sync, so every later event on this stream will have a higher revision.
    this.#output.progress(null, this.#host.store.watches.revision)
  }

  /** Checks for progress again after a delay, because a watcher that catches up without finding events does not wake the stream. */
  #retryProgress(): void {
    this.#retry ??= this.#host.clock.setTimer(PROGRESS_RETRY_MS, () => {
      this.#retry = null
      void this.#pump()
    })
  }

  #startTimer(): void {
    if (this.#closed) return
    this.#timer ??= this.#host.clock.setTimer(this.#host.watchProgressIntervalMs, () => this.#tick())
  }

  #tick(): void {
    this.#timer = null
    let wanted = false
    for (const watch of this.#watches.values()) {
      if (!watch.progress) continue
      wanted = true
      if (watch.quiet && this.#isInSync(watch) && this.#output.queuedBytes === 0) {
        watch.reported = Math.max(watch.reported, this.#host.store.watches.revision)
        this.#output.progress(watch.id, watch.reported)
      }
      watch.quiet = true
    }
    if (wanted) this.#startTimer()
  }
}
