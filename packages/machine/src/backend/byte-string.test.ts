import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { compareBytes, keyFromString, keyToString } from './byte-string.js'

describe('keyToString', () => {
  it('round-trips every key, regardless of earlier calls', async () => {
    const key = fc.oneof(fc.uint8Array({ maxLength: 100 }), fc.uint8Array({ minLength: 1, maxLength: 2 }))
    await fc.assert(
      fc.property(fc.array(key, { maxLength: 200 }), (keys) => {
        for (const bytes of [...keys, ...keys]) expect([...keyFromString(keyToString(bytes))]).toEqual([...bytes])
      }),
    )
  })

  it('converts a key that has more bytes than a function call can have arguments', () => {
    const key = Uint8Array.from({ length: 500_001 }, (_, at) => at % 251)
    expect(compareBytes(keyFromString(keyToString(key)), key)).toBe(0)
  })
})

describe('compareBytes', () => {
  it('orders bytes like their ByteStrings', async () => {
    const key = fc.uint8Array({ maxLength: 3, max: 2 })
    await fc.assert(
      fc.property(key, key, (a, b) => {
        const [left, right] = [keyToString(a), keyToString(b)]
        expect(Math.sign(compareBytes(a, b))).toBe(left < right ? -1 : left > right ? 1 : 0)
      }),
    )
  })
})
