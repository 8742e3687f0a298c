/**
 * Keys are bytes. In memory each is a string with one character (0 to 255) per byte: such strings take one byte per character, are compared
 * natively, and their order is the order of the bytes (memcmp), never that of a locale. Nothing is decoded: no two keys become one. (In
 * Node, `latin1` converts between these and buffers.)
 */
export type ByteString = string

/** Arguments lie on the stack. Keys come here before their length is checked, too. */
const MOST_ARGUMENTS = 16 * 1024
const LONGEST_SPREAD = 64
/** One for each length up to that. The engine spreads an array as arguments in half the time that it takes for bytes. */
const codes: number[][] = Array.from({ length: LONGEST_SPREAD + 1 }, (_, length) => Array.from({ length }, () => 0))

/** In one call, because a text that is put together by and by is stored in parts and costs twice as much to compare. */
export function keyToString(key: Uint8Array): ByteString {
  if (key.length > LONGEST_SPREAD) return longKeyToString(key)
  const same = codes[key.length] as number[]
  for (let at = 0; at < same.length; at++) same[at] = key[at] as number
  return String.fromCharCode.apply(null, same)
}

function longKeyToString(key: Uint8Array): ByteString {
  if (key.length <= MOST_ARGUMENTS) return String.fromCharCode.apply(null, key as unknown as number[])
  let text = ''
  for (let at = 0; at < key.length; at += MOST_ARGUMENTS) text += longKeyToString(key.subarray(at, at + MOST_ARGUMENTS))
  return text
}

export function keyFromString(text: ByteString): Uint8Array {
  const key = new Uint8Array(text.length)
  for (let at = 0; at < key.length; at++) key[at] = text.charCodeAt(at)
  return key
}

export function bytesEqual(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false
  return true
}

/** Byte by byte, as keys are ordered. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shared = Math.min(a.length, b.length)
  for (let at = 0; at < shared; at++) {
    const difference = (a[at] as number) - (b[at] as number)
    if (difference !== 0) return difference
  }
  return a.length - b.length
}
