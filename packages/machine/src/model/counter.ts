const MAX_COUNTER_BYTES = 32
const MINUS = 0x2d
const ZERO = 0x30
const BY_LENGTH = Array.from({ length: MAX_COUNTER_BYTES }, (_, length) => new Uint8Array(length))

/** Reads a value as `increment` stores it: a safe integer in decimal ASCII. Returns null for any other value. */
export function parseCounter(bytes: Uint8Array, from = 0, to: number = bytes.length): number | null {
  const start = bytes[from] === MINUS ? from + 1 : from
  if (start >= to || to - from > MAX_COUNTER_BYTES) return null
  let number = 0
  for (let at = start; at < to; at++) {
    const digit = (bytes[at] as number) - ZERO
    if (digit < 0 || digit > 9) return null
    number = 10 * number + (start === from ? digit : 0 - digit)
  }
  return Number.isSafeInteger(number) ? number : null
}

/** Returns the value that `increment` stores. The bytes are valid until the next call. */
export function counterBytes(value: number): Uint8Array {
  const text = String(value)
  const bytes = BY_LENGTH[text.length] as Uint8Array
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at)
  return bytes
}
