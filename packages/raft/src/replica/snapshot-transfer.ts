import type { Effects, Input } from '../core/effects.js'
import type { InstallSnapshot } from '../core/messages.js'
import { isSameSnapshot } from '../core/snapshot-sending.js'
import { BalsaError } from '../base/errors.js'
import type { Storage } from '../log/storage.js'
import type { Clock } from '../ports/clock.js'
import type { DurableState } from '../ports/state-machine.js'
import type { LogIndex, MemberId, SnapshotMeta } from '../base/types.js'
import { RateLimiter } from './rate-limiter.js'
import { StateReceiving } from './state-receiving.js'
import type { StateSharing } from './state-sharing.js'

type SnapshotRead = Effects['snapshotReads'][number]
type SnapshotChunk = Effects['snapshotChunks'][number]

export interface TransferHooks {
  input(input: Input): void
  failed(error: unknown): void
  track(work: Promise<unknown>): void
}

export interface SendingHooks extends TransferHooks {
  /** Resolves to a whole snapshot to send in place of `meta`. Returns null if there is none to prefer. */
  wholeInsteadOf(meta: SnapshotMeta): Promise<SnapshotMeta> | null
}

/** The most bytes sent to one peer per event-loop iteration: a millisecond or two of encoding, checksums and socket writes. */
const MAX_BYTES_PER_ITERATION = 1024 * 1024

/** A chunk that waits to be sent. Its read starts as soon as it is queued. */
interface QueuedChunk {
  readonly request: SnapshotRead
  /** Resolves to null if the snapshot is no longer available. */
  readonly data: Promise<Uint8Array | null>
}

/**
 * Reads chunks of the latest snapshot, or of the durable state that it refers to, and passes them to the core in order and within the rate
 * limit. Several reads per peer may be in flight.
 */
export class SnapshotSender {
  readonly #storage: Storage
  readonly #clock: Clock
  readonly #limiter: RateLimiter
  readonly #hooks: SendingHooks
  readonly #sharing: StateSharing | null
  /** The peers for which a snapshot file is being written, or the durable state is being opened. */
  readonly #preparing = new Set<MemberId>()
  readonly #queues = new Map<MemberId, QueuedChunk[]>()
  #stopped = false

  /** With `sharing`, peers get the durable state directly, without an intermediate snapshot file. */
  constructor(storage: Storage, clock: Clock, bytesPerSecond: number, hooks: SendingHooks, sharing: StateSharing | null = null) {
    this.#storage = storage
    this.#clock = clock
    this.#limiter = new RateLimiter(clock, bytesPerSecond)
    this.#hooks = hooks
    this.#sharing = sharing
  }

  read(request: SnapshotRead): void {
    const { peer } = request
    if (this.#preparing.has(peer)) return
    const shared = this.#sharing?.find(peer, request.meta, request.stored) ?? null
    const prepared = shared !== null ? null : this.#prepare(request)
    if (prepared !== null) {
      this.#preparing.add(peer)
      const done = prepared.finally(() => this.#preparing.delete(peer)).catch((error: unknown) => this.#hooks.failed(error))
      // Do not track the opening of a shared state, or `close` could hang: after a log failure, the state may never become durable.
      if (this.#sharing?.isEnabled() !== true) this.#hooks.track(done)
      return
    }
    const waiting = this.#waitingFor(request)
    if (waiting.some((chunk) => chunk.request.offset === request.offset)) return
    const length = Math.min(request.maxBytes, request.meta.sizeBytes - request.offset)
    // Start the read before the rate limit delays it: storage keeps an old snapshot only once it is being read.
    const data = shared === null ? this.#readFile(request, length) : shared.read(request.offset, length)
    // `#send` handles a failure later. Avoid an unhandled rejection until then.
    data.catch(() => undefined)
    waiting.push({ request, data })
    waiting.sort((a, b) => a.request.offset - b.request.offset)
    if (this.#queues.has(peer)) return
    this.#queues.set(peer, waiting)
    const sent = this.#send(peer, waiting).finally(() => this.#queues.delete(peer))
    this.#hooks.track(sent.catch((error: unknown) => this.#hooks.failed(error)))
  }

  /** The peer's queue, after dropping the chunks of any other snapshot. */
  #waitingFor({ peer, meta }: SnapshotRead): QueuedChunk[] {
    const waiting = this.#queues.get(peer) ?? []
    waiting.splice(0, waiting.length, ...waiting.filter(({ request }) => isSameSnapshot(request.meta, meta)))
    return waiting
  }

  /** Called when the message has been encoded, so that its buffer can be reused. */
  sent({ to, data }: InstallSnapshot): void {
    this.#sharing?.sent(to, data)
  }

  /** Called when this member no longer sends the peer a snapshot. */
  release(peer: MemberId): void {
    this.#sharing?.close(peer)
  }

  /** Called when the leader steps down. */
  releaseAll(): void {
    this.#sharing?.closeAll()
  }

  stop(): void {
    this.#stopped = true
    this.#limiter.stop()
    this.#sharing?.stop()
  }

  /** Prepares a state that can be sent, and reports it to the core. Null if the snapshot file can be sent as it is. */
  #prepare({ peer, meta }: SnapshotRead): Promise<void> | null {
    const report = (input: Input): void => {
      if (!this.#stopped) this.#hooks.input(input)
    }
    // The core restarts the transfer with the latest snapshot.
    const again = (): void => report({ type: 'snapshotReadFailed', peer })
    if (this.#sharing?.isEnabled() === true) {
      return this.#sharing
        .open(peer, meta.index)
        .then((offered) => (offered === null ? again() : report({ type: 'snapshotOffered', peer, meta: offered })))
    }
    const whole = this.#hooks.wholeInsteadOf(meta)
    // The core does not notice a new snapshot at the same index, so offer such a snapshot to it explicitly.
    const offer = (taken: SnapshotMeta): void =>
      taken.index === meta.index && !isSameSnapshot(taken, meta) ? report({ type: 'snapshotOffered', peer, meta: taken }) : again()
    return whole === null ? null : whole.then(offer, again)
  }

  async #send(peer: MemberId, waiting: QueuedChunk[]): Promise<void> {
    let paid = false
    let sentBytes = 0
    for (let chunk = waiting[0]; chunk !== undefined; chunk = waiting[0]) {
      const data = await chunk.data
      if (data !== null && !paid) await this.#limiter.take(data.length)
      if (this.#stopped) return
      // A retransmitted chunk may now be first in the queue. Send it without waiting for the rate limit again, or retries could starve the
      // transfer.
      paid = chunk !== waiting[0]
      if (paid) continue
      waiting.shift()
      const { meta, offset } = chunk.request
      if (data === null) {
        waiting.splice(0)
        this.#hooks.input({ type: 'snapshotReadFailed', peer })
      } else {
        this.#hooks.input({ type: 'snapshotRead', peer, meta, offset, data, done: offset + data.length >= meta.sizeBytes })
        sentBytes += data.length
        if (sentBytes >= MAX_BYTES_PER_ITERATION) {
          sentBytes = 0
          await new Promise<void>((resolve) => this.#clock.defer(resolve))
        }
      }
    }
  }

  /** Reads a chunk of the snapshot file. Returns null if a newer snapshot has replaced the file. */
  async #readFile({ meta, offset }: SnapshotRead, length: number): Promise<Uint8Array | null> {
    try {
      const data = await this.#storage.snapshots.readFile(meta, offset, length)
      if (data.length > 0 || length <= 0) return data
    } catch (error) {
      if (error instanceof BalsaError && error.code === 'COMPACTED') return null
      throw error
    }
    throw new BalsaError('CORRUPT', `the snapshot at index ${meta.index} ends before byte ${offset} of ${meta.sizeBytes}`)
  }
}

/** This many chunks may wait for the disk, or a whole window if that is more. The leader retransmits those that are dropped. */
const WAITING_CHUNKS = 16

/** Stores received chunks one at a time, in order. */
export class SnapshotReceiver {
  readonly #storage: Storage
  readonly #hooks: TransferHooks
  readonly #states: StateReceiving
  readonly #windowBytes: number
  #waiting: SnapshotChunk[] = []
  #busy = false
  #abortPending = false
  #stopped = false

  constructor(storage: Storage, hooks: TransferHooks, durable: DurableState | null = null, windowBytes = 0) {
    this.#storage = storage
    this.#hooks = hooks
    this.#states = new StateReceiving(durable, storage.snapshots)
    this.#windowBytes = windowBytes
  }

  store(chunk: SnapshotChunk): void {
    const chunksInWindow = this.#windowBytes / (chunk.data.length || Infinity)
    if (this.#stopped || this.#waiting.length >= Math.max(WAITING_CHUNKS, chunksInWindow)) return
    this.#waiting.push(chunk)
    if (this.#busy) return
    this.#busy = true
    this.#hooks.track(this.#drain().catch((error: unknown) => this.#hooks.failed(error)))
  }

  /** Discards a partial state once a new leader has supplied the entries instead. It would otherwise occupy the disk until a restart. */
  applied(index: LogIndex): void {
    this.#states.applied(index)
    if (this.#states.isOvertaken(index)) this.restored()
  }

  /** Called when a snapshot has been restored. Discards any other partial transfer. */
  restored(): void {
    this.#waiting = []
    if (this.#busy) this.#abortPending = true
    else this.#abort()
  }

  stop(): void {
    this.#stopped = true
    this.#waiting = []
    if (!this.#busy) this.#abort()
  }

  #abort(): void {
    this.#abortPending = false
    this.#hooks.track(this.#states.abort().catch(() => undefined))
  }

  async #drain(): Promise<void> {
    for (let chunk = this.#waiting.shift(); chunk !== undefined; chunk = this.#waiting.shift()) {
      const { meta, offset, data, done } = chunk
      const isState = meta.form === 'state'
      const stored = await (isState ? this.#states.receive(meta, offset, data) : this.#storage.snapshots.receive(meta, offset, data, done))
      if (this.#stopped) return this.#abort()
      if (stored === 'complete') this.#hooks.input({ type: 'snapshotReceived', meta })
      else if (stored !== null) this.#hooks.input({ type: 'chunkStored', meta, nextOffset: stored })
    }
    this.#busy = false
    if (this.#abortPending) this.#abort()
  }
}
