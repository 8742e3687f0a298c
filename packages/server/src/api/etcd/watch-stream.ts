import type { GuardedWatcher, RefusalCode, StoreEvent, WatchDelivery, WatchRequest } from '@balsa/kv'
import { MAX_REQUEST_BYTES, PULL_BYTES, TURN_BYTES } from '@balsa/kv'
import type { Timer } from '@balsa/raft'
import { GrpcCode } from '@balsa/proto/grpc-code'
import { type EventInit, Event_EventType } from '@balsa/proto/mvccpb'
import { decodeWatchResponse, encodeWatchResponse, type WatchResponse, type WatchResponseInit } from '@balsa/proto/etcdserverpb'
import { tokenOf } from '../guarded-endpoints.js'
import type { GrpcError } from '../../transport/grpc/status.js'
import { EncodedAnswer, type Sink } from './endpoint.js'
import { etcdError, statusOfCode, statusOfError } from './errors.js'
import type { EtcdMember } from './member.js'
import { pairOf } from './range.js'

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

/** Of a watch that does not exist, and of the stream as a whole. */
const NO_WATCH = -1n
const PROGRESS_RETRY_MS = 100
/** Of a revision that is gathered in several turns. Small ones fill a turn before they come to that. */
const PIECE_BYTES = 2 * TURN_BYTES

const NAMES_IN_GO: Readonly<Partial<Record<GrpcCode, string>>> = {
  [GrpcCode.INVALID_ARGUMENT]: 'InvalidArgument',
  [GrpcCode.PERMISSION_DENIED]: 'PermissionDenied',
  [GrpcCode.UNAUTHENTICATED]: 'Unauthenticated',
}

/** The watches of one client. A client that does not read costs the position of each watch, and what is on its way. */
export class WatchStream {
  readonly #member: EtcdMember
  readonly #sink: Sink<WatchResponseInit>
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
  /** Rejects with GrpcError when the history cannot be read any more; never resolves. */
  readonly failed: Promise<never>
  #fail: (error: GrpcError) => void = () => {}

  constructor(member: EtcdMember, sink: Sink<WatchResponseInit>) {
    this.#member = member
    this.#sink = sink
    this.failed = new Promise((_, reject) => (this.#fail = reject))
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
          reject(statusOfError(error))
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
    const { watches } = this.#member.store
    let watcher: GuardedWatcher
    try {
      watcher = watches.open(request, () => this.#wake(watch))
    } catch (error) {
      return this.refuse(statusOfError(error).message)
    }
    if (watcher.refusal) {
      watcher.close()
      return this.refuse(this.#reasonOf(watcher.refusal))
    }
    this.#watches.set(watch.id, watch)
    watch.watcher = watcher
    this.#latestStart = Math.max(this.#latestStart, watch.startRevision)
    watch.reported = watches.revision
    this.#sink.send({ header: this.#member.header(watch.reported), watchId: watch.id, created: true })
    this.#wake(watch)
    if (watch.progress) this.#startTimer()
  }

  /** No such watch is made; the stream lives on. */
  refuse(reason: string): void {
    this.#sink.send({ header: this.#member.header(), watchId: NO_WATCH, created: true, canceled: true, cancelReason: reason })
  }

  cancel(id: bigint): void {
    const watch = this.#watches.get(id)
    if (watch === undefined) return
    this.#remove(watch)
    this.#sink.send({ header: this.#member.header(), watchId: id, canceled: true })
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
      // When the client has gone, whoever waits for its next request hears of it as well.
      if (this.#sink.cancelled === null) this.#fail(statusOfError(error))
      this.close()
    } finally {
      this.#pumping = false
    }
  }

  /** Thousands of clients may have much to catch up on at the same moment, above all when they read again: each waits for its turn. */
  async #nextTurn(): Promise<void> {
    await this.#sink.writable()
    await this.#member.turns.next()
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
    if (watch.fragment) return this.#sendPart(watch, delivery)
    return delivery.more ? this.#sendWhole(watch, delivery) : this.#sink.send(this.#report(watch, delivery.events))
  }

  #end(watch: Watch, delivery: Exclude<Delivery, { readonly type: 'events' }>): boolean {
    this.#remove(watch)
    const end = { header: this.#member.header(0), watchId: watch.id, canceled: true }
    if (delivery.type === 'refused') return this.#sink.send({ ...end, cancelReason: this.#reasonOf(delivery.code) })
    return this.#sink.send({ ...end, compactRevision: delivery.compactedRevision })
  }

  #pull({ watcher, fragment }: Watch): Delivery | null {
    const delivery = watcher?.pull(fragment ? MAX_REQUEST_BYTES : PIECE_BYTES) ?? null
    this.#room -= PULL_BYTES + (delivery?.type === 'events' ? delivery.bytes + delivery.passedBytes : 0)
    return delivery
  }

  #sendPart(watch: Watch, { events, more }: Events): boolean {
    this.#divided = more ? watch : null
    return this.#sink.send({ ...this.#report(watch, events), fragment: more })
  }

  /**
   * A client that did not ask for parts gets a revision in one message, however large it is: a deletion may be of a million keys. Others
   * have their turns while it is made.
   */
  async #sendWhole(watch: Watch, first: Events): Promise<boolean> {
    this.#divided = watch
    const parts = [encodeWatchResponse(this.#report(watch, first.events))]
    for (let isWhole = false; !isWhole; ) {
      await this.#member.turns.next()
      if (this.#closed) return true
      const next = this.#pull(watch)
      if (next === null) continue
      // It gets nothing of the revision, and knows from where to watch again.
      if (next.type !== 'events') return this.#end(watch, next)
      parts.push(encodeWatchResponse({ events: next.events.map(eventOf) }))
      isWhole = !next.more
    }
    this.#divided = null
    return this.#sink.send(new EncodedAnswer(parts, decoded(parts)))
  }

  #report(watch: Watch, events: readonly StoreEvent[]): WatchResponseInit {
    watch.reported = Math.max(watch.reported, events.at(-1)?.revision ?? 0)
    return { header: this.#member.header(watch.reported), watchId: watch.id, events: events.map(eventOf) }
  }

  /** Every event up to the revision of the store has been sent. */
  #isInSync(watch: Watch): boolean {
    const { revision } = this.#member.store.watches
    return (
      this.#divided === null && !this.#ready.has(watch) && (watch.watcher?.position ?? 0) >= revision && revision >= watch.startRevision
    )
  }

  /** There may be a hundred thousand of them, and clients ask often: mostly nobody has to look at each. */
  #areInSync(): boolean {
    const { revision, areCaughtUp } = this.#member.store.watches
    if (areCaughtUp && this.#latestStart <= revision && this.#divided === null && this.#ready.size === 0) return true
    for (const watch of this.#watches.values()) if (!this.#isInSync(watch)) return false
    return true
  }

  #answerProgress(): void {
    if (!this.#progressWanted || this.#closed || this.#watches.size === 0) return
    if (!this.#areInSync()) return this.#retryProgress()
    this.#progressWanted = false
    // What any of them reports next is newer.
    this.#sink.send({ header: this.#member.header(this.#member.store.watches.revision), watchId: NO_WATCH })
  }

  /** A watch that catches up without finding anything tells nobody. */
  #retryProgress(): void {
    this.#retry ??= this.#member.clock.setTimer(PROGRESS_RETRY_MS, () => {
      this.#retry = null
      void this.#pump()
    })
  }

  /**
   * As Go writes an error of gRPC: by this text etcd's clients know that they have to log in again. Those without a name must not read it:
   * they would try for ever.
   */
  #reasonOf(refusal: RefusalCode): string {
    const isNameless = refusal === 'UNAUTHENTICATED' && this.#member.principal === null && tokenOf(this.#sink) === ''
    const { code, message } = isNameless ? etcdError('emptyUser') : statusOfCode(refusal, refusal)
    return `rpc error: code = ${NAMES_IN_GO[code] ?? 'Unknown'} desc = ${message}`
  }

  #startTimer(): void {
    if (this.#closed) return
    this.#timer ??= this.#member.clock.setTimer(this.#member.watchProgressIntervalMs, () => this.#tick())
  }

  #tick(): void {
    this.#timer = null
    let wanted = false
    for (const watch of this.#watches.values()) {
      if (!watch.progress) continue
      wanted = true
      if (watch.quiet && this.#isInSync(watch) && this.#sink.queuedBytes === 0) {
        watch.reported = Math.max(watch.reported, this.#member.store.watches.revision)
        this.#sink.send({ header: this.#member.header(watch.reported), watchId: watch.id })
      }
      watch.quiet = true
    }
    if (wanted) this.#startTimer()
  }
}

function* decoded(parts: readonly Uint8Array[]): Generator<WatchResponse, void, void> {
  for (const part of parts) yield decodeWatchResponse(part)
}

/** A deletion has the key and its own revision alone. */
function eventOf({ type, key, record, previous, revision }: StoreEvent): EventInit {
  const kv = record === null ? { key, modRevision: revision } : pairOf(key, record)
  return {
    type: type === 'put' ? Event_EventType.PUT : Event_EventType.DELETE,
    kv,
    prevKv: previous === null ? null : pairOf(key, previous),
  }
}
