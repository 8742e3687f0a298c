import { describe, expect, it } from 'vitest'
import { keyToString } from '../backend/byte-string.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { PLAIN_RANGE, type RangeRequest } from '../model/key-range.js'
import type { Txn, TxnOperation } from '../model/txn.js'
import { isHeavy, keysInRanges, mayBeHeavy } from './txn-weight.js'

const MAX_KEYS = 1024
const KEYS = 128
const NO_END = new Uint8Array(0)
const keyOf = (at: number): Uint8Array => Uint8Array.of(1, at)
const ALL = { key: Uint8Array.of(1), rangeEnd: Uint8Array.of(2) }
const txnOf = (success: readonly TxnOperation[]): Txn => ({ compares: [], success, failure: [] })
const put = (at: number): TxnOperation => ({ type: 'put', key: keyOf(at), value: NO_END, lease: 0n, previous: false })
const PUTS = Array.from({ length: KEYS }, (_, at) => put(at))
const range = (parts: Partial<RangeRequest>): Txn => txnOf([{ type: 'range', request: { ...PLAIN_RANGE, ...ALL, ...parts } }])

function tablesWith(bytesOf: (at: number) => number): MemoryBackend {
  const backend = new MemoryBackend()
  backend.write(1, (batch) => {
    for (let at = 0; at < KEYS; at++) batch.put('current', keyToString(keyOf(at)), new Uint8Array(bytesOf(at)))
  })
  return backend
}

describe('the weight of a transaction', () => {
  it('mayBeHeavy is false only for a transaction on a few single keys', () => {
    expect([txnOf(PUTS.slice(0, 7)), txnOf(PUTS.slice(0, 8)), range({})].map(mayBeHeavy)).toEqual([false, true, true])
  })

  it('isHeavy counts the values that a transaction replaces, also in a nested or failure branch', () => {
    const txns: Txn[] = [txnOf(PUTS), txnOf([{ type: 'txn', txn: txnOf(PUTS) }]), { compares: [], success: [], failure: PUTS }]
    for (const txn of txns)
      expect(
        [20_000, 50_000].map((bytes) =>
          isHeavy(
            tablesWith(() => bytes),
            txn,
            MAX_KEYS,
          ),
        ),
      ).toEqual([false, true])
  })

  it('keysInRanges counts a long key as several keys', () => {
    const weightWith = (keyBytes: number): number => {
      const backend = new MemoryBackend()
      backend.write(1, (batch) => {
        for (let at = 0; at <= MAX_KEYS / 8; at++) batch.put('current', `\u0001${at}`.padEnd(keyBytes), NO_END)
      })
      // Count in small steps, like a disk backend.
      const countSome = backend.countSome.bind(backend)
      backend.countSome = (table, part) => countSome(table, part, 32)
      return keysInRanges(backend, range({}), MAX_KEYS)
    }
    expect([200, 4000].map(weightWith)).toEqual([MAX_KEYS / 8 + 1, MAX_KEYS + 1])
  })

  it.each([2, 3, 4, 5])('isHeavy notices when one value in %i is large, at any offset', (period) => {
    for (let large = 0; large < period; large++)
      expect(
        isHeavy(
          tablesWith((at) => (at % period === large ? 1_000_000 : 1)),
          txnOf(PUTS),
          MAX_KEYS,
        ),
      ).toBe(true)
  })

  it('isHeavy reads only a sample of the values', () => {
    const tables = tablesWith(() => 1)
    let reads = 0
    const get = tables.get.bind(tables)
    tables.get = (table, key) => {
      reads += 1
      return get(table, key)
    }
    isHeavy(tables, txnOf(PUTS), MAX_KEYS)
    expect(reads).toBeLessThan(KEYS / 7)
  })

  it('isHeavy ignores the values that a range only counts, or that lie past its limit', () => {
    const tables = tablesWith(() => 100_000)
    const ranges = [{}, { countOnly: true }, { limit: 10 }, { limit: 10, sortTarget: 'value' as const }, { limit: 10, minModRevision: 9 }]
    expect(ranges.map((parts) => isHeavy(tables, range(parts), MAX_KEYS))).toEqual([true, false, false, true, true])
  })

  it('isHeavy is false for a transaction that will be refused', () => {
    const tables = tablesWith(() => 100_000)
    const twice = txnOf([...PUTS.slice(1), put(1)])
    const ranged = txnOf([{ type: 'delete', ...ALL, previous: false }, put(1)])
    expect([twice, ranged].map((txn) => isHeavy(tables, txn, MAX_KEYS))).toEqual([false, false])
  })
})
