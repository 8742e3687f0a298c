import { encodeRangeResponse } from '@balsa/proto/etcdserverpb'
import { expect, it } from 'vitest'
import { encodePairs, pairOfEntry } from './range.js'

it('encodes pairs as the generated codec does, whatever the length of their keys', () => {
  const entries = [1, 30, 30, 511, 512, 2000].map((length, at) => ({
    key: String.fromCharCode(250 + at).repeat(length),
    value: new Uint8Array(100 * at).fill(at),
    createRevision: 2,
    modRevision: 300 + at,
    version: at + 1,
    lease: BigInt(at),
  }))
  expect(encodePairs(entries)).toEqual(encodeRangeResponse({ kvs: entries.map(pairOfEntry) }))
})
