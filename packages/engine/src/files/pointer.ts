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

export function setPointer(view: DataView, at: number, { segment, offset, length, crc }: Pointer): void {
  view.setUint32(at, segment, true)
  view.setUint32(at + 4, offset, true)
  view.setUint32(at + 8, length, true)
  view.setUint32(at + 12, crc, true)
}

/** Copies a few bytes between different buffers, four at a time. */
export function copyWords(from: DataView, fromAt: number, to: DataView, toAt: number, length: number): void {
  let at = 0
  for (; at + 4 <= length; at += 4) to.setInt32(toAt + at, from.getInt32(fromAt + at, true), true)
  for (; at < length; at++) to.setUint8(toAt + at, from.getUint8(fromAt + at))
}

/** Up to this length, a loop is cheaper than the view that `set` needs. */
export const SHORT_COPY_BYTES = 64

/** Copies between different arrays. */
export function copy(from: Uint8Array, fromAt: number, to: Uint8Array, toAt: number, length: number): void {
  if (length > SHORT_COPY_BYTES) to.set(length === from.length ? from : from.subarray(fromAt, fromAt + length), toAt)
  else for (let at = 0; at < length; at++) to[toAt + at] = from[fromAt + at] as number
}
