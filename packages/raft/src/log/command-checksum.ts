/**
 * Lets a long command be hashed only once. The checksums of its log record and batch, and the state hash, are derived from its CRC-32.
 * The comparison of state hashes therefore misses later damage to such a command in memory.
 */
import type { Crc32 } from '../ports/checksum.js'

/** The size from which a command's checksum is reused. For shorter commands, hashing again is cheaper than combining checksums. */
export const LONG_COMMAND_BYTES: number = 16 * 1024

const POLYNOMIAL = 0xedb8_8320
const logged = new WeakMap<Uint8Array, number>()

/** Computes a command's checksum for the log from its bytes, and caches it for {@link commandChecksum}. */
export function checksumForLog(crc32: Crc32, command: Uint8Array): number {
  const checksum = crc32(command)
  logged.set(command, checksum)
  return checksum
}

/** Returns a command's CRC-32, from the cache if the log has already computed it. */
export const commandChecksum = (crc32: Crc32, command: Uint8Array): number =>
  (command.length >= LONG_COMMAND_BYTES ? logged.get(command) : undefined) ?? crc32(command)

/** Multiplies two polynomials modulo the CRC polynomial. The highest bit is the constant term. */
function multiply(a: number, b: number): number {
  let product = 0
  for (let rest = a | 0, shifted = b | 0; rest !== 0; rest <<= 1) {
    product ^= shifted & (rest >> 31)
    shifted = (shifted >>> 1) ^ (POLYNOMIAL & -(shifted & 1))
  }
  return product
}

/** x^8, x^16, x^32 and so on: the factor for each bit of a length in bytes. */
const FACTORS = new Int32Array(32)
for (let bit = 0, factor = 0x0080_0000; bit < FACTORS.length; bit++, factor = multiply(factor, factor)) FACTORS[bit] = factor

/** Returns the CRC-32 of two concatenated byte strings, given the CRC-32 of each. Each appended byte multiplies `first` by x^8. */
export function joinChecksums(first: number, second: number, secondBytes: number): number {
  let shifted = first
  for (let rest = secondBytes, bit = 0; rest > 0; rest >>>= 1, bit++)
    if ((rest & 1) === 1) shifted = multiply(shifted, FACTORS[bit] as number)
  return (shifted ^ second) >>> 0
}
