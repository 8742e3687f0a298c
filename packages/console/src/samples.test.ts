import { describe, expect, it } from 'vitest'
import { parseMetrics } from './metrics.js'
import { Samples } from './samples.js'

const metrics = (commands: number, more = '') => parseMetrics(`balsa_applied_commands_total ${commands}\n${more}`)

describe('samples', () => {
  it('computes a sample from two consecutive scrapes', () => {
    const samples = new Samples()
    samples.add(0, metrics(10))
    expect(samples.all).toEqual([])
    samples.add(2000, metrics(30, 'balsa_commit_index 9\nbalsa_applied_index 7\nbalsa_event_loop_delay_seconds{quantile="p99"} 0.002\n'))
    expect(samples.all).toHaveLength(1)
    expect(samples.all[0]).toMatchObject({
      atMs: 2000,
      values: { writes: 10, reads: null, commitMedian: null, unapplied: 2, loopSlow: 0.002 },
    })
  })

  it('leaves a gap after a pause or a restart, and keeps at most 900 samples', () => {
    const samples = new Samples()
    samples.add(0, metrics(10))
    samples.add(60_000, metrics(20))
    expect(samples.all).toEqual([])
    samples.add(61_000, metrics(1))
    expect(samples.all[0]?.values.writes).toBeNull()
    samples.add(600_000, metrics(500, 'balsa_follower_lag_entries 3\n'))
    expect(samples.all.at(-1)).toMatchObject({ atMs: 600_000, values: { writes: null, followerLag: null } })
    for (let at = 0; at < 2000; at++) samples.add(602_000 + at * 1000, metrics(at))
    expect(samples.all).toHaveLength(900)
  })

  it('adds a mark at each leader or term change, and drops marks older than the oldest sample', () => {
    const samples = new Samples()
    samples.lead(0, 1, 'n1')
    samples.lead(1, 1, 'n1')
    samples.lead(2, 2, null)
    samples.lead(3, 2, 'n2')
    expect(samples.marks.map(({ text }) => text)).toEqual(['term 2: no leader', 'term 2: n2 leads'])
    samples.add(5, metrics(1))
    samples.add(6, metrics(1))
    expect(samples.marks).toEqual([])
  })
})
