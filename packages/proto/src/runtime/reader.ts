/**
 * Reads the protobuf wire format. `bytes` values are views of the input, so copy one before retaining it. The input is untrusted: any error
 * throws MALFORMED with the message name, field and offset. Time and memory are linear in the input.
 *
 * One reader covers a message and all messages nested in it. `open` narrows it to the next length-delimited field, and `close` widens it
 * again.
 */
import { BalsaError } from '@balsa/raft'

/** The maximum nesting depth of messages, as in the reference implementations. */
export const MAX_DEPTH = 100

/** The value of an absent `bytes` field. */
export const EMPTY: Uint8Array = new Uint8Array(0)

/**
 * The maximum number of fields in a request, including nested ones. It bounds memory, because an empty message takes two bytes on the wire
 * and a hundred times as much when decoded. The largest transaction needs a third of this limit.
 */
export const MAX_REQUEST_FIELDS = 50_000
/** The default field limit, which is effectively no limit. */
const ALL_FIELDS = 2 ** 30

const TWO_32 = 0x1_0000_0000
const MAX_VARINT_BYTES = 10
/** Strings up to this size are decoded with a loop, which is faster than TextDecoder. */
const SHORT_TEXT_BYTES = 24

/** Rejects invalid UTF-8 and keeps a byte order mark, so that two different byte strings never decode to the same text. */
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** A scratch buffer that joins the two halves of a 64-bit integer without bigint arithmetic. */
const whole = new BigInt64Array(1)
const wholeUnsigned = new BigUint64Array(whole.buffer)
const halves = new Uint32Array(whole.buffer)
const LOW = new Uint8Array(new Uint32Array([1]).buffer)[0] === 1 ? 0 : 1
const HIGH = 1 - LOW

export class Reader {
  readonly #bytes: Uint8Array
  /** The input's buffer and offset. Creating views from them is much faster than `subarray`. */
  readonly #memory: ArrayBufferLike
  readonly #offset: number
  readonly #message: string
  #at = 0
  #end: number
  #depth = 0
  #tag = 0
  #fieldsLeft: number
  /** The upper 32 bits of the last {@link Reader.#varint}. */
  #high = 0

  /** `message` is the name used in errors. Reading more than `maxFields` fields throws TOO_LARGE. */
  constructor(bytes: Uint8Array, message: string, maxFields = ALL_FIELDS) {
    this.#bytes = bytes
    this.#memory = bytes.buffer
    this.#offset = bytes.byteOffset
    this.#end = bytes.length
    this.#message = message
    this.#fieldsLeft = maxFields
  }

  /** Whether the current message has another field. */
  more(): boolean {
    return this.#at < this.#end
  }

  /** Reads a tag: the field number * 8 + the wire type. */
  tag(): number {
    if (--this.#fieldsLeft < 0) throw new BalsaError('TOO_LARGE', `${this.#message}: too many fields`)
    const first = this.#bytes[this.#at] as number
    if (first < 0x80) {
      this.#at += 1
      this.#tag = first
      return first
    }
    const low = this.#varint()
    if (this.#high !== 0) this.fail('a field number of more than 29 bits')
    this.#tag = low
    return low
  }

  /** Narrows the reader to the nested message that starts here. Pass the result to {@link Reader.close}. */
  open(): number {
    const length = this.#length()
    if (++this.#depth >= MAX_DEPTH) this.fail(`messages nested more than ${MAX_DEPTH} deep`)
    return this.#narrow(length)
  }

  close(end: number): void {
    this.#depth -= 1
    this.#end = end
  }

  /** Like {@link Reader.open}, for a packed repeated field, which does not count as a nesting level. */
  openPacked(): number {
    return this.#narrow(this.#length())
  }

  closePacked(end: number): void {
    this.#end = end
  }

  #narrow(length: number): number {
    const end = this.#end
    this.#end = this.#at + length
    return end
  }

  bool(): boolean {
    const low = this.#varint()
    return low !== 0 || this.#high !== 0
  }

  /** Reads an int32 or an enum. Unknown enum values are preserved. */
  int32(): number {
    return this.#varint() | 0
  }

  uint32(): number {
    return this.#varint()
  }

  /** Reads an int64 as a number. Throws MALFORMED unless it is a safe integer. */
  int64(): number {
    const low = this.#varint()
    const high = this.#high | 0
    const value = high * TWO_32 + low
    if (high >= 0x20_0000 || high < -0x20_0000 || value === -Number.MAX_SAFE_INTEGER - 1) this.fail('a number of more than 53 bits')
    return value
  }

  /** Reads an int64, clamped to the safe integer range. */
  int64Clamped(): number {
    const low = this.#varint()
    const value = (this.#high | 0) * TWO_32 + low
    return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, value))
  }

  int64Big(): bigint {
    const low = this.#varint()
    if (this.#high === 0 && low === 0) return 0n
    halves[LOW] = low
    halves[HIGH] = this.#high
    return whole[0] as bigint
  }

  /** Reads a uint64 as a number. Throws MALFORMED unless it is a safe integer. */
  uint64(): number {
    const low = this.#varint()
    if (this.#high >= 0x20_0000) this.fail('a number of more than 53 bits')
    return this.#high * TWO_32 + low
  }

  /** Reads a uint64, clamped to the safe integer range. */
  uint64Clamped(): number {
    const low = this.#varint()
    return Math.min(Number.MAX_SAFE_INTEGER, this.#high * TWO_32 + low)
  }

  uint64Big(): bigint {
    const low = this.#varint()
    if (this.#high === 0 && low === 0) return 0n
    halves[LOW] = low
    halves[HIGH] = this.#high
    return wholeUnsigned[0] as bigint
  }

  /** Reads a bytes field, and returns a view of the input. */
  bytes(): Uint8Array {
    const length = this.#length()
    if (length === 0) return EMPTY
    const from = this.#at
    this.#at = from + length
    return new Uint8Array(this.#memory, this.#offset + from, length)
  }

  string(): string {
    const length = this.#length()
    if (length === 0) return ''
    const from = this.#at
    const to = from + length
    this.#at = to
    const bytes = this.#bytes
    if (length <= SHORT_TEXT_BYTES) {
      let text = ''
      let at = from
      for (; at < to; at++) {
        const byte = bytes[at] as number
        if (byte >= 0x80) break
        text += String.fromCharCode(byte)
      }
      if (at === to) return text
    }
    try {
      return utf8.decode(bytes.subarray(from, to))
    } catch {
      return this.fail('text that is not UTF-8')
    }
  }

  /**
   * Skips an unknown field. Throws MALFORMED if the field number is in `known`, because a known field reaches this method only if it has
   * the wrong wire type.
   */
  skip(tag: number, known: ReadonlySet<number>): void {
    const field = tag >>> 3
    if (field === 0) this.fail('field number 0')
    const wireType = tag & 7
    if (known.has(field)) this.fail(`wire type ${wireType} does not match the field`)
    if (wireType === 0) this.#varint()
    else if (wireType === 1) this.#advance(8)
    else if (wireType === 2) this.#advance(this.#length())
    else if (wireType === 5) this.#advance(4)
    else this.fail(wireType === 3 || wireType === 4 ? 'groups are not supported' : `wire type ${wireType}`)
  }

  fail(what: string): never {
    throw new BalsaError('MALFORMED', `${this.#message}: field ${this.#tag >>> 3} at byte ${this.#at}: ${what}`)
  }

  #advance(count: number): void {
    if (count > this.#end - this.#at) this.fail('truncated')
    this.#at += count
  }

  /** Reads a length, and checks it against the remaining input. */
  #length(): number {
    const at = this.#at
    const first = this.#bytes[at] as number
    let length = first
    if (first < 0x80 && at < this.#end) this.#at = at + 1
    else {
      length = this.#varint()
      if (this.#high !== 0) this.fail('truncated')
    }
    if (length > this.#end - this.#at) this.fail('truncated')
    return length
  }

  /** Reads a varint of up to ten bytes. Returns its lower 32 bits, and leaves the upper ones in #high. */
  #varint(): number {
    const bytes = this.#bytes
    const end = this.#end
    let at = this.#at
    this.#high = 0
    const first = bytes[at] as number
    if (first < 0x80 && at < end) {
      this.#at = at + 1
      return first
    }
    let low = 0
    for (let shift = 0; shift < 28; shift += 7) {
      if (at >= end) this.fail('truncated')
      const byte = bytes[at++] as number
      low |= (byte & 0x7f) << shift
      if (byte < 0x80) {
        this.#at = at
        return low
      }
    }
    return this.#longVarint(low, at)
  }

  /** Continues a varint at its fifth byte, whose bits are split between the lower and upper 32 bits of the result. */
  #longVarint(lowest: number, start: number): number {
    const bytes = this.#bytes
    let at = start
    let low = lowest
    let high = 0
    for (let count = 4; count < MAX_VARINT_BYTES; count++) {
      if (at >= this.#end) this.fail('truncated')
      const byte = bytes[at++] as number
      const bits = byte & 0x7f
      if (count === 4) {
        low |= bits << 28
        high = bits >>> 4
      } else high |= bits << (count * 7 - 32)
      if (byte >= 0x80) continue
      if (count === MAX_VARINT_BYTES - 1 && byte > 1) break
      this.#at = at
      this.#high = high >>> 0
      return low >>> 0
    }
    return this.fail('a number of more than 64 bits')
  }
}
