import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { MemoryBackend } from '../backend/memory-backend.js'
import { keyFromString, keyToString } from '../backend/byte-string.js'
import { toEnd } from '../scheduling/steps.js'
import { newCounters } from './counters.js'
import { planTxn } from './execute-txn.js'
import { boundsOf, isIn, PLAIN_RANGE } from '../model/key-range.js'
import { VersionReader } from './reader.js'
import { type TxnOperation, txnRefusal } from '../model/txn.js'

const range = (key: string, end = '') => ({ key: keyFromString(key), rangeEnd: keyFromString(end) })
const put = (key: string): TxnOperation => ({ type: 'put', key: keyFromString(key), value: Uint8Array.of(1), lease: 0n, previous: false })
const remove = (key: string, end = ''): TxnOperation => ({ type: 'delete', ...range(key, end), previous: false })
const get = (key: string, end = ''): TxnOperation => ({ type: 'range', request: { ...PLAIN_RANGE, ...range(key, end), limit: 1 } })
const txn = (success: readonly TxnOperation[], failure: readonly TxnOperation[] = []) => ({ compares: [], success, failure })
const keys = (count: number) => Array.from({ length: count }, (_, at) => `k${at}`)

it.each([
  ['reads among writes', txn(keys(8192).flatMap((key) => [put(key), get(key)]))],
  ['nested transactions', txn(keys(4096).map((key) => ({ type: 'txn', txn: txn([put(key), get(key)], [remove(key)]) })))],
])('allows 16,384 operations with %s from cluster version 3', (_name, large) => {
  expect([txnRefusal(large, 2)?.code, txnRefusal(large, 3)]).toEqual(['TOO_MANY_OPERATIONS', null])
  expect(txnRefusal(txn(large.success, [get('a')]), 3)?.message).toContain('16384 are allowed')
})

it('refuses a transaction whose range reads overlap too many of its own writes', () => {
  const tables = new MemoryBackend()
  tables.page = () => []
  const plan = (reads: number) =>
    toEnd(
      planTxn(
        new VersionReader(tables),
        { counters: newCounters(), timeMs: 0, stepKeys: 100 },
        txn([...keys(2048).map(put), ...keys(reads).map(() => get('a', 'z'))]),
      ),
    )
  expect([plan(1024) === 'TOO_LARGE', plan(1025)]).toEqual([false, 'TOO_LARGE'])
}, 60_000)

it('reports DUPLICATE_KEY exactly if two operations on one path through the branches write the same key', async () => {
  const key = fc.constantFrom(...'abcdefgh'.split(''))
  const single = fc.oneof(
    key.map(put),
    fc.tuple(key, fc.oneof(key, fc.constantFrom('', '\0'))).map((ends) => remove(...ends)),
  )
  const list = (depth: number): fc.Arbitrary<TxnOperation[]> =>
    fc.array(
      depth === 0
        ? single
        : fc.oneof(
            single,
            fc.tuple(list(depth - 1), list(depth - 1)).map((both): TxnOperation => ({ type: 'txn', txn: txn(...both) })),
          ),
      { maxLength: 3 },
    )
  const paths = ([first, ...rest]: readonly TxnOperation[]): TxnOperation[][] => {
    if (first === undefined) return [[]]
    if (first.type !== 'txn') return paths(rest).map((path) => [first, ...path])
    return [first.txn.success, first.txn.failure].flatMap((branch) => paths([...branch, ...rest]))
  }
  const writes = (operation: TxnOperation, name: string) =>
    operation.type === 'delete' ? isIn(boundsOf(operation), name) : operation.type === 'put' && keyToString(operation.key) === name
  const hasDuplicate = (path: TxnOperation[]) =>
    path.some((a) => a.type === 'put' && path.filter((b) => writes(b, keyToString(a.key))).length > 1)
  await fc.assert(
    fc.property(list(2), (operations) => (txnRefusal(txn(operations)) !== null) === paths(operations).some(hasDuplicate)),
    { seed: 1, numRuns: 5000 },
  )
})
