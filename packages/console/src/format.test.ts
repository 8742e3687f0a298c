import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { compactJson, formatBytes, formatCount, formatDuration, formatFigure, indentJson, listed, plural, sentence } from './format.js'

describe('sentence', () => {
  it('adds a full stop if the message has none', () => {
    expect(['mvcc: database space exceeded', 'It does not respond.'].map(sentence)).toEqual([
      'mvcc: database space exceeded.',
      'It does not respond.',
    ])
  })
})

describe('number formatting', () => {
  it('rounds counts, sizes and durations to a useful precision', () => {
    expect([0, 0.0123, 0.126, 3.456, 12.34, 123.4, 12_345.6].map(formatFigure)).toEqual(['0', '0.01', '0.13', '3.5', '12', '123', '12,346'])
    expect([formatCount(1_234_567), formatBytes(0), formatBytes(1023), formatBytes(1536), formatBytes(3 * 1024 ** 3)]).toEqual([
      '1,234,567',
      '0 B',
      '1,023 B',
      '1.5 KiB',
      '3 GiB',
    ])
    expect([0.0004, 1.5, 59, 61, 3600, 3725, 200_000].map(formatDuration)).toEqual([
      '0.4 ms',
      '1.5 s',
      '59 s',
      '1 min',
      '1 h',
      '1 h 2 min',
      '2 days',
    ])
  })

  it('builds plurals and lists', () => {
    expect([plural(1, 'key'), plural(2000, 'key'), plural(0, 'lease')]).toEqual(['1 key', '2,000 keys', '0 leases'])
    expect([[], ['a'], ['a', 'b'], ['a', 'b', 'c']].map(listed)).toEqual(['', 'a', 'a and b', 'a, b and c'])
  })
})

describe('indentJson', () => {
  it('limits the indentation depth', () => expect(indentJson('['.repeat(3000) + ']'.repeat(3000))?.length).toBeLessThan(500_000))

  it('indents JSON with one value per line, and leaves strings and numbers unchanged', () => {
    expect(indentJson('{"a":[1,{ } ,"x:,{\\""],"big":12345678901234567890}')).toBe(
      '{\n  "a": [\n    1,\n    {},\n    "x:,{\\""\n  ],\n  "big": 12345678901234567890\n}',
    )
    expect([indentJson('no'), indentJson(''), indentJson(' 1 ')]).toEqual([null, null, '1'])
  })

  it('indents and compacts JSON as JSON.stringify does', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), (value) => {
        expect(indentJson(JSON.stringify(value))).toBe(JSON.stringify(value, null, 2))
        expect(compactJson(JSON.stringify(value, null, 2))).toBe(JSON.stringify(value))
      }),
    )
  })
})
