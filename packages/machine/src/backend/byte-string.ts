/**
 * A key as a string with one character (0 to 255) per byte, like Node's `latin1`. Such strings take one byte per character, and compare
 * natively in memcmp order. Nothing is decoded, so distinct keys stay distinct.
 */
export type ByteString = string

export { bytesEqual } from '@balsa/util/internal'

/** The most arguments per `fromCharCode` call, since they go on the stack. A key may be huge: it is converted before it is validated. */
const MAX_ARGUMENTS = 16 * 1024
const LONGEST_SPREAD = 64
/** A reusable array for each short length. V8 spreads a plain array twice as fast as a Uint8Array. */
const codes: number[][] = Array.from({ length: LONGEST_SPREAD + 1 }, (_, length) => Array.from({ length }, () => 0))

/** Converts a key to a ByteString. It avoids concatenation, because V8 takes twice as long to compare the resulting rope string. */
export function keyToString(key: Uint8Array): ByteString {
  if (key.length > LONGEST_SPREAD) return longKeyToString(key)
  const same = codes[key.length] as number[]
  for (let at = 0; at < same.length; at++) same[at] = key[at] as number
  return String.fromCharCode.apply(null, same)
}

function longKeyToString(key: Uint8Array): ByteString {
  if (key.length <= MAX_ARGUMENTS) return String.fromCharCode.apply(null, key as unknown as number[])
  let text = ''
  for (let at = 0; at < key.length; at += MAX_ARGUMENTS) text += longKeyToString(key.subarray(at, at + MAX_ARGUMENTS))
  return text
}

export function keyFromString(text: ByteString): Uint8Array {
  const key = new Uint8Array(text.length)
  for (let at = 0; at < key.length; at++) key[at] = text.charCodeAt(at)
  return key
}

/** Compares in memcmp order. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shared = Math.min(a.length, b.length)
  for (let at = 0; at < shared; at++) {
    const difference = (a[at] as number) - (b[at] as number)
    if (difference !== 0) return difference
  }
  return a.length - b.length
}
