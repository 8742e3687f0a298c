/** The rules of etcd's watch stream, without its encoding, so that the simulator runs them too. */
import type { GuardedWatcher, RefusalCode, StoreEvent, Turns, WatchDelivery, Watches, WatchRequest } from '@balsa/kv'
import { MAX_REQUEST_BYTES, PULL_BYTES, TURN_BYTES } from '@balsa/kv'
import { type Clock, messageOf, type Timer } from '@balsa/raft'

/** One watch of a stream. */
export class Watch {
  readonly id: bigint
  /** A revision that is larger than a message may come in parts. */
  readonly fragment: boolean
  /** Wants to hear how far it is when nothing happens. */
  readonly progress: boolean
  readonly startRevision: number
  watcher: GuardedWatcher | null = null
  /** The largest revision that was reported; later reports are never below it. */
  reported = 0
  /** Nothing was sent since the last look. */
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
/** Of a revision that is gathered in several turns. Small ones fill a turn before they come to that. */
const PIECE_BYTES = 2 * TURN_BYTES

/** Why the member ends a watch. */
export type WatchEnd = Exclude<Delivery, { readonly type: 'events' }>

export interface WatchHost {
  readonly store: { readonly watches: Watches }
  readonly clock: Clock
  readonly turns: Pick<Turns, 'next'>
  readonly watchProgressIntervalMs: number
  /** Splits revisions at this size instead of the defaults. */
  readonly chunkBytes?: number
}

/** Encodes and sends the responses of one stream. A result of false means that the client must read before more is sent. */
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
  /** Every event up to `revision` was sent. A null id means all watches of the stream. */
  progress(id: bigint | null, revision: number): void
  /** The stream has closed itself, because the history cannot be read or the client is gone. */
  failed(error: unknown): void
}

/** The watches of one client. A client that does not read costs the position of each watch, and what is on its way. */
export class WatchStream {
  readonly #host: WatchHost
  readonly #output: WatchOutput
  readonly #watches = new Map<bigint, Watch>()
  /** Watches that may have something to deliver, in turn. */
  readonly #ready = new Set<Watch>()
  /** Has sent parts of a revision whose rest is still to come. */
  #divided: Watch | null = null
  /** The client has to read first. */
  #isStuck = false
  /** Bytes that may be sent before others have their turn. */
  #room = 0
  /** What a request asks for, when it has to wait. */
  #asked: (() => void) | null = null
  #nextId = 0n
  /** The highest revision from which any of them was to watch. */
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
   * Does what a request asks for; the next request may follow when this resolves. Nothing comes between the parts of a revision: etcd's
   * clients put together what follows on a part, and lose what belongs to another watch. And who does not read is not answered on and on.
   */
  async inTurn(act: () => void): Promise<void> {
    // Requests may have been waiting when the stream ended: nobody would close their watchers.
    if (this.#closed) return
    if (this.#divided === null && !this.#isStuck) return act()
    await new Promise<void>((resolve, reject) => {
      this.#asked = () => {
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

  /** Its client hears that it was created before it hears of any event. */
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

  /** Answered when all watches are where the store is, once. */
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
    if (this.#divided === watch) this.#divided = null
  }

  #wake(watch: Watch): void {
    if (this.#closed) return
    this.#ready.add(watch)
    void this.#pump()
  }

  /** One delivery of each in turn, for as long as the client takes them. */
  async #pump(): Promise<void> {
    if (this.#pumping) return
    this.#pumping = true
    try {
      // Whatever else this turn brings goes into the same write.
      await Promise.resolve()
      this.#room = TURN_BYTES
      for (let watch = this.#next(); watch !== undefined && !this.#closed; watch = this.#next()) {
        this.#ready.delete(watch)
        const delivered = this.#deliver(watch)
        this.#isStuck = !(typeof delivered === 'boolean' ? delivered : await delivered)
        if (this.#isStuck || this.#room <= 0) await this.#nextTurn()
        this.#isStuck = false
        if (this.#divided === null && !this.#closed) this.#doAsked()
      }
      this.#answerProgress()
    } catch (error) {
      this.#output.failed(error)
      this.close()
    } finally {
      this.#pumping = false
    }
  }

  /** Thousands of clients may have much to catch up on at the same moment, above all when they read again: each waits for its turn. */
  async #nextTurn(): Promise<void> {
    await this.#output.writable()
    await this.#host.turns.next()
    this.#room = TURN_BYTES
  }

  #next(): Watch | undefined {
    if (this.#divided !== null) return this.#ready.has(this.#divided) ? this.#divided : undefined
    const [watch] = this.#ready
    return watch
  }

  #doAsked(): void {
    const asked = this.#asked
    this.#asked = null
    asked?.()
  }

  /** False = the client must read first. */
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
    const delivery = watcher?.pull(this.#host.chunkBytes ?? (fragment ? MAX_REQUEST_BYTES : PIECE_BYTES)) ?? null
    this.#room -= PULL_BYTES + (delivery?.type === 'events' ? delivery.bytes + delivery.passedBytes : 0)
    return delivery
  }

  #sendPart(watch: Watch, { events, more }: Events): boolean {
    this.#divided = more ? watch : null
    return this.#output.events(watch.id, watch.reported, events, more)
  }

  /**
   * A client that did not ask for parts gets a revision in one message, however large it is: a deletion may be of a million keys. Others
   * have their turns while it is made.
   */
  async #sendWhole(watch: Watch, first: Events): Promise<boolean> {
    this.#divided = watch
    const response = this.#output.beginEvents()
    response.add(first.events)
    for (let isWhole = false; !isWhole; ) {
      await this.#host.turns.next()
      if (this.#closed) return true
      const next = this.#pull(watch)
      if (next === null) continue
      // It gets nothing of the revision, and knows from where to watch again.
      if (next.type !== 'events') return this.#end(watch, next)
      response.add(next.events)
      // The last chunk may bring later revisions along.
      watch.reported = Math.max(watch.reported, next.events.at(-1)?.revision ?? 0)
      isWhole = !next.more
    }
    this.#divided = null
    return response.send(watch.id, watch.reported)
  }

  /** Every event up to the revision of the store has been sent. */
  #isInSync(watch: Watch): boolean {
    const { revision } = this.#host.store.watches
    return (
      this.#divided === null && !this.#ready.has(watch) && (watch.watcher?.position ?? 0) >= revision && revision >= watch.startRevision
    )
  }

  /** There may be a hundred thousand of them, and clients ask often: mostly nobody has to look at each. */
  #areInSync(): boolean {
    const { revision, areCaughtUp } = this.#host.store.watches
    if (areCaughtUp && this.#latestStart <= revision && this.#divided === null && this.#ready.size === 0) return true
    for (const watch of this.#watches.values()) if (!this.#isInSync(watch)) return false
    return true
  }

  #answerProgress(): void {
    if (!this.#progressWanted || this.#closed || this.#watches.size === 0) return
    if (!this.#areInSync()) return this.#retryProgress()
    this.#progressWanted = false
    // What any of them reports next is newer.
    this.#output.progress(null, this.#host.store.watches.revision)
  }

  /** A watch that catches up without finding anything tells nobody. */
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
