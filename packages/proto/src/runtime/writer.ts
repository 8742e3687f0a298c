/**
 * Writes the protobuf wire format back to front, so that each length prefix is known when it is written, without a sizing pass. Callers
 * therefore write the last field first, and a field's content before its tag.
 *
 * Finished messages share 32 KiB buffers, as with Buffer.allocUnsafe, so retaining a message retains its whole buffer. A number that does
 * not fit its type is the caller's bug, and throws INVALID.
 */
import { BalsaError } from '@balsa/raft'

const CHUNK_BYTES = 32 * 1024
const TWO_32 = 0x1_0000_0000
const SHORT_TEXT = 32
/** Values up to this size are copied with a loop, which is faster than a call to `set`. */
const SHORT_BYTES = 24

const utf8 = new TextEncoder()

const whole = new BigInt64Array(1)
const halves = new Uint32Array(whole.buffer)
const LOW = new Uint8Array(new Uint32Array([1]).buffer)[0] === 1 ? 0 : 1
const HIGH = 1 - LOW

export class Writer {
  #buffer: Uint8Array = new Uint8Array(CHUNK_BYTES)
  #memory: ArrayBufferLike = this.#buffer.buffer
  /** The offset at which the current message's bytes start. It decreases as they are written. */
  #at: number = CHUNK_BYTES
  #end: number = CHUNK_BYTES

  /** Starts a message, discarding any unfinished one. `expectedBytes` is a size hint, which saves a large message from repeated growth. */
  begin(expectedBytes = 0): void {
    if (expectedBytes > this.#at) {
      this.#use(new Uint8Array(Math.max(expectedBytes, CHUNK_BYTES)))
      this.#at = this.#buffer.length
    }
    this.#end = this.#at
  }

  /** The size of the current message so far. */
  get length(): number {
    return this.#end - this.#at
  }

  /** Returns the message. Its bytes are never overwritten. */
  finish(): Uint8Array {
    const message = new Uint8Array(this.#memory, this.#at, this.#end - this.#at)
    if (this.#buffer.length > CHUNK_BYTES) {
      this.#use(new Uint8Array(CHUNK_BYTES))
      this.#at = CHUNK_BYTES
    }
    this.#end = this.#at
    return message
  }

  /** Starts a nested message. Pass the result to {@link Writer.close}. */
  open(): number {
    return this.#end - this.#at
  }

  /** Writes the length and tag of the message that was written since `open`. */
  close(tag: number, open: number): void {
    this.#varint(this.#end - this.#at - open)
    this.#varint(tag)
  }

  bool(tag: number, value: boolean): void {
    this.#byte(value ? 1 : 0)
    this.#varint(tag)
  }

  /** Writes an int32 or an enum. */
  int32(tag: number, value: number): void {
    this.int32Value(value)
    this.#varint(tag)
  }

  uint32(tag: number, value: number): void {
    this.uint32Value(value)
    this.#varint(tag)
  }

  int64(tag: number, value: number): void {
    this.int64Value(value)
    this.#varint(tag)
  }

  uint64(tag: number, value: number): void {
    this.uint64Value(value)
    this.#varint(tag)
  }

  int64Big(tag: number, value: bigint): void {
    this.int64BigValue(value)
    this.#varint(tag)
  }

  uint64Big(tag: number, value: bigint): void {
    this.uint64BigValue(value)
    this.#varint(tag)
  }

  bytes(tag: number, value: Uint8Array): void {
    const length = value.length
    const at = this.#reserve(length)
    const buffer = this.#buffer
    if (length > SHORT_BYTES) buffer.set(value, at)
    else for (let index = 0; index < length; index++) buffer[at + index] = value[index] as number
    this.#varint(length)
    this.#varint(tag)
  }

  /** Writes a string as UTF-8. Lone surrogates, which UTF-8 cannot encode, become U+FFFD. */
  string(tag: number, value: string): void {
    const length = value.length
    if (length <= SHORT_TEXT && this.#ascii(value)) {
      this.#varint(length)
      this.#varint(tag)
    } else this.bytes(tag, utf8.encode(value))
  }

  /** Writes the string if it is ASCII. Otherwise returns false and writes nothing. */
  #ascii(value: string): boolean {
    const length = value.length
    const at = this.#reserve(length)
    const buffer = this.#buffer
    for (let index = 0; index < length; index++) {
      const unit = value.charCodeAt(index)
      if (unit >= 0x80) {
        this.#at += length
        return false
      }
      buffer[at + index] = unit
    }
    return true
  }

  boolValue(value: boolean): void {
    this.#byte(value ? 1 : 0)
  }

  int32Value(value: number): void {
    if ((value | 0) !== value) refuse(value, 'int32')
    if (value < 0) this.#long(value >>> 0, 0xffff_ffff)
    else this.#varint(value)
  }

  uint32Value(value: number): void {
    if (value >>> 0 !== value) refuse(value, 'uint32')
    this.#varint(value)
  }

  int64Value(value: number): void {
    if (!Number.isSafeInteger(value)) refuse(value, 'int64')
    if (value < 0) {
      const high = Math.floor(value / TWO_32)
      this.#long(value - high * TWO_32, high >>> 0)
    } else this.#varint(value)
  }

  uint64Value(value: number): void {
    if (!Number.isSafeInteger(value) || value < 0) refuse(value, 'uint64')
    this.#varint(value)
  }

  int64BigValue(value: bigint): void {
    if (BigInt.asIntN(64, value) !== value) refuse(value, 'int64')
    this.#big(value)
  }

  uint64BigValue(value: bigint): void {
    if (BigInt.asUintN(64, value) !== value) refuse(value, 'uint64')
    this.#big(value)
  }

  #big(value: bigint): void {
    whole[0] = value
    const low = halves[LOW] as number
    const high = halves[HIGH] as number
    if (high === 0) this.#varint(low)
    else this.#long(low, high)
  }

  #byte(value: number): void {
    // Reserve the space first, because that may replace the buffer.
    const at = this.#reserve(1)
    this.#buffer[at] = value
  }

  /** Writes a non-negative safe integer. */
  #varint(value: number): void {
    if (value < 0x80) {
      const at = this.#reserve(1)
      this.#buffer[at] = value
    } else if (value < 0x4000) {
      const at = this.#reserve(2)
      this.#buffer[at] = (value & 0x7f) | 0x80
      this.#buffer[at + 1] = value >>> 7
    } else if (value < TWO_32) this.#middle(value)
    else this.#long(value % TWO_32, Math.floor(value / TWO_32))
  }

  /** Writes a varint of 15 to 32 bits. */
  #middle(value: number): void {
    let at = this.#reserve(value < 0x20_0000 ? 3 : value < 0x1000_0000 ? 4 : 5)
    const buffer = this.#buffer
    let rest = value
    for (; rest > 0x7f; rest >>>= 7) buffer[at++] = (rest & 0x7f) | 0x80
    buffer[at] = rest
  }

  /** Writes a varint of more than 32 bits. */
  #long(low: number, high: number): void {
    let size = 5
    // The fifth byte holds the lowest three bits of `high`. Each further seven bits need another byte.
    for (let rest = high >>> 3; rest > 0; rest >>>= 7) size += 1
    let at = this.#reserve(size)
    const buffer = this.#buffer
    let rest = low
    for (let count = 0; count < 4; count++, rest >>>= 7) buffer[at++] = (rest & 0x7f) | 0x80
    const upper = high >>> 3
    const fifth = rest | ((high & 7) << 4)
    buffer[at++] = upper === 0 ? fifth : fifth | 0x80
    for (let left = upper; left > 0; left >>>= 7) buffer[at++] = left > 0x7f ? (left & 0x7f) | 0x80 : left
  }

  /** Reserves `count` bytes before the written content, and returns their offset. */
  #reserve(count: number): number {
    if (count > this.#at) this.#grow(count)
    this.#at -= count
    return this.#at
  }

  #use(buffer: Uint8Array): void {
    this.#buffer = buffer
    this.#memory = buffer.buffer
  }

  #grow(count: number): void {
    const used = this.#end - this.#at
    const needed = used + count
    const size = needed * 2 > CHUNK_BYTES ? needed * 2 : CHUNK_BYTES
    const larger = new Uint8Array(size)
    larger.set(this.#buffer.subarray(this.#at, this.#end), size - used)
    this.#use(larger)
    this.#at = size - used
    this.#end = size
  }
}

function refuse(value: number | bigint, type: string): never {
  throw new BalsaError('INVALID', `${value} is not a valid ${type}`)
}

/** The writer that every `encode` uses. One is enough, because encoding is synchronous. */
export const sharedWriter: Writer = new Writer()
