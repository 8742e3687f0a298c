import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { MemoryBackend } from '../backend/memory-backend.js'
import type { CommandResult } from '../model/result.js'
import { MvccStore } from './mvcc-store.js'
import { PlannedWrites } from './planned-writes.js'
import { RangeScan } from './range.js'
import { ENTRY_BYTES, PLAIN_RANGE, type RangeRequest, SORT_TARGETS } from '../model/key-range.js'
import type { TxnOperation } from '../model/txn.js'

const bytes = (text: string): Uint8Array => Uint8Array.from(text, (character) => character.charCodeAt(0))
const EVERYTHING = { key: bytes('\0'), rangeEnd: bytes('\0') }
const LARGE = new Uint8Array(1024 * 1024)

const put = (key: string, value: Uint8Array): TxnOperation => ({ type: 'put', key: bytes(key), value, lease: 0n, previous: false })
const range = (request: Partial<RangeRequest>): TxnOperation => ({ type: 'range', request: { ...PLAIN_RANGE, ...EVERYTHING, ...request } })

class Store {
  readonly store = new MvccStore(new MemoryBackend())

  run(success: readonly TxnOperation[]): CommandResult {
    const { store } = this
    const index = store.backend.appliedIndex + 1
    return store.batch(
      index,
      (writes) => writes.execute({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } }, index, 0),
      () => undefined,
    )
  }
}

describe('PlannedWrites', () => {
  const key = fc.constantFrom('a', 'a\0', 'b', 'c', 'd', 'e', 'f')
  const value = fc.uint8Array({ maxLength: 300 })
  const deletion = fc.record({
    type: fc.constant('delete' as const),
    key: key.map(bytes),
    rangeEnd: key.map(bytes),
    previous: fc.constant(false),
  })
  const request = fc.record({
    limit: fc.nat(4),
    sortTarget: fc.constantFrom(...SORT_TARGETS),
    descending: fc.boolean(),
    keysOnly: fc.boolean(),
    maxModRevision: fc.constantFrom(0, 0, 4),
  })

  it('bounds the response size of a range that follows writes, exactly if the range has no limit or filter', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(key, value), { maxLength: 12 }),
        fc.uniqueArray(fc.tuple(key, value), { maxLength: 3, selector: ([name]) => name }),
        fc.array(deletion, { maxLength: 3 }),
        request,
        (before, puts, deletions, request) => {
          const store = new Store()
          for (const [name, present] of before) store.run([put(name, present)])
          const { reader } = store.store
          const planned = new PlannedWrites()
          const isPut = ({ key: from, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): boolean =>
            puts.some(([name]) => name >= String.fromCharCode(...from) && name < String.fromCharCode(...rangeEnd))
          const deleted = deletions.filter((each) => !isPut(each))
          for (const each of deleted) planned.delete(each)
          for (const [name, { length }] of puts) planned.put(name, length)
          const whole = { ...PLAIN_RANGE, ...EVERYTHING, ...request }
          const scan = new RangeScan(planned.untouched(reader, whole), whole, null)
          scan.run()
          const limit = planned.answerBytes(whole, scan.bytes)
          const result = store.run([...deleted, ...puts.map(([name, next]) => put(name, next)), range(request)])
          const answer = result.type === 'txn' ? result.responses?.at(-1) : undefined
          if (answer?.type !== 'range') throw new Error('no answer')
          const took = answer.entries.reduce((sum, entry) => sum + entry.key.length + entry.value.length + ENTRY_BYTES, 0)
          expect(took).toBeLessThanOrEqual(limit)
          if (request.limit === 0 && request.maxModRevision === 0) expect(took).toBe(limit)
        },
      ),
      { numRuns: 400, endOnFailure: true },
    )
  })

  it('refuses a transaction whose own writes make its response too large, before it changes anything', () => {
    const store = new Store()
    for (const name of ['a', 'b', 'c']) store.run([put(name, name === 'a' ? bytes('small') : LARGE)])
    const { revision } = store.store
    const one = { key: bytes('n'), rangeEnd: bytes('') }
    const tooMuch: readonly (readonly TxnOperation[])[] = [
      [put('n', bytes('')), range({ sortTarget: 'modRevision' })],
      [put('n', LARGE), range({ ...one, limit: 1 }), range({ ...one, limit: 1 })],
      [put('n', LARGE), { type: 'txn', txn: { compares: [], success: [range(one), range(one)], failure: [] } }],
      [{ type: 'delete', key: bytes('a'), rangeEnd: bytes(''), previous: false }, range({ limit: 1 }), range({ limit: 1 })],
    ]
    for (const operations of tooMuch) expect(store.run(operations)).toEqual({ type: 'refused', code: 'TOO_LARGE' })
    expect(store.store.revision).toBe(revision)
    expect(store.run([put('b', LARGE), range({ key: bytes('b'), rangeEnd: bytes('') })]).type).toBe('txn')
  })
})
