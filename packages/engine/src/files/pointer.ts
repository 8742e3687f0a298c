/**
 * A pointer names bytes in a segment and carries their checksum. All integers in the engine's files are little-endian.
 *
 *     u32 segment | u32 offset | u32 length | u32 CRC-32
 *
 * The checksum is stored with the pointer and not with the bytes, so intact bytes that are stale or misplaced fail it too.
 */
export interface Pointer {
  readonly segment: number
  readonly offset: number
  readonly length: number
  readonly crc: number
}

export const POINTER_BYTES = 16

export const u16At = (bytes: Uint8Array, at: number): number => (bytes[at] as number) | ((bytes[at + 1] as number) << 8)
export const u32At = (bytes: Uint8Array, at: number): number => (u16At(bytes, at) | (u16At(bytes, at + 2) << 16)) >>> 0

export function setU16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value
  bytes[at + 1] = value >>> 8
}

export function setU32(bytes: Uint8Array, at: number, value: number): void {
  setU16(bytes, at, value)
  setU16(bytes, at + 2, value >>> 16)
}

export const pointerAt = (bytes: Uint8Array, at: number): Pointer => ({
  segment: u32At(bytes, at),
  offset: u32At(bytes, at + 4),
  length: u32At(bytes, at + 8),
  crc: u32At(bytes, at + 12),
})

export function setPointer(bytes: Uint8Array, at: number, { segment, offset, length, crc }: Pointer): void {
  setU32(bytes, at, segment)
  setU32(bytes, at + 4, offset)
  setU32(bytes, at + 8, length)
  setU32(bytes, at + 12, crc)
}

/** Copies between different arrays. For a few bytes, a loop is cheaper than the view that `set` needs. */
export function copy(from: Uint8Array, fromAt: number, to: Uint8Array, toAt: number, length: number): void {
  if (length > 64) to.set(length === from.length ? from : from.subarray(fromAt, fromAt + length), toAt)
  else for (let at = 0; at < length; at++) to[toAt + at] = from[fromAt + at] as number
}
