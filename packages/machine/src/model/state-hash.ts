/**
 * A running 64-bit hash of everything applied. Members whose hashes differ at the same applied index have diverged. It is not
 * cryptographic: it detects bugs and memory errors, not attackers. The algorithm is part of the snapshot format.
 */
import { type Crc32, crc32 as portableCrc32 } from '@balsa/raft'
import { commandChecksum, hasRule } from '@balsa/raft/internal'

/** Commands of at least this size are hashed through their CRC-32; for shorter ones a native call is slower. Changing it changes hashes. */
const CHECKSUM_FROM_BYTES = 512
const PRIME_A = 0x9e37_79b1
const PRIME_B = 0x85eb_ca77
const PRIME_C = 0xc2b2_ae3d
const TWO_32 = 0x1_0000_0000
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))

/** Formats 8 digits by table lookup; `toString(16)` takes ten times as long. */
const hexOf = (word: number): string => `${HEX[word >>> 24]}${HEX[(word >>> 16) & 0xff]}${HEX[(word >>> 8) & 0xff]}${HEX[word & 0xff]}`

interface CachedView {
  readonly memory: ArrayBufferLike
  readonly view: DataView
}

const cachedView = (memory: ArrayBufferLike): CachedView => ({ memory, view: new DataView(memory) })

/**
 * The last two DataViews: consecutive commands share a buffer, and so do the results that are hashed between them. Creating a view costs
 * as much as hashing a hundred bytes.
 */
let last = cachedView(new ArrayBuffer(0))
let beforeLast = last

function viewOf(memory: ArrayBufferLike): DataView {
  if (memory === last.memory) return last.view
  const found = memory === beforeLast.memory ? beforeLast : cachedView(memory)
  beforeLast = last
  last = found
  return found.view
}

export class StateHash {
  #a: number
  #b: number

  constructor(a = PRIME_A, b = PRIME_B) {
    this.#a = a | 0
    this.#b = b | 0
  }

  get words(): readonly [number, number] {
    return [this.#a >>> 0, this.#b >>> 0]
  }

  /** 16 hexadecimal digits. */
  get text(): string {
    return hexOf(this.#a) + hexOf(this.#b)
  }

  /** 52 of the 64 bits, as a safe integer. */
  get id(): number {
    return (this.#a >>> 12) * TWO_32 + (this.#b >>> 0)
  }

  clone(): StateHash {
    return new StateHash(this.#a, this.#b)
  }

  #mix(word: number): void {
    const a = Math.imul(this.#a ^ word, PRIME_A)
    const b = Math.imul(this.#b ^ (word + 0x27d4_eb2f), PRIME_C)
    this.#a = ((a ^ (a >>> 15)) + b) | 0
    this.#b = ((b ^ (b >>> 13)) + Math.imul(a, PRIME_B)) | 0
  }

  command(command: Uint8Array, clusterVersion: number, crc32: Crc32 = portableCrc32): void {
    if (command.length < CHECKSUM_FROM_BYTES || !hasRule(clusterVersion, 'commandChecksums')) return this.bytes(command)
    this.#mix(command.length)
    this.#mix(commandChecksum(crc32, command) | 0)
  }

  /** Mixes in a safe integer of either sign. */
  number(value: number): void {
    this.#mix(value | 0)
    this.#mix(Math.floor(value / TWO_32) | 0)
  }

  /**
   * Mixes in the length, each 32-bit word and the remaining bytes. `#mix` is inlined with local variables, because this loop is a large
   * part of the cost of applying a command.
   */
  bytes(value: Uint8Array): void {
    this.#mix(value.length)
    let a = this.#a
    let b = this.#b
    const whole = value.length - (value.length % 4)
    const words = viewOf(value.buffer)
    const offset = value.byteOffset
    let at = 0
    for (; at < whole; at += 4) {
      const word = words.getInt32(offset + at, true)
      const nextA = Math.imul(a ^ word, PRIME_A)
      const nextB = Math.imul(b ^ (word + 0x27d4_eb2f), PRIME_C)
      a = ((nextA ^ (nextA >>> 15)) + nextB) | 0
      b = ((nextB ^ (nextB >>> 13)) + Math.imul(nextA, PRIME_B)) | 0
    }
    this.#a = a
    this.#b = b
    let rest = 0
    for (; at < value.length; at++) rest = (rest << 8) | (value[at] as number)
    if (value.length !== whole) this.#mix(rest)
  }
}
