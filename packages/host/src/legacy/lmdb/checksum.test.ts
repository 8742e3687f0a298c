import { expect, it } from 'vitest'
import { checkedValue, withChecksum } from './checksum.js'

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'latin1'))

it.each([
  ['test', 0xba6b_d213],
  ['Hello, world!', 0xc036_3e43],
  ['The quick brown fox jumps over the lazy dog', 0x2e4f_f723],
])('matches the published test vectors of MurmurHash3 and FNV-1a: %s', (text, murmur) => {
  expect(Buffer.from(withChecksum('foobar', bytes(text))).readInt32LE(text.length)).toBe(murmur ^ 0xbf9c_f968)
})

it.each(['', 'some value'])('detects every flipped bit in the key, value or checksum, and every truncation: "%s"', (text) => {
  const stored = withChecksum('key', bytes(text))
  expect(checkedValue('key', stored)).toEqual(bytes(text))
  for (let bit = 0; bit < 8 * (3 + stored.length); bit++) {
    const both = Buffer.concat([bytes('key'), stored])
    both[bit >> 3] = both.readUInt8(bit >> 3) ^ (1 << (bit & 7))
    expect(checkedValue(both.toString('latin1', 0, 3), both.subarray(3))).toBe(null)
  }
  for (let length = 0; length < stored.length; length++) expect(checkedValue('key', stored.subarray(0, length))).toBe(null)
})
