import { Fifo } from '@balsa/util/internal'
import type { GrpcError } from './status.js'

interface Waiting {
  readonly resolve: (result: IteratorResult<Uint8Array, undefined>) => void
  readonly reject: (error: GrpcError) => void
}

/** The approximate memory overhead of a queued message. Without it, a flood of empty messages would count as almost no memory. */
const MESSAGE_BYTES = 200

const DONE: IteratorResult<Uint8Array, undefined> = { done: true, value: undefined }

/** Buffers a client's messages until the handler iterates over them. Supports one reader. */
export class MessageQueue implements AsyncIterableIterator<Uint8Array, undefined> {
  readonly #messages = new Fifo<Uint8Array>()
  readonly #onTaken: () => void
  #waiting: Waiting | null = null
  #ended = false
  #error: GrpcError | null = null
  bytes = 0

  constructor(onTaken: () => void) {
    this.#onTaken = onTaken
  }

  push(message: Uint8Array): void {
    const waiting = this.#waiting
    if (waiting !== null) {
      this.#waiting = null
      return waiting.resolve({ done: false, value: message })
    }
    // Copy the message, because a view would keep the whole receive buffer alive.
    this.#messages.push(new Uint8Array(message))
    this.bytes += message.length + MESSAGE_BYTES
  }

  end(): void {
    this.#ended = true
    this.#waiting?.resolve(DONE)
    this.#waiting = null
  }

  /** Drops the queued messages, and rejects the reader with the error. */
  fail(error: GrpcError): void {
    if (this.#ended && this.#messages.length === 0) return
    this.#error = error
    this.#messages.clear()
    this.bytes = 0
    this.#waiting?.reject(error)
    this.#waiting = null
  }

  next(): Promise<IteratorResult<Uint8Array, undefined>> {
    if (this.#error !== null) return Promise.reject(this.#error)
    const message = this.#messages.shift()
    if (message !== undefined) {
      this.bytes -= message.length + MESSAGE_BYTES
      this.#onTaken()
      return Promise.resolve({ done: false, value: message })
    }
    if (this.#ended) return Promise.resolve(DONE)
    return new Promise((resolve, reject) => (this.#waiting = { resolve, reject }))
  }

  /** Called when the reader stops iterating. */
  return(): Promise<IteratorResult<Uint8Array, undefined>> {
    this.#ended = true
    this.#messages.clear()
    this.bytes = 0
    this.#onTaken()
    return Promise.resolve(DONE)
  }

  [Symbol.asyncIterator](): this {
    return this
  }
}
