import { expect, it } from 'vitest'
import { stringify } from './json.js'

class Money {
  readonly #cents = 5
  get cents(): number {
    return this.#cents
  }
}
class Point {
  x = 1
  get double(): number {
    return 2 * this.x
  }
}

it.each(
  Object.entries({
    Error: Object.assign(new TypeError('lost'), { code: 'X' }),
    'invalid Date': new Date(Number.NaN),
    ArrayBuffer: new ArrayBuffer(1),
    DataView: new DataView(new ArrayBuffer(1)),
    WeakMap: new WeakMap(),
    Map: new Map(),
    URLSearchParams: new URLSearchParams('a=1'),
    Iterator: [1].values(),
    Money: new Money(),
    NaN: Number.NaN,
    Function: () => 1,
  }),
)('refuses a value that would lose its contents, and names its place: %s', (kind, value) => {
  expect(() => stringify([{ field: value }])).toThrow(new RegExp(`"field" is .*${kind}`))
})

it('accepts every value whose contents JSON keeps', () => {
  const error = Object.assign(new Error('kept'), { toJSON: () => 'kept' })
  const values = [
    new Date(0),
    Buffer.from('a'),
    new Uint8Array(0),
    new Point(),
    new (class {})(),
    Object.create(null),
    { a: undefined },
    null,
    error,
  ]
  expect(stringify(values)).toBe(JSON.stringify(values))
})
