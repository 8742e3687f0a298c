import { expect, it } from 'vitest'
import { keyFromString, keyToString } from '../backend/byte-string.js'
import { isKeyLease, keyLeaseId, queueKey } from './lease-ids.js'

it('recognizes the ids that release 0.2.0 gives to expiring keys', () => {
  const ids = [0x74746bffffffffffn, 0x74746c0000000000n, 0x74746cffffffffffn, 0x74746d0000000000n, 0n, -1n]
  expect(ids.map(isKeyLease)).toEqual([false, true, true, false, false, false])
})

it('gives distinct lease ids to the expiring puts of consecutive large transactions', () => {
  const ids = Array.from({ length: 20_000 }, (_, at) => keyLeaseId(2 ** 52 + (at % 10), Math.floor(at / 10)))
  expect(new Set(ids.filter(isKeyLease)).size).toBe(ids.length)
})

it("names the key of a lock waiter as etcd's clients do", () => {
  expect(keyToString(queueKey(keyFromString('lock/'), 0xabcn))).toBe('lock/abc')
})
