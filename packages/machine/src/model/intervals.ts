import type { Bounds } from './key-range.js'

/** A set of keys as sorted ranges that neither overlap nor touch, so adjacent permissions combine. */
export type Intervals = readonly Bounds[]

export function merged(all: readonly Bounds[]): Intervals {
  const result: Bounds[] = []
  for (const next of [...all].sort((a, b) => (a.from < b.from ? -1 : a.from > b.from ? 1 : 0))) {
    if (next.to !== null && next.to <= next.from) continue
    const last = result.at(-1)
    if (last === undefined || (last.to !== null && last.to < next.from)) result.push(next)
    else if (last.to !== null && (next.to === null || next.to > last.to)) result[result.length - 1] = { from: last.from, to: next.to }
  }
  return result
}

/** Whether the set contains the whole range. An empty range is always covered. */
export function covers(intervals: Intervals, { from, to }: Bounds): boolean {
  if (to !== null && to <= from) return true
  const found = lastFrom(intervals, from)
  return found !== undefined && (found.to === null || (to !== null && to <= found.to))
}

/** The last interval that starts at or before the key. */
export function lastFrom(intervals: Intervals, from: string): Bounds | undefined {
  let [low, high] = [0, intervals.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((intervals[middle] as Bounds).from <= from) low = middle + 1
    else high = middle
  }
  return intervals[low - 1]
}
