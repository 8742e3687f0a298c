import { crc32 } from 'node:zlib'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { collidingKeys } from '../memtable/hash-index.test-support.js'
import { bufferFormat } from './format.js'
import { BUFFER_LIMITS } from './limits.js'
import { bufferPlan } from './plan.js'
import { BufferReader } from './reader.js'
import { changesTo } from './sorted-changes.test-support.js'
import { bufferWriter } from './writer.js'

/** One partition for all keys, in a map; by default each change is a block. */
function newBuffer(blockBytes = 1) {
  const records = new Map<string, Uint8Array>()
  const plan = bufferPlan({ ...BUFFER_LIMITS, runChanges: 2 }, { keys: () => 0, hasMoreKeys: () => true })
  const database = {
    getBinaryFast: records.get.bind(records),
    put: (name: string, stored: Uint8Array) => records.set(name, Uint8Array.from(stored)),
    remove: records.delete.bind(records),
  }
  const writer = bufferWriter(database, bufferFormat(crc32))
  const add = (keys: readonly string[], value: number): void => {
    const changes = changesTo(keys, Uint8Array.of(value))
    expect(writer.add(changes, (partitions) => plan.routes(partitions, changes, 'grow'), blockBytes)).toEqual([])
  }
  const reads: string[] = []
  const read = (name: string): Uint8Array | undefined => {
    reads.push(name)
    return records.get(name)
  }
  const reader = (other?: BufferReader) => new BufferReader(read, other)
  add(['\0', '\u00ff'], 0)
  return { records, writer, add, reads, reader }
}

it('keeps keys apart that have the same hash', () => {
  const { writer, add, reader } = newBuffer()
  const [one, other] = collidingKeys(writer.directory().partitions[0]?.seed ?? 0)
  add([one], 1)
  expect(reader().get(other)).toBeUndefined()
  add([other], 2)
  expect([reader().get(one)?.[0], reader().get(other)?.[0]]).toEqual([1, 2])
})

it('reads the record of a run once, no block for a key that is not there, and one for a key that is', () => {
  const { add, reads, reader } = newBuffer()
  const first = reader()
  first.get('a')
  add(['a', 'b'], 1)
  const second = reader(first)
  reads.length = 0
  expect([second.get('c'), second.get('b')?.[0], first.get('b')]).toEqual([undefined, 1, undefined])
  expect(reads).toEqual(['0/hashes/1', '0/block/3'])
})

it('reads only those blocks for a short range that have something of it', () => {
  const { add, reads, reader } = newBuffer(4000)
  for (let run = 1; run <= 9; run++)
    add(
      [1000, 1500, 1900].map((number) => `key/${number + 10 * run}`),
      run,
    )
  const within = (from: string, to: string): unknown[] => {
    reads.length = 0
    const found = [...reader().within({ from, to }, true)].map(({ key }) => key)
    return [found, reads.filter((name) => name.includes('block') && name !== '0/block/0')]
  }
  expect(within('key/1525', 'key/1535')).toEqual([['key/1530'], ['0/block/3']])
  expect(within('key/1531', 'key/1539')).toEqual([[], []])
  expect(within('key/1995', 'key/3')).toEqual([[], []])
  expect(within('key/2', 'key/3')).toEqual([[], []])
})

it('leaves nothing of a range out, also where ranks cannot tell keys apart', () => {
  const piece = fc.constantFrom('a', 'b', '\0', '\u00ff', '\0\0\0\0', 'aaaa')
  const key = fc.array(piece, { maxLength: 4 }).map((pieces) => `k${pieces.join('')}`)
  const runs = fc.array(fc.array(key, { minLength: 1, maxLength: 20 }), { maxLength: 4 })
  const ranges = fc.array(fc.record({ from: key, to: fc.option(key), reverse: fc.boolean() }), { minLength: 20 })
  const property = fc.property(fc.constantFrom(1, 60, 4000), runs, ranges, (blockBytes, runs, ranges) => {
    const { add, reader } = newBuffer(blockBytes)
    for (const [run, keys] of runs.entries()) add(keys, run)
    const newest = new Map([['\u00ff', 0], ...runs.flatMap((keys, run) => keys.map((key) => [key, run] as const))])
    for (const range of ranges) {
      const keys = [...newest.keys()].filter((key) => key >= range.from && (range.to === null || key < range.to)).sort()
      const found = [...reader().within(range, true)].map(({ key, value }) => [key, value?.[0]])
      expect(found).toEqual((range.reverse ? keys.reverse() : keys).map((key) => [key, newest.get(key)]))
    }
  })
  fc.assert(property)
})

it('finds nothing left of a partition that was taken, whose id is not used again', () => {
  const { records, writer, add, reader } = newBuffer()
  add(['a', 'b'], 1)
  const before = reader()
  before.get('a')
  writer.take(writer.directory().partitions)
  expect([...records.keys()]).toEqual(['directory'])
  add(['a', 'c'], 2)
  expect([reader(before).get('b'), reader(before).get('c')?.[0]]).toEqual([undefined, 2])
})
