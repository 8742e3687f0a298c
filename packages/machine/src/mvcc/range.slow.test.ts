import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { TableReader } from '../backend/backend.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { countBlocksRead } from './history-reads.test-support.js'
import { RangeScan } from './range.js'
import { ENTRY_BYTES, PLAIN_RANGE, type RangeRequest, SORT_TARGETS } from '../model/key-range.js'
import { MvccStore } from './mvcc-store.js'
import { VersionReader } from './reader.js'

const bytes = (text: string): Uint8Array => Uint8Array.from(text, (character) => character.charCodeAt(0))
const EVERYTHING = { key: bytes('\0'), rangeEnd: bytes('\0') }
const COUNT = 700

/** A store whose keys have different numbers of versions, and many equal values. */
function filled(): MvccStore {
  const store = new MvccStore(new MemoryBackend())
  let index = 0
  for (let at = 0; at < 2 * COUNT; at++) {
    const key = bytes(`k${(at * 7919) % COUNT}`)
    if (at >= COUNT && at % 3 > 0) continue
    index += 1
    const command = { type: 'put', stamp: null, key, value: bytes(`v${at % 50}`) } as const
    store.batch(
      index,
      (writes) => writes.execute(command, index, index),
      () => undefined,
    )
  }
  return store
}

describe('RangeScan', () => {
  const store = filled()
  const request: fc.Arbitrary<RangeRequest> = fc.record({
    ...Object.fromEntries(Object.entries(PLAIN_RANGE).map(([name, value]) => [name, fc.constant(value)])),
    key: fc.constantFrom(bytes('\0'), bytes('k3')),
    rangeEnd: fc.constantFrom(bytes('\0'), bytes('k6')),
    limit: fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 800 })),
    sortTarget: fc.constantFrom(...SORT_TARGETS),
    descending: fc.boolean(),
    keysOnly: fc.boolean(),
    counted: fc.boolean(),
    minModRevision: fc.constantFrom(0, 0, 400),
  }) as fc.Arbitrary<RangeRequest>
  const revision = fc.constantFrom(null, COUNT)

  it('gives the same result for any step sizes', async () => {
    await fc.assert(
      fc.property(request, revision, fc.array(fc.integer({ min: 1, max: 300 }), { minLength: 1 }), (asked, at, steps) => {
        const scan = new RangeScan(store.reader, asked, at)
        for (let taken = 0; !scan.step(steps[taken % steps.length] ?? 1); taken++) expect(taken).toBeLessThan(100_000)
        const found = scan.result()
        expect(found).toEqual(new RangeScan(store.reader, asked, at).run())
        const all = new RangeScan(store.reader, { ...asked, sortTarget: 'key', descending: false, limit: 0, keysOnly: false }, at).run()
        const sign = asked.descending ? -1 : 1
        const by = ({ key, ...entry }: (typeof all.entries)[number]): string | number =>
          asked.sortTarget === 'key' ? key : asked.sortTarget === 'value' ? String.fromCharCode(...entry.value) : entry[asked.sortTarget]
        const expected = [...all.entries].sort((a, b) => {
          const [x, y] = [by(a), by(b)]
          if (x === y) return a.key < b.key ? -1 : 1
          return x < y ? -sign : sign
        })
        const keys = expected.map(({ key }) => key).slice(0, asked.limit === 0 ? expected.length : asked.limit)
        expect(found.entries.map(({ key }) => key)).toEqual(keys)
        expect(found.more).toBe(expected.length > keys.length)
        expect(scan.bytes).toBe(found.entries.reduce((sum, { key, value }) => sum + key.length + value.length + ENTRY_BYTES, 0))
      }),
      { numRuns: 150, endOnFailure: true },
    )
  })

  it('reports a sorted range as too large if it exceeds the response or memory limit', () => {
    const sorted: RangeRequest = { ...PLAIN_RANGE, ...EVERYTHING, sortTarget: 'value' }
    const isTooLarge = (asked: RangeRequest, maxBytes: number, maxHeldBytes: number): boolean => {
      const scan = new RangeScan(store.reader, asked, null, maxBytes, maxHeldBytes)
      while (!scan.step(64)) continue
      return scan.isTooLarge
    }
    const whole = new RangeScan(store.reader, sorted, null)
    whole.run()
    expect(isTooLarge(sorted, whole.bytes, Number.POSITIVE_INFINITY)).toBe(false)
    expect(isTooLarge(sorted, whole.bytes - 1, Number.POSITIVE_INFINITY)).toBe(true)
    expect(isTooLarge({ ...sorted, limit: 1 }, 100, Number.POSITIVE_INFINITY)).toBe(false)
    expect(isTooLarge({ ...sorted, limit: 10 }, 100, Number.POSITIVE_INFINITY)).toBe(true)
    expect(isTooLarge(sorted, Number.POSITIVE_INFINITY, 200 * COUNT)).toBe(false)
    expect(isTooLarge(sorted, Number.POSITIVE_INFINITY, 100 * COUNT)).toBe(true)
    expect(isTooLarge({ ...PLAIN_RANGE, ...EVERYTHING }, 100, 100)).toBe(false)
  })

  it('a step at an old revision does few reads, even if many keys were created or deleted since', () => {
    const store = new MvccStore(new MemoryBackend())
    let reads = 0
    const counting = Object.fromEntries(
      (['get', 'page', 'keys', 'countSome'] as const).map((name) => [
        name,
        (...asked: Parameters<TableReader[typeof name]>) => {
          reads += 1
          return (store.backend[name] as (...of: unknown[]) => unknown)(...asked)
        },
      ]),
    ) as unknown as TableReader
    const execute = (index: number, type: 'put' | 'delete', name: string): void =>
      store.batch(
        index,
        (writes) => void writes.execute({ type, stamp: null, key: bytes(name), value: bytes('v') }, index, index),
        () => undefined,
      )
    execute(1, 'put', 'z')
    const { revision } = store
    const limit = (asked: Partial<RangeRequest>): number => {
      const scan = new RangeScan(new VersionReader(counting), { ...PLAIN_RANGE, ...EVERYTHING, ...asked }, revision)
      let largest = 0
      for (let isOver = false; !isOver; largest = Math.max(largest, reads)) {
        reads = 0
        isOver = scan.step(64)
      }
      expect(scan.result().count).toBe(1)
      return largest
    }
    const asked: Partial<RangeRequest>[] = [{}, { descending: true }, { countOnly: true }, { sortTarget: 'version' }]
    for (let at = 0; at < COUNT; at++) execute(2 + at, 'put', `k${at}`)
    for (const each of asked) expect(limit(each)).toBeLessThan(COUNT / 2)
    for (let at = 0; at < COUNT; at++) execute(2 + COUNT + at, 'delete', `k${at}`)
    for (const each of asked) expect(limit(each)).toBeLessThan(COUNT)
  })
})

it('a step reads only a few large values', () => {
  const store = new MvccStore(new MemoryBackend())
  for (let index = 1; index <= 200; index++) {
    const command = { type: 'put', stamp: null, key: bytes(`k${index}`), value: new Uint8Array(100_000) } as const
    store.batch(
      index,
      (writes) => writes.execute(command, index, index),
      () => undefined,
    )
  }
  for (const revision of [null, 201]) {
    const scan = new RangeScan(store.reader, { ...PLAIN_RANGE, ...EVERYTHING }, revision)
    scan.step(512)
    expect(scan.takeFound().length).toBeLessThan(50)
    expect(scan.run().count).toBe(200)
  }
})

it('a step reads only a few long keys', () => {
  const store = new MvccStore(new MemoryBackend())
  for (let index = 1; index <= 200; index++) {
    const command = { type: 'put', stamp: null, key: bytes(String(index).padEnd(8000)), value: bytes('') } as const
    store.batch(
      index,
      (writes) => writes.execute(command, index, index),
      () => undefined,
    )
  }
  const scan = new RangeScan(store.reader, { ...PLAIN_RANGE, ...EVERYTHING }, null)
  scan.step(512)
  expect(scan.takeFound().length).toBeLessThan(50)
  expect(scan.run().count).toBe(200)
})

describe('a range at an old revision', () => {
  it('a range at an old revision reads each history block about once for keys that changed together', () => {
    const backend = new MemoryBackend()
    const store = new MvccStore(backend)
    const [keys, versions] = [100, 15]
    const key = (at: number): Uint8Array => bytes(`k${String(at).padStart(3, '0')}`)
    for (let index = 1; index <= keys * versions; index++) {
      const command = { type: 'put', stamp: null, key: key(index % keys), value: bytes(`v${index}`) } as const
      store.batch(
        index,
        (writes) => writes.execute(command, index, index),
        () => undefined,
      )
    }
    const blocks = backend.keys('history', { from: '', to: null }, keys * versions).length
    const read = countBlocksRead(backend)
    const { entries } = new RangeScan(new VersionReader(backend), { ...PLAIN_RANGE, ...EVERYTHING }, 1 + keys).run()
    expect(entries.map(({ modRevision }) => modRevision).sort((a, b) => a - b)).toEqual(entries.map((_, at) => at + 2))
    expect(entries).toHaveLength(keys)
    expect(read.blocks).toBeLessThan(blocks + versions)
  })
})
