/** Loaded before every test file. Without it, `toEqual` compares byte arrays element by element, which takes seconds per megabyte. */
import { expect } from 'vitest'

/** Compares two byte arrays of the same class. Returns undefined for anything else, so that `toEqual` decides. */
function equalBytes(one: unknown, other: unknown): boolean | undefined {
  if (!(one instanceof Uint8Array && other instanceof Uint8Array) || one.constructor !== other.constructor) return undefined
  return Buffer.compare(one, other) === 0
}

expect.addEqualityTesters([equalBytes])
