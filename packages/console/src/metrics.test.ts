import { describe, expect, it } from 'vitest'
import { parseMetrics, quantile, rate } from './metrics.js'

const histogram = (name: string, counts: readonly (readonly [string, number])[]): string =>
  counts.map(([bound, count]) => `${name}_bucket{le="${bound}"} ${count}`).join('\n')

describe('metrics', () => {
  it('parses metrics from the text format, ignoring comments and other lines', () => {
    const text = '# HELP a b\n# TYPE a counter\na 3\nb{role="leader",x="a b"} 0.5\nc_bucket{le="+Inf"} +Inf\n\nno metric here!\n'
    expect([...parseMetrics(text)]).toEqual([
      ['a', 3],
      ['b{role="leader",x="a b"}', 0.5],
      ['c_bucket{le="+Inf"}', Number.POSITIVE_INFINITY],
    ])
  })

  it("computes a counter's rate, unless the counter is missing or was reset", () => {
    const [before, now] = [parseMetrics('a 10\nb 5\n'), parseMetrics('a 30\nb 1\nc 2\n')]
    expect(['a', 'b', 'c', 'd'].map((name) => rate(before, now, name, 2))).toEqual([10, null, null, null])
  })
})

describe('quantiles', () => {
  const before = parseMetrics(
    histogram('t', [
      ['0.1', 100],
      ['0.2', 100],
      ['0.4', 100],
      ['+Inf', 100],
    ]),
  )

  it('computes a quantile from the samples between two scrapes, interpolating within the bucket', () => {
    const now = parseMetrics(
      histogram('t', [
        ['0.1', 100],
        ['0.2', 110],
        ['0.4', 110],
        ['+Inf', 110],
      ]),
    )
    expect(quantile(before, now, 't', 0.5)).toBeCloseTo(0.15)
    expect(quantile(before, now, 't', 0.99)).toBeCloseTo(0.199)
  })

  it('returns a null quantile without samples, and the last bucket bound for samples above it', () => {
    expect(quantile(before, before, 't', 0.5)).toBeNull()
    expect(quantile(before, before, 'other', 0.5)).toBeNull()
    const slow = parseMetrics(
      histogram('t', [
        ['0.1', 100],
        ['0.2', 100],
        ['0.4', 100],
        ['+Inf', 101],
      ]),
    )
    expect(quantile(before, slow, 't', 0.5)).toBe(0.4)
  })

  it('computes a quantile from all samples since a restart if the counts were reset', () => {
    const young = parseMetrics(
      histogram('t', [
        ['0.1', 4],
        ['0.2', 4],
        ['0.4', 4],
        ['+Inf', 4],
      ]),
    )
    expect(quantile(before, young, 't', 0.5)).toBeCloseTo(0.05)
  })
})
