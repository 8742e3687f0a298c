import type { ByteString, Page, Table, TableRange, TableReader, WriteBatch } from '@balsa/kv'
import { describe, expect, it } from 'vitest'
import { Memtable } from './memtable.js'
import { LayeredReader } from './layered-reader.js'
import { newDirectory, open } from '../lmdb-backend.test-support.js'

const KEYS = 1000
const SEED = 20_261_220

const NO_FILE = { get: () => undefined, peek: () => undefined, lengthOf: () => undefined, countSome: () => ({ keys: 0, rest: null }) }

const keyOf = (at: number): ByteString => `k${String(at).padStart(4, '0')}`
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

/** The same numbers every time. */
function numbers(): (below: number) => number {
  let state = SEED
  return (below) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return (state >>> 8) % below
  }
}

function compare(reader: TableReader, expected: ReadonlyMap<ByteString, string>, random: (below: number) => number): void {
  const first = random(KEYS)
  const range = { from: keyOf(first), to: random(3) === 0 ? null : keyOf(first + random(KEYS)) }
  const inRange = [...expected.keys()].filter((key) => key >= range.from && (range.to === null || key < range.to)).sort()
  const limit = 1 + random(100)
  expect(reader.keys('current', range, limit)).toEqual(inRange.slice(0, limit))
  expect(reader.keys('current', { ...range, reverse: true }, limit)).toEqual(inRange.toReversed().slice(0, limit))
  expect(reader.countSome('current', range, 5000)).toEqual({ keys: inRange.length, rest: null })
  let counted = 0
  for (let next: ByteString | null = range.from; next !== null; ) {
    const { keys, rest } = reader.countSome('current', { ...range, from: next }, limit)
    counted += keys
    expect(rest === null || rest > next).toBe(true)
    next = rest
  }
  expect(counted).toBe(inRange.length)
  const values = reader.page('current', range, limit).map(({ value }) => new TextDecoder().decode(value))
  expect(values).toEqual(inRange.slice(0, limit).map((key) => expected.get(key)))
}

describe('a reader through overlays', () => {
  it('reads around what was emptied, and what came back there', async () => {
    const backend = await open(await newDirectory(), { maxDelayMs: 60_000 })
    const random = numbers()
    const expected = new Map<ByteString, string>()
    const flushed: Promise<void>[] = []
    const change = (batch: WriteBatch, index: number): void => {
      for (let step = 0; step < 20; step++) {
        const key = keyOf(random(KEYS))
        batch.put('current', key, bytes(String(index)))
        expected.set(key, String(index))
      }
      if (random(3) > 0) return
      const first = random(KEYS)
      const range = { from: keyOf(first), to: keyOf(first + random(300)) }
      for (const key of batch.keys('current', range, KEYS)) {
        batch.delete('current', key)
        expected.delete(key)
      }
      // Nobody has to tell: who passes so many deleted keys remembers them.
      if (random(2) === 0) batch.emptied?.('current', range)
    }
    for (let index = 1; index <= 300; index++) {
      // One over several turns lies in an overlay of its own.
      if (index % 7 === 0) {
        const batch = backend.begin(index)
        change(batch, index)
        compare(batch, expected, random)
        batch.commit()
      } else backend.write(index, (batch) => change(batch, index))
      compare(backend, expected, random)
      // Read on while it goes to the file, too.
      if (index % 40 === 0) flushed.push(backend.flush())
      if (index % 90 === 0) await Promise.all(flushed)
      if (index % 50 !== 0) continue
      const snapshot = backend.snapshot()
      const then = new Map(expected)
      backend.write(++index, (batch) => change(batch, index))
      compare(snapshot, then, random)
      snapshot.close()
    }
    await Promise.all(flushed)
  })

  it('looks at none of the keys in between', () => {
    const asked: (readonly [string, string | null])[] = []
    const file = {
      ...NO_FILE,
      fill: (page: Page, _: Table, { from, to }: TableRange) => {
        asked.push([from, to])
        return page
      },
    }
    const memtable = new Memtable()
    memtable.begin(1, Number.POSITIVE_INFINITY)
    for (const key of ['b', 'k1', 'k2', 'k3', 'x']) memtable.set('current', key, key.length === 1 ? bytes(key) : null)
    memtable.emptied('current', { from: 'k', to: 'l' })
    const reader = new LayeredReader([memtable], file)
    expect(reader.keys('current', { from: 'a', to: null }, 10)).toEqual(['b', 'x'])
    expect(reader.keys('current', { from: 'k1', to: 'k9' }, 10)).toEqual([])
    expect(reader.keys('current', { from: 'a', to: null, reverse: true }, 10)).toEqual(['x', 'b'])
    expect(asked).toEqual([
      ['a', 'k'],
      ['l', null],
      ['l', null],
      ['a', 'k'],
    ])
  })

  it('passes the keys that were taken from the front of a queue once, in both directions', () => {
    const jobs = Array.from({ length: 1000 }, (_, at) => keyOf(at))
    const fileKeys = [...jobs, 'last']
    let passed = 0
    const file = {
      ...NO_FILE,
      fill: (page: Page, _: Table, { from, to, reverse }: TableRange) => {
        const found = fileKeys.filter((key) => key >= from && (to === null || key < to))
        page.addAll((reverse === true ? found.reverse() : found).slice(0, page.entriesLeft).map((key) => ({ key, value: bytes(key) })))
        passed += page.entries.length
        return page
      },
    }
    const memtable = new Memtable()
    memtable.begin(1, Number.POSITIVE_INFINITY)
    const reader = new LayeredReader([memtable], file)
    for (const [at, key] of jobs.entries()) {
      expect(reader.keys('current', { from: 'a', to: null }, 1)).toEqual([key])
      memtable.set('current', key, null)
      expect(reader.keys('current', { from: 'a', to: 'kz', reverse: true }, 1)).toEqual(jobs.slice(at + 1).slice(-1))
    }
    // Without the notes it would be half a million for each direction.
    expect(passed).toBeLessThan(30 * KEYS)
    memtable.set('current', keyOf(500), bytes('again'))
    expect(reader.keys('current', { from: 'a', to: 'kz', reverse: true }, 1)).toEqual([keyOf(500)])
    expect(reader.keys('current', { from: 'a', to: null }, 2)).toEqual([keyOf(500), 'last'])
  })
})
