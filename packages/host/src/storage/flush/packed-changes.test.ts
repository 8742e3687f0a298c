import { TABLES } from '@balsa/kv'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { withChecksum } from '../lmdb/checksum.js'
import { Unit } from '../memtable/memtable.js'
import { canPack, completeChecksums, inOrder, type PackedTable, packChanges, unpackChanges } from './packed-changes.js'
import { NO_MARKER } from '../memtable/slab.js'

describe('packChanges', () => {
  it('puts table, kind, key and value of every change one behind the other', () => {
    const unit = new Unit(1)
    unit.add('current', 'key\u00ff', Uint8Array.of(7, 8))
    unit.add('history', 'x'.repeat(300), null)
    unit.add('meta', 'm', new Uint8Array(0))
    const head = (table: (typeof TABLES)[number], kind: number, keyBytes: number, valueBytes: number): number[] => [
      TABLES.indexOf(table),
      kind,
      keyBytes & 0xff,
      keyBytes >>> 8,
      valueBytes,
      0,
      0,
      0,
    ]
    const piece = packChanges(unit)
    completeChecksums(piece)
    expect([...piece]).toEqual([
      ...head('current', 0, 4, 6),
      ...[107, 101, 121, 255],
      ...withChecksum('key\u00ff', Uint8Array.of(7, 8)),
      ...head('history', 1, 300, 0),
      ...Array.from({ length: 300 }, () => 120),
      ...head('meta', 0, 1, 4),
      109,
      ...withChecksum('m', new Uint8Array(0)),
    ])
  })

  it('is undone by unpackChanges, table by table, and put into the order of the keys: of several changes of one the last', () => {
    const unit = new Unit(1)
    const keys = ['kc', 'k', 'kb\u00ff', 'k'.repeat(300), 'kb', 'kc', 'ka1234567', 'ka123456', 'k\0', 'kc']
    for (const [at, key] of keys.entries()) unit.add('history', key, Uint8Array.of(at))
    unit.add('current', 'a', new Uint8Array(70_000))
    const pieces = [packChanges(unit), packChanges(unit)]
    const unpacked = unpackChanges(pieces, TABLES.length)
    expect(unpacked.map(({ starts }) => starts.length)).toEqual(TABLES.map((table) => ({ history: 20, current: 2 })[table as string] ?? 0))
    const ordered = unpacked.filter(({ starts }) => starts.length === 20).flatMap((history) => [...inOrder(history)])
    expect(ordered.map((change) => keys[change % 10])).toEqual([...new Set(keys)].sort((a, b) => (a < b ? -1 : 1)))
    // All of the second piece; of one key the last of three.
    expect(Math.min(...ordered)).toBe(11)
    expect(ordered).toContain(19)
  })

  it('is put into order wherever keys begin to differ, and however many are alike for long', () => {
    const part = fc.constantFrom('\0', 'a', 'b', '\u00ff', 'same-for-long')
    const key = fc.array(part, { minLength: 1, maxLength: 4 }).map((parts) => parts.join(''))
    const property = fc.property(fc.constantFrom('', 'common/'), fc.array(key, { maxLength: 100, size: 'max' }), (prefix, keys) => {
      const unit = new Unit(1)
      for (const each of keys) unit.add('current', prefix + each, null)
      const [table] = unpackChanges([packChanges(unit)], 1) as [PackedTable]
      const expected = [...new Set(keys)].sort((a, b) => (a < b ? -1 : 1)).map((each) => keys.lastIndexOf(each))
      expect([...inOrder(table)]).toEqual(expected)
    })
    fc.assert(property)
  })

  it('leaves alone what counts on its order', () => {
    const long = new Unit(1)
    long.add('current', 'k'.repeat(1978), null)
    const marker = new Unit(1)
    marker.note('current', 'k', NO_MARKER)
    expect([canPack(long), canPack(marker), canPack(new Unit(1))]).toEqual([false, false, true])
  })
})
