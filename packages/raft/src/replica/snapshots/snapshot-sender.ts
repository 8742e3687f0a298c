import { BalsaError } from '@balsa/util/internal'
import type { CoreEvent, Effects, Input, SnapshotHandleEffect } from '../../core/effects.js'
import type { InstallSnapshot } from '../../core/messages.js'
import { isSameSnapshot } from '../../core/snapshot-chunks.js'
import type { Clock } from '../../ports/clock.js'
import type { MemberId } from '../../base/types.js'
import { RateLimiter } from './rate-limiter.js'
import { MAX_BYTES_PER_ITERATION } from './snapshot-capture.js'
import type { OpenSnapshot } from './snapshot-opening.js'

type SnapshotRead = Effects['snapshotReads'][number]

/** The key of the replica's method that sets its `TransferListener`. It is a symbol so that it stays out of the public API. */
export const ON_TRANSFER: unique symbol = Symbol('on transfer')

export type TransferListener = (event: Extract<CoreEvent, { type: 'snapshotTransfer' }>) => void

export interface TransferHooks {
  input(input: Input): void
  failed(error: unknown): void
  track(work: Promise<unknown>): void
}

interface Handle {
  readonly peer: MemberId
  /** Null until it is open. */
  snapshot: OpenSnapshot | null
  /** The chunks that wait to be sent, by offset. Each read starts as soon as it is queued. */
  readonly queue: { readonly request: SnapshotRead; readonly data: Promise<Uint8Array> }[]
}

/**
 * Opens, reads and closes each peer's snapshot as the core demands. It passes the chunks to the core in order and within the rate limit.
 */
export class SnapshotSender {
  readonly #open: () => Promise<OpenSnapshot>
  readonly #clock: Clock
  readonly #limiter: RateLimiter
  readonly #hooks: TransferHooks
  readonly #handles = new Map<MemberId, Handle>()

  /** `open` resolves to a state at or after the latest snapshot. */
  constructor(open: () => Promise<OpenSnapshot>, clock: Clock, bytesPerSecond: number, hooks: TransferHooks) {
    this.#open = open
    this.#clock = clock
    this.#limiter = new RateLimiter(clock, bytesPerSecond)
    this.#hooks = hooks
  }

  execute({ type, peer }: SnapshotHandleEffect): void {
    this.#close(peer)
    if (type === 'close') return
    const handle: Handle = { peer, snapshot: null, queue: [] }
    this.#handles.set(peer, handle)
    const opened = (snapshot: OpenSnapshot): void => {
      if (this.#isClosed(handle)) return snapshot.bytes.close()
      handle.snapshot = snapshot
      this.#hooks.input({ type: 'snapshotOpened', peer, meta: snapshot.meta })
    }
    // Do not track the opening, or the replica's `close` could hang: after a log failure, the state may never become durable.
    this.#open()
      .then(opened)
      .catch((error: unknown) => this.#failed(handle, error))
  }

  read(request: SnapshotRead): void {
    const handle = this.#handles.get(request.peer)
    if (!handle?.snapshot || !isSameSnapshot(handle.snapshot.meta, request.meta)) return
    const { queue } = handle
    if (queue.some((chunk) => chunk.request.offset === request.offset)) return
    const data = handle.snapshot.bytes.read(request.offset, request.maxBytes)
    // `#send` handles a failure later. Avoid an unhandled rejection until then.
    data.catch(() => undefined)
    queue.push({ request, data })
    queue.sort((a, b) => a.request.offset - b.request.offset)
    if (queue.length === 1) this.#hooks.track(this.#send(handle).catch((error: unknown) => this.#failed(handle, error)))
  }

  /** Called when the message has been encoded, so that its buffer can be reused. */
  sent({ to, data }: InstallSnapshot): void {
    if (data.length > 0) this.#handles.get(to)?.snapshot?.bytes.giveBack?.(data)
  }

  stop(): void {
    this.#limiter.stop()
    for (const peer of this.#handles.keys()) this.#close(peer)
  }

  #close(peer: MemberId): void {
    this.#handles.get(peer)?.snapshot?.bytes.close()
    this.#handles.delete(peer)
  }

  #isClosed(handle: Handle): boolean {
    return this.#handles.get(handle.peer) !== handle
  }

  #failed(handle: Handle, error: unknown): void {
    if (!(error instanceof BalsaError) || error.family === 'fatal') return this.#hooks.failed(error)
    if (this.#isClosed(handle)) return
    this.#hooks.input({ type: 'snapshotReadFailed', peer: handle.peer, reason: error.message, needsSpace: error.code === 'NO_SPACE' })
  }

  /** Runs for as long as the queue holds a chunk. */
  async #send(handle: Handle): Promise<void> {
    const { peer, queue } = handle
    let isPaid = false
    let sentBytes = 0
    for (let chunk = queue[0]; chunk !== undefined; chunk = queue[0]) {
      if (sentBytes >= MAX_BYTES_PER_ITERATION) {
        sentBytes = 0
        await new Promise<void>((resolve) => this.#clock.defer(resolve))
      }
      const data = await chunk.data
      if (!isPaid) await this.#limiter.take(data.length)
      if (this.#isClosed(handle)) return
      // A retransmitted chunk may now be first in the queue. Send it without waiting for the rate limit again, or retries could starve the
      // transfer.
      isPaid = chunk !== queue[0]
      if (isPaid) continue
      queue.shift()
      const { meta, offset } = chunk.request
      this.#hooks.input({ type: 'snapshotRead', peer, meta, offset, data, done: offset + data.length >= meta.sizeBytes })
      sentBytes += data.length
    }
  }
}
