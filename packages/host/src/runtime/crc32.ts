import { crc32 as zlibCrc32 } from 'node:zlib'
import { requireHere } from './require-here.js'

type Checksum = (data: Uint8Array | string, previous?: number) => number

/** Inputs of this size or more use the native CRC library. Below it, call overhead dominates and zlib is as fast. */
const LARGE_BYTES = 768

/**
 * Returns a hardware-accelerated CRC-32, which is three times as fast as Node's zlib. Falls back to zlib if there is no binary for this
 * machine, or a bundle omits it.
 */
export function fastestCrc32(load: (name: string) => unknown = (name) => requireHere()(name)): Checksum {
  try {
    return (load('@node-rs/crc32') as { readonly crc32: Checksum }).crc32
  } catch {
    return zlibCrc32
  }
}

let largeInputCrc: Checksum | null = null

/** Returns the CRC-32 (IEEE 802.3) of bytes, or of a string as UTF-8, continuing from `previous`. */
export function crc32(data: Uint8Array | string, previous = 0): number {
  if (data.length < LARGE_BYTES) return zlibCrc32(data, previous)
  largeInputCrc ??= fastestCrc32()
  return largeInputCrc(data, previous)
}
