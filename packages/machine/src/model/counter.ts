import { keyToString } from '../backend/byte-string.js'

const MAX_COUNTER_BYTES = 32

/** Reads a value as `increment` stores it: a safe integer in decimal ASCII. Returns null for any other value. */
export function parseCounter(value: Uint8Array): number | null {
  if (value.length > MAX_COUNTER_BYTES) return null
  const text = keyToString(value)
  const number = /^-?\d+$/.test(text) ? Number(text) : Number.NaN
  // Adding 0 turns -0 into 0.
  return Number.isSafeInteger(number) ? number + 0 : null
}
