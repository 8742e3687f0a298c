/**
 * npm run sim -- --measure transfer | failover | idle: measures the write outage of a leader change, and counts unnecessary elections. It
 * uses production defaults in virtual time; see packages/sim/src/measure.
 */
import { DEFAULT_HEARTBEAT_INTERVAL_MS } from '@balsa/raft/internal'
import { measureGap, measureIdle } from '../../packages/sim/dist/tools.js'
import { exactSettle } from '../../packages/sim/dist/world/exact-settle.js'
import type { LeadershipEnd } from '../../packages/sim/src/tools.js'

const settle = exactSettle(globalThis)

const at = (sorted: readonly number[], share: number) =>
  sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? Number.NaN
const text = (ms: number) => `${ms.toFixed(1)} ms`

async function printGap(how: LeadershipEnd, title: string, seeds: number, from: number) {
  const gaps: number[] = []
  let stayed = 0
  for (let seed = from; seed < from + seeds; seed++) {
    const { gapMs, moved } = await measureGap(seed, how, { settle })
    gaps.push(gapMs)
    if (!moved) stayed++
  }
  const sorted = gaps.sort((a, b) => a - b)
  const median = at(sorted, 0.5)
  console.log(
    `${title}: time without writes, median ${text(median)}, 90 % ${text(at(sorted, 0.9))}, 99 % ${text(at(sorted, 0.99))}, longest ${text(at(sorted, 1))}; ${seeds} seeds from ${from}, ${stayed} without a new leader`,
  )
  return median
}

/** @returns whether the goal was met */
export async function printTransfer(seeds: number, from: number): Promise<boolean> {
  const limit = 2 * DEFAULT_HEARTBEAT_INTERVAL_MS
  const medians = [
    await printGap('transfer', 'transfer by command', seeds, from),
    await printGap('stop', 'graceful stop of the leader', seeds, from),
  ]
  console.log(`goal: a median of at most two heartbeats, ${limit} ms`)
  return medians.every((median) => median <= limit)
}

export async function printFailover(seeds: number, from: number): Promise<boolean> {
  return (await printGap('kill', 'death of the leader', seeds, from)) <= 400
}

/** @returns whether no election occurred */
export async function printIdle(seeds: number, from: number): Promise<boolean> {
  let elections = 0
  let preVotes = 0
  for (let seed = from; seed < from + seeds; seed++) {
    const report = await measureIdle(seed, 60, { settle })
    elections += report.elections
    preVotes += report.preVotes
  }
  console.log(
    `idle: ${seeds} times one hour, 5 % of the messages lost, 20 ms jitter: ${elections} unneeded elections, ${preVotes} pre-votes`,
  )
  return elections === 0
}
