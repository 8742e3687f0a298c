/**
 * Shares one lane to one host among the groups. The link's own queue is first in, first out, so only a window of bytes may be in it. The
 * rest waits here, in a queue for each group, and the groups take turns. A group with little to send thus waits for at most one window and
 * one turn of the others, whatever their backlog.
 *
 * The receiver echoes marks. A mark counts all bytes before it, so lost messages and lost marks never shrink the window.
 */
import { Fifo } from '@balsa/util/internal'
import type { MemberId } from '../base/types.js'
import type { Clock, Timer } from '../ports/clock.js'
import { encodeParcels, type Parcel, parcelBytes } from './link-messages.js'

export const WINDOW_BYTES: number = 2 * 1024 * 1024
const MARK_BYTES = WINDOW_BYTES / 8
/** Above this, a group's new messages are dropped. By default, the core keeps less in flight. */
export const MAX_GROUP_BYTES: number = 32 * 1024 * 1024
const MARK_AGAIN_MS = 500

interface LanePorts {
  readonly clock: Clock
  send(message: Uint8Array): void
  mark(position: number): void
}

export class FairLane {
  readonly #ports: LanePorts
  /** By sender, in the order of their next turns. */
  readonly #queues = new Map<MemberId, { readonly parcels: Fifo<Parcel>; bytes: number }>()
  #sent = 0
  #marked = 0
  #echoed = 0
  #timer: Timer | null = null

  constructor(ports: LanePorts) {
    this.#ports = ports
  }

  get #isOpen(): boolean {
    return this.#sent - this.#echoed < WINDOW_BYTES
  }

  send(parcel: Parcel): void {
    if (this.#isOpen) return this.#transmit(parcel)
    const queue = this.#queues.get(parcel.from) ?? { parcels: new Fifo<Parcel>(), bytes: 0 }
    if (queue.bytes >= MAX_GROUP_BYTES) return
    queue.parcels.push(parcel)
    queue.bytes += parcelBytes(parcel)
    this.#queues.set(parcel.from, queue)
    this.#timer ??= this.#ports.clock.setTimer(MARK_AGAIN_MS, this.#markAgain)
  }

  onEcho(position: number): void {
    // A larger number was meant for an earlier process.
    if (position > this.#sent || position <= this.#echoed) return
    this.#echoed = position
    for (const [from, queue] of this.#queues) {
      if (!this.#isOpen) return
      const parcel = queue.parcels.shift() as Parcel
      queue.bytes -= parcelBytes(parcel)
      this.#queues.delete(from)
      if (queue.parcels.length > 0) this.#queues.set(from, queue)
      this.#transmit(parcel)
    }
  }

  /** Drops what a member that has closed has queued. */
  drop(from: MemberId): void {
    this.#queues.delete(from)
  }

  close(): void {
    this.#timer?.cancel()
  }

  #transmit(parcel: Parcel): void {
    const message = encodeParcels([parcel])
    this.#sent += message.length
    this.#ports.send(message)
    if (this.#sent - this.#marked < MARK_BYTES) return
    this.#marked = this.#sent
    this.#ports.mark(this.#sent)
  }

  readonly #markAgain = (): void => {
    this.#timer = null
    if (this.#queues.size === 0) return
    this.#ports.mark(this.#sent)
    this.#timer = this.#ports.clock.setTimer(MARK_AGAIN_MS, this.#markAgain)
  }
}
