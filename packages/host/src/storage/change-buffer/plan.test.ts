import { describe, expect, it } from 'vitest'
import type { Partition } from './format.js'
import { BUFFER_LIMITS, type BufferCourse, type BufferLimits, whileShared } from './limits.js'
import { bufferPlan } from './plan.js'
import type { SortedChanges } from './sorted-changes.js'
import { changesTo } from './sorted-changes.test-support.js'

const LIMITS = { ...BUFFER_LIMITS, mostChanges: 100, runChanges: 4, manyRuns: 3, mostRuns: 5, mostDeletions: 2, mergedChanges: 50 }
const keyOf = (at: number): string => String(at).padStart(6, '0')

/** The table has every number as a key. */
const planFor = (keys = 1_000_000, limits: BufferLimits = LIMITS) =>
  bufferPlan(limits, { keys: () => keys, hasMoreKeys: (from, to, than) => Number(to) - Number(from) > than })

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

describe('under lasting load, with the limits of a member', () => {
  const KEYS = 10_000_000
  const nameOf = (at: number): string => String(Math.floor(at)).padStart(8, '0')

  /** To keys all over the table, other ones in each job. */
  const scattered = (count: number, job: number): SortedChanges => ({
    ...changesOf([]),
    count,
    keyAt: (at) => nameOf(((at + ((job * 0.618) % 1)) * KEYS) / count),
    bytesIn: ({ from, to }) => 300 * (to - from),
    deletionsIn: () => 0,
  })

  /** What each job has merged. */
  function mergedBy(limits: BufferLimits, jobs: readonly number[]): Partition[][] {
    const plan = planFor(KEYS, limits)
    let partitions: Partition[] = []
    let nextId = 0
    return jobs.map((count, job) => {
      const changes = scattered(count, job)
      const merged = plan.merges(partitions, changes, 'grow').flat()
      partitions = partitions.filter((one) => !merged.includes(one))
      for (const { target, from, to } of plan.routes(partitions, changes, 'grow')) {
        if (target === 'new partition')
          partitions.push(partition(nextId++, 0, { first: changes.keyAt(from), last: changes.keyAt(to - 1), changes: to - from }))
        else if (target !== 'table') Object.assign(target, { runs: target.runs + 1, changes: target.changes + to - from })
      }
      partitions.sort((a, b) => Number(a.first) - Number(b.first))
      return merged
    })
  }

  describe.each([
    { when: 'as usual', limits: BUFFER_LIMITS },
    { when: 'while the file is sent', limits: whileShared(BUFFER_LIMITS) },
  ])('no job holds up writes with the merges of many: $when', ({ limits }) => {
    it.each([
      { load: 'even', changesOfJob: () => 47_000 },
      { load: 'light at first, which makes few partitions', changesOfJob: (job: number) => (job === 0 ? 10_000 : 65_000) },
      { load: 'of small jobs, which fill partitions by their runs', changesOfJob: (job: number) => (job === 0 ? 65_000 : 10_000) },
      { load: 'very light at first', changesOfJob: (job: number) => (job === 0 ? 5000 : 47_000) },
      { load: 'heavy at first, which makes many', changesOfJob: (job: number) => (job === 0 ? 65_000 : 33_000) },
      { load: 'changing', changesOfJob: (job: number) => 5000 + (((job + 3) * 17_000) % 60_000) },
    ])('$load', ({ changesOfJob }) => {
      const jobs = Array.from({ length: 300 }, (_, job) => changesOfJob(job))
      const most = Math.max(...mergedBy(limits, jobs).map((merged) => merged.reduce((sum, one) => sum + one.changes, 0)))
      expect(most).toBeGreaterThan(0)
      expect(most).toBeLessThan(3 * limits.mergedChanges)
    })
  })

  it('partitions that are spread out are merged late: each merge makes a file that is being sent longer', () => {
    const limits = whileShared(BUFFER_LIMITS)
    const jobs = Array.from({ length: 300 }, () => 47_000)
    const later = mergedBy(limits, jobs).slice(150).flat()
    expect(later.reduce((sum, { runs }) => sum + runs, 0) / later.length).toBeGreaterThan(0.8 * limits.mostRuns)
  })
})
