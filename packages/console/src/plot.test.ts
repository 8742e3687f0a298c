import { describe, expect, it } from 'vitest'
import { nearestTo, pathOf, roundUp, xOf } from './plot.js'

const frame = { fromMs: 1000, toMs: 2000, top: 10, width: 100, height: 50 }

describe('a plot', () => {
  it('rounds the top of the y-axis up to 1, 2 or 5 times a power of ten', () => {
    expect([0, 1, 1.1, 3, 70, 200, 0.0003, 0.3].map(roundUp)).toEqual([1, 1, 2, 5, 100, 200, 0.0005, 0.5])
  })

  it('leaves gaps for missing values, and clamps values to the frame', () => {
    const at = (atMs: number, value: number | null) => ({ atMs, value })
    expect(pathOf([at(1000, 0), at(1250, 10), at(1500, null), at(1750, 20), at(1900, null)], frame)).toBe('M0 50L25 0M75 0h4')
    expect(pathOf([], frame)).toBe('')
    expect(xOf(frame, 1500)).toBe(50)
  })

  it('finds the point nearest to the pointer', () => {
    expect(nearestTo([{ atMs: 1 }, { atMs: 5 }, { atMs: 9 }], 6)).toEqual({ atMs: 5 })
    expect(nearestTo([], 6)).toBeNull()
  })
})
