import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import type { Span } from './footprint.js'
import { KeyIndex } from './key-index.js'

const keyOf = (at: number): string => String(at).padStart(3, '0')
const span: fc.Arbitrary<Span> = fc
  .tuple(fc.nat(60), fc.constantFrom(0, 0, 0, 0, 1, 5, 60))
  .map(([at, length]) => (length === 0 ? keyOf(at) : { from: keyOf(at), to: keyOf(at + length) }))
const KEYS = Array.from({ length: 120 }, (_, at) => keyOf(at))
const has = (spans: readonly Span[], key: string): boolean =>
  spans.some((one) => (typeof one === 'string' ? one === key : one.from <= key && key < one.to))

it('finds the latest earlier item that shares a key', async () => {
  const given = fc.array(fc.record({ spans: fc.array(span, { maxLength: 5 }), stays: fc.boolean() }), { maxLength: 60, size: 'max' })
  await fc.assert(
    fc.property(given, (records) => {
      const items = records.map((record, id) => ({ ...record, id, keys: KEYS.filter((key) => has(record.spans, key)) }))
      const index = new KeyIndex<(typeof items)[number]>()
      for (const item of items) index.add(item, item.spans)
      for (const item of items) if (!item.stays) index.remove(item, item.spans)
      for (const item of items) {
        const right = items.slice(0, item.id).filter(({ stays, spans }) => stays && item.keys.some((key) => has(spans, key)))
        expect(index.findBefore(item, item.spans)).toBe(right.at(-1))
      }
      for (const item of items) if (item.stays) index.remove(item, item.spans)
      expect([index.isEmpty, KEYS.flatMap((key) => index.itemsOf(key) ?? [])]).toEqual([true, []])
    }),
  )
})
