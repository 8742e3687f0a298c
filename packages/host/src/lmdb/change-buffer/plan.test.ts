import { describe, expect, it } from 'vitest'
import { firstWhere } from '../first-where.js'
import type { Partition } from './format.js'
import { BUFFER_LIMITS, type BufferCourse } from './limits.js'
import { bufferPlan } from './plan.js'
import type { SortedChanges } from './sorted-changes.js'
import { changesTo } from './sorted-changes.test-support.js'

const LIMITS = { ...BUFFER_LIMITS, mostChanges: 100, runChanges: 4, manyRuns: 3, mostRuns: 5, mostDeletions: 2, mergedChanges: 50 }
const keyOf = (at: number): string => String(at).padStart(6, '0')

/** The table has every number as a key. */
const planFor = (keys = 1_000_000) =>
  bufferPlan(LIMITS, { keys: () => keys, hasMoreKeys: (from, to, than) => Number(to) - Number(from) > than }, firstWhere)

const changesOf = (keys: readonly number[], value: Uint8Array | null = new Uint8Array(20)): SortedChanges =>
  changesTo(keys.map(keyOf), value)
const DELETION = null

function partition(id: number, first: number, held: Partial<Partition> = {}): Partition {
  return { id, seed: 0, first: keyOf(first), last: keyOf(first + 99), runs: 1, blocks: 1, changes: 20, deletions: 0, bytes: 0, ...held }
}

describe('routes', () => {
  const routes = (partitions: readonly Partition[], changes: SortedChanges, course: BufferCourse = 'grow'): string[] =>
    planFor()
      .routes(partitions, changes, course)
      .map(({ from, to, target }) => `${from}-${to} ${typeof target === 'string' ? target : target.id}`)
  const scattered = [100, 200, 300, 400]

  it('lead scattered changes to new partitions, and those that share pages to the table', () => {
    expect(routes([], changesOf([1, 2, 3, 4, ...scattered]))).toEqual(['0-4 table', '4-8 new partition'])
  })

  it('begin no partition under light load, for large values, or for many deletions', () => {
    expect(routes([], changesOf(scattered), 'shrink')).toEqual(['0-4 table'])
    expect(routes([], changesOf(scattered, new Uint8Array(2000)))).toEqual(['0-4 table'])
    expect(routes([], changesOf(scattered, DELETION))).toEqual(['0-4 table'])
  })

  it.each(['grow', 'shrink'] as const)('lead every key of a partition to it, also its first and its last: %s', (course) => {
    expect(routes([partition(7, 100)], changesOf([99, 100, 199, 200]), course)).toEqual(['0-1 table', '1-3 7', '3-4 table'])
  })

  it('begin no partition across another one', () => {
    expect(routes([partition(7, 1000)], changesOf([100, 200, 2000, 3000]))).toEqual(['0-2 new partition', '2-4 new partition'])
  })
})

describe('merges', () => {
  const five = [3, 4, 0, 1, 2].map((id, at) => partition(id, 100 * at))
  const merges = (partitions: readonly Partition[], changes: SortedChanges, course: BufferCourse, keys?: number): number[][] =>
    planFor(keys)
      .merges(partitions, changes, course)
      .map((merged) => merged.map(({ id }) => id))

  it('make room for what comes, the oldest first; a small table has less', () => {
    const everywhere = changesOf([1, 101, 201, 301, 401])
    expect(merges(five.slice(0, 4), everywhere, 'grow')).toEqual([])
    expect(merges(five, everywhere, 'grow')).toEqual([[0]])
    expect(merges(five, everywhere, 'grow', 8 * 80)).toEqual([[0, 1]])
  })

  it('take the oldest of those to which nothing comes, though there is room and the load is heavy', () => {
    expect(merges(five.slice(0, 4), changesOf([201, 301]), 'grow')).toEqual([[3]])
  })

  it('take a part under light load, and all when told to, in transactions that LMDB can hold', () => {
    expect(merges(five, changesOf([]), 'shrink')).toEqual([[0, 1], [2]])
    expect(merges(five, changesOf([]), 'empty')).toEqual([[0, 1], [2, 3], [4]])
  })

  it('take what is too much little by little', () => {
    expect(merges(five, changesOf([1, 101, 201, 301, 401]), 'grow', 8 * 10)).toEqual([[0, 1]])
  })

  it('take those of many runs first, also where there is room, and those little by little too', () => {
    const withMany = (ids: readonly number[]): Partition[] =>
      five.slice(0, 4).map((one) => (ids.includes(one.id) ? { ...one, runs: LIMITS.manyRuns } : one))
    const everywhere = changesOf([1, 101, 201, 301])
    expect(merges(withMany([4]), everywhere, 'grow')).toEqual([[4]])
    expect(merges(withMany([1, 3, 4]), everywhere, 'grow')).toEqual([[1, 3]])
  })

  it.each([{ runs: 5 }, { changes: 50 }, { deletions: 2 }])('take a young partition that is full: %o', (held) => {
    expect(merges([partition(0, 0), partition(1, 100, held)], changesOf([50, 150], DELETION), 'grow')).toEqual([[1]])
  })
})
