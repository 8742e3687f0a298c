import { crc32 } from 'node:zlib'
import { expect, it } from 'vitest'
import { firstWhere } from '../first-where.js'
import { Unit } from '../generation.js'
import { hashKey } from '../hash-index.js'
import { collidingKeys } from '../hash-index.test-support.js'
import { packChanges } from '../packed-changes.js'
import { bufferFormat } from './format.js'
import { BUFFER_LIMITS } from './limits.js'
import { bufferPlan } from './plan.js'
import { BufferReader } from './reader.js'
import { bufferWriter } from './writer.js'

/** One partition for all keys, in a map; each change is a block. */
function newBuffer() {
  const records = new Map<string, Uint8Array>()
  const database = { getBinaryFast: records.get.bind(records), put: records.set.bind(records), remove: records.delete.bind(records) }
  const plan = bufferPlan({ ...BUFFER_LIMITS, runChanges: 2 }, { keys: () => 0, hasMoreKeys: () => true }, firstWhere)
  const writer = bufferWriter(database, bufferFormat(crc32, hashKey), plan, 1)
  const add = (keys: readonly string[], value: number): void => {
    const packed = keys.map((key) => {
      const unit = new Unit(0)
      unit.add('current', key, Uint8Array.of(value))
      return packChanges(unit) as Uint8Array
    })
    expect(writer.add({ keys, packed }, 'grow')).toEqual([])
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
  expect(reads).toEqual(['0/run/1', '0/block/3'])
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
