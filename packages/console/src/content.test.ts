import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { fromText } from './bytes.js'
import { bestFormat, FORMATS, headOf, preview, read, write } from './content.js'

describe("a key's value", () => {
  it('round-trips a value through the editor unchanged', async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array({ maxLength: 100 }), fc.string({ unit: 'binary' }).map(fromText)), (value) => {
        for (const format of FORMATS) {
          const written = write(value, format)
          if (written !== null) expect(read(written, format, value)).toEqual(value)
        }
      }),
    )
  })

  it('offers no text form of a value that a text field would alter', () => {
    expect([write(fromText('a\r\nb\nc'), 'text'), write(Uint8Array.of(255), 'text'), write(fromText('a\n\tb'), 'text')]).toEqual([
      null,
      null,
      'a\n\tb',
    ])
    expect(write(new Uint8Array(17), 'hex')).toBe(`${'00 '.repeat(16).trim()}\n00`)
  })

  it('treats a value with CRLF line endings as text, and keeps them when it is edited', () => {
    const value = fromText('a\r\nb\r\n')
    expect([bestFormat(value), bestFormat(headOf(value, 5)), write(value, 'text')]).toEqual(['text', 'text', 'a\nb\n'])
    expect(read('a\nb\nc\n', 'text', value)).toEqual(fromText('a\r\nb\r\nc\r\n'))
  })

  it('opens a value in the most readable format', () => {
    expect(['{"a":1}', '12', '{a', ''].map((text) => bestFormat(fromText(text)))).toEqual(['json', 'text', 'text', 'text'])
    expect(bestFormat(Uint8Array.of(0))).toBe('hex')
  })

  it('truncates a long value at a character boundary', () => {
    for (const character of ['a', 'ä', '€', '😀'])
      for (const bytes of [8, 9, 10, 11]) {
        const head = headOf(fromText(character.repeat(20)), bytes)
        expect([head.length > bytes - 4, head.length <= bytes, bestFormat(head)]).toEqual([true, true, 'text'])
      }
    expect(headOf(new Uint8Array(20).fill(0x80), 9)).toHaveLength(9)
    expect(headOf(fromText('short'), 9)).toEqual(fromText('short'))
  })

  it('rejects input that is not valid in the selected format', () => {
    expect([read('{', 'json', fromText('')), read('0', 'hex', fromText(''))]).toEqual([
      expect.stringMatching(/not valid JSON/),
      expect.stringMatching(/not hexadecimal/),
    ])
  })

  it.each([
    ['{"a":1,"b":[2,3]}', true],
    ['{"a": 1, "b": [2, 3]}', true],
    ['{"a":1,"b":"x, y: z"}\n', true],
    ['{"a": 1, "b": 2}\r\n', true],
    [' {"a" : 1,  "b":[ ]}', false],
    ['{\n\t"a": 1,\n\t"b": [2, 3]\n}\n', false],
    ['{\r\n    "a": 1\r\n}\r\n', false],
  ])('changes only the edited bytes of the JSON %j', (stored, isIndented) => {
    const shown = write(fromText(stored), 'json') ?? ''
    expect(shown.startsWith('{\n  "a": 1,\n')).toBe(isIndented)
    expect(read(shown.replace('1', '77'), 'json', fromText(stored))).toEqual(fromText(stored.replace('1', '77')))
  })

  it('stores new JSON as it was typed', () => {
    expect(read('{\n "a": 1 }', 'json', fromText(''))).toEqual(fromText('{\n "a": 1 }'))
  })

  it('previews a value on one line', () => {
    expect(preview(fromText('a\nb'), 10)).toBe('a b')
    expect(preview(fromText('ä'.repeat(20)), 5)).toBe('äääää…')
    expect(preview(fromText(`a${'ä'.repeat(20)}`), 5)).toBe('aääää…')
    expect([preview(Uint8Array.of(255, 1), 10), preview(new Uint8Array(9).fill(255), 4)]).toEqual(['0xff01', '0xffff…'])
  })
})
