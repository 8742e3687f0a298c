import { FRAME_HEADER_BYTES } from '@balsa/raft/internal'
import { Fifo } from '@balsa/util/internal'

/** The bytes that framing adds to a message: the header and a type byte. */
export const FRAME_OVERHEAD_BYTES = FRAME_HEADER_BYTES + 1

/** A FIFO queue that tracks the total framed size of its messages. */
export class MessageQueue {
  readonly #messages = new Fifo<Uint8Array>()
  #bytes = 0

  get length(): number {
    return this.#messages.length
  }

  get bytes(): number {
    return this.#bytes
  }

  push(message: Uint8Array): void {
    this.#messages.push(message)
    this.#bytes += message.length + FRAME_OVERHEAD_BYTES
  }

  shift(): Uint8Array | undefined {
    const message = this.#messages.shift()
    if (message !== undefined) this.#bytes -= message.length + FRAME_OVERHEAD_BYTES
    return message
  }

  /** Empties the queue, and returns how many messages were dropped. */
  clear(): number {
    const dropped = this.length
    this.#messages.clear()
    this.#bytes = 0
    return dropped
  }
}
