import { describe, expect, it } from 'vitest'
import { KeyValue } from './store-types.js'

const read = (...value: number[]): KeyValue => {
  const metadata = { createRevision: 2, modRevision: 3, version: 2 }
  return new KeyValue(Uint8Array.of(107), Uint8Array.from(value), metadata, 9)
}

describe('KeyValue', () => {
  it('decodes text and JSON, and keeps a byte order mark', () => {
    expect(read(0xef, 0xbb, 0xbf, 65).text()).toBe('\ufeffA')
    expect(read(0x5b, 0x31, 0x5d).json<number[]>()).toEqual([1])
  })

  it('throws INVALID for bad UTF-8 and bad JSON', () => {
    const refused = expect.objectContaining({ code: 'INVALID', family: 'refused' })
    expect(() => read(0xff).text()).toThrow(refused)
    expect(() => read(0xed, 0xa0, 0x80).text()).toThrow(refused)
    expect(() => read(0x7b).json()).toThrow(refused)
  })

  it('parses a __proto__ key as a plain property', () => {
    const parsed = read(...new TextEncoder().encode('{"__proto__":{"polluted":true}}')).json<Record<string, unknown>>()
    expect(Object.hasOwn(parsed, '__proto__')).toBe(true)
    expect(({} as Record<string, unknown>)['polluted']).toBeUndefined()
  })
})
