import { expect, it } from 'vitest'
import { rotatingLookup } from './rotating-lookup.js'

const found = ['127.0.0.1', '127.0.0.2', '127.0.0.3'].map((address) => ({ address, family: 4 }))

it("rotatingLookup starts each connection at the host's next address, with the others as fallbacks", async () => {
  const lookup = rotatingLookup(async () => found)
  const next = (host: string, all: boolean) => new Promise((resolve) => lookup(host, { all }, (_error, result) => resolve(result)))
  expect(await next('a', true)).toEqual(found)
  expect(await next('a', true)).toEqual([found[1], found[2], found[0]])
  expect([await next('a', false), await next('a', false), await next('b', false)]).toEqual(['127.0.0.3', '127.0.0.1', '127.0.0.1'])
})

it('rotatingLookup passes a lookup error to the callback', async () => {
  const error = new Error('ENOTFOUND')
  expect(await new Promise((resolve) => rotatingLookup(() => Promise.reject(error))('a', {}, resolve))).toBe(error)
})
