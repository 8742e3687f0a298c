/** A long command is hashed once. The checksums of its log record and batch, and the state hash, are derived from that CRC-32. */
import type { Crc32 } from '../ports/checksum.js'

/** Below this, another pass costs less than the arithmetic that avoids it. */
export const LONG_COMMAND_BYTES: number = 16 * 1024

const POLYNOMIAL = 0xedb8_8320
const logged = new WeakMap<Uint8Array, number>()

/** Computes a command's checksum for the log from its bytes, and caches it for {@link commandChecksum}. */
export function checksumForLog(crc32: Crc32, command: Uint8Array): number {
  const checksum = crc32(command)
  logged.set(command, checksum)
  return checksum
}

/** The CRC-32 of a command that is being applied. */
export const commandChecksum = (crc32: Crc32, command: Uint8Array): number =>
  (command.length >= LONG_COMMAND_BYTES ? logged.get(command) : undefined) ?? crc32(command)

/** The product of two polynomials modulo the CRC's. The highest bit is the constant term. */
function multiply(a: number, b: number): number {
  let product = 0
  for (let rest = a | 0, shifted = b | 0; rest !== 0; rest <<= 1) {
    product ^= shifted & (rest >> 31)
    shifted = (shifted >>> 1) ^ (POLYNOMIAL & -(shifted & 1))
  }
  return product
}

/** The CRC-32 of two byte strings in a row, from the CRC-32 of each: appending a byte multiplies the first by x^8. */
export function joinChecksums(first: number, second: number, secondBytes: number): number {
  let shifted = first
  for (let rest = secondBytes, factor = 0x0080_0000; rest > 0; rest >>>= 1, factor = multiply(factor, factor))
    if ((rest & 1) === 1) shifted = multiply(shifted, factor)
  return (shifted ^ second) >>> 0
}
