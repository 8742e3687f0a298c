import { describe, expect, it } from 'vitest'
import { exactSettle } from '../world/exact-settle.js'
import { MeasuredCluster } from './measured-cluster.js'
import { measureGap, measureIdle } from './measures.js'

const settle = exactSettle(globalThis)
const HEARTBEAT_MS = 50

describe('leadership measurements', () => {
  it.each(['transfer', 'stop'] as const)('keeps the median write gap within two heartbeats when leadership ends by %s', async (how) => {
    const gaps: number[] = []
    for (let seed = 1; seed <= 9; seed++) {
      const { gapMs, moved } = await measureGap(seed, how, { settle })
      expect(moved, `seed ${seed}: npm run sim -- --measure transfer --from ${seed} --seeds 1`).toBe(true)
      gaps.push(gapMs)
    }
    gaps.sort((a, b) => a - b)
    expect(gaps[4]).toBeLessThanOrEqual(2 * HEARTBEAT_MS)
  })

  it('keeps the median write gap within three heartbeats when the leader is killed and its connections close', async () => {
    const gaps: number[] = []
    for (let seed = 1; seed <= 9; seed++) gaps.push((await measureGap(seed, 'kill', { settle })).gapMs)
    gaps.sort((a, b) => a - b)
    expect(gaps[4]).toBeLessThanOrEqual(3 * HEARTBEAT_MS)
  })

  it('holds no election during an idle hour on a lossy network', async () => {
    for (const seed of [1, 2]) {
      const { elections } = await measureIdle(seed, 60, { settle })
      expect(elections, `seed ${seed}: npm run sim -- --measure idle --from ${seed} --seeds 1`).toBe(0)
    }
  })

  it('measures a write gap from the last acknowledgement before the given time', async () => {
    const cluster = new MeasuredCluster(1, { size: 3, settle })
    await cluster.elected()
    expect(cluster.longestGapMs(0)).toBe(Infinity)
    cluster.answeredMs.push(10, 50, 60)
    expect(cluster.longestGapMs(45)).toBe(40)
  })
})
