import { runInNewContext } from 'node:vm'
import { describe, expect, it } from 'vitest'
import { decodeValue, encodeValue } from './values.js'

const copy = <Value>(value: Value): Value => decodeValue(encodeValue(value)) as Value

describe('values', () => {
  it('encodeValue and decodeValue round-trip every supported kind of value exactly', () => {
    const value = {
      primitives: [undefined, null, true, false, 0, -0, -1, 0.1, 2 ** 53, NaN, -Infinity, -(10n ** 30n), '', '\ufeffé\ud800'],
      containers: [new Map([[1n, new Set(['a', null])]]), new Date(5), Uint8Array.of(1), Object.assign([], { 2: 'x', length: 5 })],
      objects: [Object.create(null), JSON.parse('{"__proto__":{"admin":true}}')],
    }
    expect(copy(value)).toStrictEqual(value)
    expect(copy([Buffer.of(1), runInNewContext('({ a: [new Map()] })')])).toStrictEqual([Buffer.of(1), { a: [new Map()] }])
  })

  it('encodeValue keeps its stored byte format', () => {
    expect([...encodeValue({ a: [1] })]).toEqual([12, 1, 7, 3, 34, 97, 34, 14, 1, 4, 1])
  })

  it('encodeValue preserves a cycle of 20,000 nested objects', () => {
    type Link = { next?: Link }
    const last: Link = {}
    let first = last
    for (let count = 1; count < 20_000; count++) first = { next: first }
    last.next = first
    const ring = copy(first)
    let length = 1
    for (let link = ring.next; link !== ring && link !== undefined; link = link.next) length++
    expect(length).toBe(20_000)
  })

  it.each([() => 1, Symbol('s'), /x/, new Error('e'), new Set([{}]), new Map([[{}, 1]]), Object.create({ a: 1 }), { [Symbol('k')]: 1 }])(
    'encodeValue refuses a value that would not survive a round trip (case %#)',
    (value) => {
      expect(() => encodeValue({ nested: [value] })).toThrow(/^cannot serialize /)
    },
  )
})
