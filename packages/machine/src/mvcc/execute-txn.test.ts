import { describe, expect, it } from 'vitest'
import { newCounters } from './counters.js'
import { type Path, planTxn } from './execute-txn.js'
import { VersionReader } from './reader.js'
import { encodeRecord } from './record.js'
import { PLAIN_RANGE } from '../model/key-range.js'
import type { Compare, DeleteOperation, TxnOperation } from '../model/txn.js'
import type { TableRange, TableReader } from '../backend/backend.js'
import { type ByteString, keyFromString } from '../backend/byte-string.js'
import { COUNTED_KEY_BYTES, MAX_DELETED_KEYS, MAX_SEEN_BYTES, MAX_SORT_BYTES, SEEN_KEY_BYTES } from '../model/limits.js'
import type { RefusalCode } from '../model/result.js'
import { toEnd } from '../scheduling/steps.js'

const DIGITS = 8
const keyOf = (at: number): ByteString => `k${String(at).padStart(DIGITS, '0')}`

/** Fake tables that list `count` keys without storing them. */
const tablesOf = (count: number): TableReader => ({
  get: () => undefined,
  page: () => [],
  countSome: () => ({ keys: count, rest: null }),
  keys: (_, { from, to }: TableRange, limit) => {
    const first = from.length > DIGITS ? Number(from.slice(1, 1 + DIGITS)) + (from.endsWith('\0') ? 1 : 0) : 0
    const end = to !== null && to.length > DIGITS ? Number(to.slice(1)) : count
    return Array.from({ length: Math.min(limit, end - first) }, (_, at) => keyOf(first + at))
  },
})

const deletion = (from: number, to: number): DeleteOperation => ({
  type: 'delete',
  key: keyFromString(keyOf(from)),
  rangeEnd: keyFromString(keyOf(to)),
  previous: false,
})

const plan = (count: number, ...success: readonly TxnOperation[]): Path | RefusalCode => planOver(tablesOf(count), count, success)

function planOver(tables: TableReader, count: number, success: readonly TxnOperation[]): Path | RefusalCode {
  const counters = { ...newCounters(), keys: count }
  return toEnd(planTxn(new VersionReader(tables), { counters, timeMs: 0, stepKeys: 50_000 }, { compares: [], success, failure: [] }))
}

describe('a transaction', () => {
  it('a transaction deletes at most a million keys, over all of its operations', () => {
    const all = MAX_DELETED_KEYS
    expect(plan(all, deletion(0, all))).toMatchObject({ succeeded: true })
    expect(plan(2 * all, deletion(0, all))).toMatchObject({ succeeded: true })
    expect(plan(2 * all, deletion(0, all + 1))).toBe('TOO_LARGE')
    expect(plan(2 * all, deletion(0, all / 2), deletion(all, 1.5 * all))).toMatchObject({ succeeded: true })
    expect(plan(2 * all, deletion(0, all / 2), deletion(all, 1.5 * all + 1))).toBe('TOO_LARGE')
  })

  it('refuses a transaction that counts all keys too many times, with a lower limit at an old revision', () => {
    const keys = 10_000_000
    const counters = { ...newCounters(), keys, revision: 9 }
    const planned = (counts: number, revision: number): Path | RefusalCode => {
      const request = { ...PLAIN_RANGE, key: keyFromString('k'), rangeEnd: Uint8Array.of(0), countOnly: true, revision }
      const success = Array.from({ length: counts }, (): TxnOperation => ({ type: 'range', request }))
      const txn = { compares: [], success, failure: [] }
      return toEnd(planTxn(new VersionReader(tablesOf(keys)), { counters, timeMs: 0, stepKeys: 100 }, txn))
    }
    const uncounted = Math.floor(MAX_SEEN_BYTES / (COUNTED_KEY_BYTES * keys))
    const limit = uncounted + Math.floor((MAX_SEEN_BYTES + SEEN_KEY_BYTES * keys) / (COUNTED_KEY_BYTES * keys))
    expect([planned(limit, 0), planned(limit + 1, 0)]).toEqual([expect.objectContaining({ succeeded: true }), 'TOO_LARGE'])
    expect([planned(1, 5), planned(2, 5)]).toEqual([expect.objectContaining({ succeeded: true }), 'TOO_LARGE'])
  })

  it('limits the memory of a sorted range, even if its response is small', () => {
    const large = MAX_SORT_BYTES / (1024 * 1024)
    const record = { createRevision: 1, version: 1, lease: 0n, chain: 0, place: 0 }
    // The small values come last in key order, and first in the response.
    const big = encodeRecord({ ...record, modRevision: 2 }, new Uint8Array(1024 * 1024))
    const small = encodeRecord({ ...record, modRevision: 1 }, new Uint8Array(1))
    const tables: TableReader = {
      ...tablesOf(2 * large),
      page: (table, range, limit) =>
        tablesOf(2 * large)
          .keys(table, range, limit)
          .map((key) => ({ key, value: key < keyOf(large) ? big : small })),
    }
    const range = (limit: number): TxnOperation => ({
      type: 'range',
      request: { ...PLAIN_RANGE, key: keyFromString('k'), rangeEnd: Uint8Array.of(0), sortTarget: 'modRevision', limit },
    })
    expect(planOver(tables, 2 * large, [range(large / 4)])).toMatchObject({ succeeded: true })
    expect(planOver(tables, 2 * large, [range(large)])).toBe('TOO_LARGE')
  })

  it("limits what a writing transaction reads to the store's size plus MAX_SEEN_BYTES, even if it returns little", () => {
    const [keys, valueBytes] = [8, 1024 * 1024 - SEEN_KEY_BYTES]
    const head = { createRevision: 1, modRevision: 1, version: 1, lease: 0n, chain: 0, place: 0 }
    const record = encodeRecord(head, new Uint8Array(valueBytes))
    const tables: TableReader = {
      ...tablesOf(keys),
      get: () => record,
      page: (table, range, limit) =>
        tablesOf(keys)
          .keys(table, range, limit)
          .map((key) => ({ key, value: record })),
    }
    const counters = { ...newCounters(), keys, dataBytes: keys * valueBytes }
    const everything = { key: keyFromString('k'), rangeEnd: Uint8Array.of(0) }
    const planned = (compares: number, ranges: number, stepKeys: number): Path | RefusalCode => {
      const compare: Compare = { ...everything, target: 'version', operand: 1, result: 'equal' }
      const request = { ...PLAIN_RANGE, ...everything, minModRevision: 2 }
      const txn = {
        compares: Array.from({ length: compares }, () => compare),
        success: Array.from({ length: ranges }, (): TxnOperation => ({ type: 'range', request })),
        failure: [],
      }
      return toEnd(planTxn(new VersionReader(tables), { counters, timeMs: 0, stepKeys }, txn))
    }
    const limit = 1 + MAX_SEEN_BYTES / (keys * 1024 * 1024)
    for (const stepKeys of [1, 100]) {
      expect(planned(limit, 0, stepKeys)).toMatchObject({ succeeded: true })
      expect(planned(limit + 1, 0, stepKeys)).toBe('TOO_LARGE')
      expect(planned(100, limit - 100, stepKeys)).toMatchObject({ succeeded: true })
      expect(planned(100, limit - 99, stepKeys)).toBe('TOO_LARGE')
    }
  })
})
