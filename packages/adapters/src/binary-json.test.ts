import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { type ExactValue, pack, unpack } from './binary-json.js'

const carried = (value: unknown): unknown => unpack(JSON.parse(JSON.stringify(pack(value))))

it('carries every JSON value as JSON does, also text that looks like packed bytes', async () => {
  const text = fc.string({ unit: fc.constantFrom('\0', 'b', 't', 'A', '\ud800') })
  await fc.assert(
    fc.property(fc.array(fc.oneof(fc.jsonValue(), text)), (value) => {
      expect(carried(value)).toEqual(JSON.parse(JSON.stringify(value)))
    }),
  )
  const lossy = [new Date(0), Number.NaN, undefined, { run: () => 1, map: new Map() }]
  expect(carried(lossy)).toEqual(JSON.parse(JSON.stringify(lossy)))
})

it('carries a property named __proto__ as data', () => {
  const text = '{"__proto__":{"admin":true}}'
  expect(JSON.stringify(carried(JSON.parse(text)))).toBe(text)
})

it('carries every kind of bytes as a Buffer', () => {
  const bytes = Uint8Array.of(1, 2, 3, 4)
  const all = [Buffer.from(bytes), bytes.buffer, bytes.subarray(1, 3), new DataView(bytes.buffer, 3)]
  expect(carried({ all })).toEqual({ all: [[1, 2, 3, 4], [1, 2, 3, 4], [2, 3], [4]].map((each) => Buffer.from(each)) })
})

it.each(['toJSON', 'toISOString'])('leaves a Date with its own %s as that text', (method) => {
  const exact: ExactValue[] = []
  const day = Object.assign(new Date(0), { [method]: () => '1970-01-01' })
  expect(pack([day, new Date(5)], exact)).toEqual(['1970-01-01', '1970-01-01T00:00:00.005Z'])
  expect(exact).toEqual([[[1], 5]])
})
