import { gunzipSync } from 'node:zlib'
import { readUint32 } from '../http2/frames.js'
import { GrpcCode, GrpcError } from './status.js'

/** Each message starts with a compression flag and a 32-bit length. */
export const MESSAGE_PREFIX_BYTES = 5

const FIRST_BUFFER_BYTES = 1024

/** Splits a call's data into messages, regardless of frame boundaries. Allocates for the bytes received, never for an announced length. */
export class MessageReader {
  readonly #maxMessageBytes: number
  readonly #onMessage: (message: Uint8Array) => void
  readonly #prefix = new Uint8Array(MESSAGE_PREFIX_BYTES)
  readonly #gzip: boolean
  #prefixLength = 0
  #expected = 0
  #partial: Buffer | null = null
  #partialLength = 0

  /** `gzip` means that the call announced gzip encoding, so its messages may be compressed. */
  constructor(maxMessageBytes: number, onMessage: (message: Uint8Array) => void, gzip = false) {
    this.#gzip = gzip
    this.#maxMessageBytes = maxMessageBytes
    this.#onMessage = onMessage
  }

  get isPartial(): boolean {
    return this.#prefixLength > 0
  }

  /** The memory allocated for the partial message. */
  get heldBytes(): number {
    return this.#partial?.length ?? 0
  }

  /** Consumes input. Throws GrpcError: RESOURCE_EXHAUSTED for an oversized message, or INTERNAL for unannounced compression. */
  push(bytes: Buffer, start: number, end: number): void {
    let at = start
    while (at < end) {
      if (this.#prefixLength < MESSAGE_PREFIX_BYTES) {
        at = this.#takePrefix(bytes, at, end)
        // Either the message was empty and has been delivered, or the input ended inside the prefix.
        if (this.#prefixLength < MESSAGE_PREFIX_BYTES) continue
      }
      const whole = this.#partialLength === 0 && end - at >= this.#expected
      const count = Math.min(end - at, this.#expected - this.#partialLength)
      if (!whole) this.#hold(bytes, at, at + count)
      at += count
      if (!whole && this.#partialLength < this.#expected) return
      const message = whole ? bytes.subarray(at - count, at) : (this.#partial as Buffer).subarray(0, this.#expected)
      this.#prefixLength = 0
      this.#partial = null
      this.#partialLength = 0
      this.#onMessage(this.#prefix[0] === 0 ? message : decompress(message, this.#maxMessageBytes))
    }
  }

  #takePrefix(bytes: Buffer, start: number, end: number): number {
    let at = start
    while (at < end && this.#prefixLength < MESSAGE_PREFIX_BYTES) this.#prefix[this.#prefixLength++] = bytes[at++] as number
    if (this.#prefixLength < MESSAGE_PREFIX_BYTES) return at
    this.#expected = checkedLength(this.#prefix, 0, this.#maxMessageBytes, this.#gzip)
    if (this.#expected === 0) {
      this.#prefixLength = 0
      this.#onMessage(new Uint8Array(0))
    }
    return at
  }

  #hold(bytes: Buffer, start: number, end: number): void {
    const needed = this.#partialLength + end - start
    if (this.#partial === null || this.#partial.length < needed) {
      const grown = Buffer.allocUnsafeSlow(Math.min(this.#expected, Math.max(FIRST_BUFFER_BYTES, needed * 2)))
      this.#partial?.copy(grown, 0, 0, this.#partialLength)
      this.#partial = grown
    }
    bytes.copy(this.#partial, this.#partialLength, start, end)
    this.#partialLength = needed
  }
}

/** Returns the length in the message prefix at `at`. Throws like `MessageReader.push`. */
export function checkedLength(bytes: Uint8Array, at: number, maxMessageBytes: number, gzip = false): number {
  if (bytes[at] !== 0 && !(gzip && bytes[at] === 1))
    throw new GrpcError(GrpcCode.INTERNAL, 'grpc: compressed flag set with identity or empty encoding')
  const length = readUint32(bytes, at + 1)
  if (length > maxMessageBytes)
    throw new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, `grpc: received message larger than max (${length} vs. ${maxMessageBytes})`)
  return length
}

/** Decompresses a gzip message. Stops at the size limit, so that a small message cannot expand into a large allocation. */
function decompress(message: Uint8Array, maxMessageBytes: number): Uint8Array {
  try {
    const bytes = gunzipSync(message, { maxOutputLength: maxMessageBytes })
    // Copy a short result, because it is a view that would keep zlib's whole output buffer alive.
    return bytes.length < bytes.buffer.byteLength ? Buffer.from(bytes) : bytes
  } catch (error) {
    const { code, message: cause } = error as NodeJS.ErrnoException
    if (code === 'ERR_BUFFER_TOO_LARGE')
      throw new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, `grpc: received message after decompression larger than max ${maxMessageBytes}`)
    throw new GrpcError(GrpcCode.INTERNAL, `grpc: failed to decompress the received message: ${cause}`)
  }
}
