import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { fromHex, fromText, parseKey, showKey, toText } from './bytes.js'

const bytes = fc.uint8Array({ maxLength: 40 })

describe('bytes', () => {
  it('round-trips bytes through the escaped key and hex notations', async () => {
    await fc.assert(
      fc.property(fc.oneof(bytes, fc.string({ unit: 'binary' }).map(fromText)), (value) => {
        expect(parseKey(showKey(value))).toEqual(value)
        expect(fromHex(value.toHex())).toEqual(value)
      }),
    )
  })

  it('shows a key with its invisible characters escaped', () => {
    expect(showKey(fromText('config/größe'))).toBe('config/größe')
    expect(showKey(fromText('a\u202eb\u001b\\'))).toBe('a\\xe2\\x80\\xaeb\\x1b\\\\')
    expect(showKey(Uint8Array.of(0x61, 0xff, 0x5c))).toBe('a\\xff\\\\')
    expect([' a  b ', 'a\u00a0b', ' '].map((key) => showKey(fromText(key)))).toEqual(['\\x20a  b\\x20', 'a\\xc2\\xa0b', '\\x20'])
    expect(parseKey('a\\b')).toEqual(fromText('a\\b'))
    expect(toText(Uint8Array.of(0xff))).toBeNull()
    expect([fromHex('0'), fromHex('zz'), fromHex(' 0a\n0B ')]).toEqual([null, null, Uint8Array.of(10, 11)])
  })
})
