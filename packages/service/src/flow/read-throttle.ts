import { type Scheduler, TURN_BYTES } from '@balsa/machine/internal'
import { Fifo } from '@balsa/util/internal'

/** Backlogged input is consumed in parts of this size, which hold a few hundred small requests. */
const BACKLOG_PART_BYTES = 8 * 1024

/** A connection's flow-control methods. A stream without them keeps delivering, and its input is buffered. */
export interface Pausable {
  pause?(): void
  resume?(): void
}

/**
 * Decides when a client connection is read. Node.js reads up to 2 MiB per socket in one event-loop iteration, while applying commands gets
 * only 2 ms, so fast senders could deliver requests faster than the member finishes them. A connection that has used its share is therefore
 * paused until the scheduler grants it another time slice, and TCP slows the sender.
 */
export class ReadThrottle<Bytes extends Uint8Array = Uint8Array> {
  readonly #stream: Pausable
  readonly #scheduler: Scheduler
  readonly #consume: (bytes: Bytes) => void
  /** Input that arrived while the member's request budget was spent. */
  readonly #backlog = new Fifo<Bytes>()
  /** The bytes consumed in the current time slice. */
  #bytes = 0
  #isHeld = false

  constructor(stream: Pausable, scheduler: Scheduler, consume: (bytes: Bytes) => void) {
    this.#stream = stream
    this.#scheduler = scheduler
    this.#consume = consume
  }

  get hasBacklog(): boolean {
    return this.#backlog.length > 0
  }

  get isPaused(): boolean {
    return this.#isHeld || this.hasBacklog || this.#awaitsSlice
  }

  /** Passes the bytes on in order: now, or when the scheduler has budget for them. */
  receive(bytes: Bytes): void {
    if (!this.hasBacklog) {
      if (!this.#scheduler.isOverBudget) return this.#take(bytes)
      this.#stream.pause?.()
      this.#scheduler.enqueue(this.#takeBacklog)
    }
    for (let at = 0; at < bytes.length; at += BACKLOG_PART_BYTES) this.#backlog.push(bytes.subarray(at, at + BACKLOG_PART_BYTES) as Bytes)
  }

  /** Pauses reading until the next time slice. `first` then runs before anything is read, and may call `yield` again. */
  yield(first?: () => void): void {
    this.#bytes = TURN_BYTES
    this.#stream.pause?.()
    void this.#scheduler.next('input').then(() => {
      this.#bytes = 0
      first?.()
      this.#resume()
    })
  }

  /** Pauses reading until `release` is called. Used while the client is not reading its responses. */
  hold(): void {
    this.#isHeld = true
    this.#stream.pause?.()
  }

  release(): void {
    this.#isHeld = false
    this.#resume()
  }

  readonly #takeBacklog = (): void => {
    const bytes = this.#backlog.shift()
    if (bytes !== undefined) this.#take(bytes)
    if (this.hasBacklog) this.#scheduler.enqueue(this.#takeBacklog)
    else this.#resume()
  }

  #take(bytes: Bytes): void {
    this.#consume(bytes)
    if (this.#awaitsSlice) return
    this.#bytes += bytes.length
    if (this.#bytes >= TURN_BYTES) this.yield()
  }

  #resume(): void {
    if (!this.isPaused) this.#stream.resume?.()
  }

  get #awaitsSlice(): boolean {
    return this.#bytes >= TURN_BYTES
  }
}
