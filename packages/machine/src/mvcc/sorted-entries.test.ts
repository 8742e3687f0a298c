import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { KeyEntry } from '../model/key-record.js'
import { HELD_ENTRY_BYTES, SortedEntries } from './sorted-entries.js'

const entry = (key: string, version: number): KeyEntry => ({
  key,
  version,
  createRevision: 1,
  modRevision: 1,
  lease: 0n,
  value: new Uint8Array(version % 7),
})
const compare = (a: KeyEntry, b: KeyEntry): number => a.version - b.version || (a.key < b.key ? -1 : 1)

/** Sorts like a range scan: whenever the buffer is full, and at the end. */
function sorted(entries: readonly KeyEntry[], limit: number, step: () => number): SortedEntries {
  const all = new SortedEntries(compare, limit)
  const order = (): void => {
    for (let budget = step(); ; budget = step()) {
      const moved = all.order(budget)
      expect(moved).toBeLessThanOrEqual(budget)
      if (moved === 0) break
    }
    expect(all.isFull).toBe(false)
  }
  for (const each of entries) {
    all.add(each)
    if (all.isFull) order()
  }
  order()
  return all
}

describe('SortedEntries', () => {
  it('returns the first entries in order, for any step sizes', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.nat(1000), { maxLength: 3000, size: 'max' }),
        fc.oneof(fc.constant(Number.POSITIVE_INFINITY), fc.integer({ min: 1, max: 2000 })),
        fc.array(fc.integer({ min: 1, max: 500 }), { minLength: 1, maxLength: 10 }),
        (versions, limit, steps) => {
          const entries = versions.map((version, at) => entry(`k${at}`, version))
          let at = 0
          const found = sorted(entries, limit, () => steps[at++ % steps.length] ?? 1)
          const expected = [...entries].sort(compare).slice(0, limit)
          expect(found.entries).toEqual(expected)
          expect(found.isCut).toBe(entries.length > limit)
          expect(found.heldBytes).toBe(expected.reduce((sum, { key, value }) => sum + key.length + value.length + HELD_ENTRY_BYTES, 0))
        },
      ),
      { numRuns: 60, endOnFailure: true },
    )
  })

  it('holds at most about twice `limit` entries, for the best and the worst input order', () => {
    for (const direction of [1, -1]) {
      const all = new SortedEntries(compare, 1000)
      let limit = 0
      for (let at = 0; at < 50_000; at++) {
        all.add(entry(`k${at}`, 100_000 + direction * at))
        limit = Math.max(limit, all.heldBytes)
        while (all.isFull) all.order(64)
      }
      while (all.order(64) > 0) continue
      expect(limit / (HELD_ENTRY_BYTES + 12)).toBeLessThan(2 * 1000 + 4096 + 2)
      expect(all.entries).toHaveLength(1000)
      expect(all.entries[0]?.key).toBe(direction === 1 ? 'k0' : 'k49999')
    }
  })

  it("holds at most about twice the result's bytes, even if the entries are few and large", () => {
    const value = new Uint8Array(1024 * 1024)
    const all = new SortedEntries(compare, 100)
    let limit = 0
    for (let at = 0; at < 5000; at++) {
      all.add({ ...entry(`k${at}`, 5000 - at), value })
      limit = Math.max(limit, all.heldBytes)
      while (all.isFull) all.order(64)
    }
    expect(limit / value.length).toBeLessThan(2 * 100 + 32 + 2)
  })
})

it('sorting large entries does only a few comparisons per step', () => {
  const value = new Uint8Array(500_000)
  const keys = Array.from({ length: 300 }, (_, at) => String(1000 + ((at * 7) % 300)))
  const compared: number[] = [0]
  const sorted = new SortedEntries((a, b) => {
    compared.push((compared.pop() ?? 0) + 1)
    return a.key < b.key ? -1 : 1
  }, Number.POSITIVE_INFINITY)
  for (const key of keys) {
    sorted.add({ key, value, createRevision: 1, modRevision: 1, version: 1, lease: 0n })
    compared.push(0)
  }
  while (sorted.order(512) > 0) compared.push(0)
  expect(sorted.entries.map(({ key }) => key)).toEqual(keys.toSorted())
  expect(Math.max(...compared)).toBeLessThanOrEqual(2)
})
