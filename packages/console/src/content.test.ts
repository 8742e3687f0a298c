import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { fromText } from './bytes.js'
import { bestFormat, headOf, isCrlfText, preview, read, write } from './content.js'

describe("a key's value", () => {
  it('round-trips a value through the editor unchanged', async () => {
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array({ maxLength: 100 }), fc.string({ unit: 'binary' }).map(fromText)), (value) => {
        for (const format of ['text', 'hex'] as const) {
          const written = write(value, format)
          if (written !== null) expect(read(written, format, value, isCrlfText(value))).toEqual(value)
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
    expect(read('a\nb\nc\n', 'text', value, isCrlfText(value))).toEqual(fromText('a\r\nb\r\nc\r\n'))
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
    expect([read('{', 'json'), read('0', 'hex')]).toEqual([
      expect.stringMatching(/not valid JSON/),
      expect.stringMatching(/not hexadecimal/),
    ])
  })

  it('keeps single-line JSON on one line after editing', () => {
    const [one, several] = [fromText('{"a":1}'), fromText('{\n"a":1}')]
    const shown = write(one, 'json') ?? ''
    expect([read(shown, 'json', one), read(shown, 'json', several), read(shown, 'json')]).toEqual([one, fromText(shown), fromText(shown)])
  })

  it('previews a value on one line', () => {
    expect(preview(fromText('a\nb'), 10)).toBe('a b')
    expect(preview(fromText('ä'.repeat(20)), 5)).toBe('äääää…')
    expect(preview(fromText(`a${'ä'.repeat(20)}`), 5)).toBe('aääää…')
    expect([preview(Uint8Array.of(255, 1), 10), preview(new Uint8Array(9).fill(255), 4)]).toEqual(['0xff01', '0xffff…'])
  })
})
