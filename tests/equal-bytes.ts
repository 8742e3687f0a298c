/** Loaded before every test file: by itself `toEqual` walks through bytes one by one, and takes seconds for each megabyte. */
import { expect } from 'vitest'

/** No verdict on anything but two arrays of bytes of the same class: those it finds equal or not as `toEqual` would. */
function equalBytes(one: unknown, other: unknown): boolean | undefined {
  if (!(one instanceof Uint8Array && other instanceof Uint8Array) || one.constructor !== other.constructor) return undefined
  return Buffer.compare(one, other) === 0
}

expect.addEqualityTesters([equalBytes])
