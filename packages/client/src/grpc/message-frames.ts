import { BalsaError } from '@balsa/raft'

/** The compression flag and length before each message. See "Length-Prefixed-Message" in gRPC over HTTP/2. */
const PREFIX_BYTES = 5

export function framed(message: Uint8Array): Uint8Array {
  const frame = new Uint8Array(PREFIX_BYTES + message.length)
  new DataView(frame.buffer).setUint32(1, message.length)
  frame.set(message, PREFIX_BYTES)
  return frame
}

/** Splits a response body into messages, however it is chunked. */
export class MessageFrames {
  readonly #maxMessageBytes: number
  readonly #prefix = new Uint8Array(PREFIX_BYTES)
  #prefixBytes = 0
  #chunks: Uint8Array[] = []
  #chunkBytes = 0

  constructor(maxMessageBytes: number) {
    this.#maxMessageBytes = maxMessageBytes
  }

  /** Whether part of a message is buffered. */
  get isPartial(): boolean {
    return this.#prefixBytes > 0
  }

  /** Returns the messages that these bytes complete. Throws TOO_LARGE, or MALFORMED for a compressed message. */
  push(bytes: Uint8Array): Uint8Array[] {
    const messages: Uint8Array[] = []
    for (let at = 0; at < bytes.length;) {
      if (this.#prefixBytes < PREFIX_BYTES) {
        this.#prefix[this.#prefixBytes++] = bytes[at++] ?? 0
        if (this.#prefixBytes < PREFIX_BYTES) continue
      }
      const length = this.#length()
      const taken = Math.min(bytes.length - at, length - this.#chunkBytes)
      if (taken > 0) this.#chunks.push(bytes.subarray(at, at + taken))
      at += taken
      this.#chunkBytes += taken
      if (this.#chunkBytes === length) messages.push(this.#whole())
    }
    return messages
  }

  #length(): number {
    if (this.#prefix[0] !== 0) throw new BalsaError('MALFORMED', 'a compressed message, although no compression was agreed')
    const length = new DataView(this.#prefix.buffer).getUint32(1)
    if (length > this.#maxMessageBytes)
      throw new BalsaError('TOO_LARGE', `a message of ${length} bytes exceeds the client limit of ${this.#maxMessageBytes}`)
    return length
  }

  #whole(): Uint8Array {
    const [first, ...others] = this.#chunks
    let message = first ?? new Uint8Array(0)
    if (others.length > 0) {
      message = new Uint8Array(this.#chunkBytes)
      let at = 0
      for (const chunk of this.#chunks) {
        message.set(chunk, at)
        at += chunk.length
      }
    }
    this.#prefixBytes = 0
    this.#chunks = []
    this.#chunkBytes = 0
    return message
  }
}
