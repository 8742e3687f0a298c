import { expect, it } from 'vitest'
import { ManualClock } from '../index.js'
import type { PeerState } from './cluster-view.js'
import { awaitDecision } from './probe-loop.js'

const DOWN: PeerState = { type: 'unreachable', reason: 'refused' }
const UP: PeerState = { type: 'undecided', clusterId: 1 }

/** Waits for a peer that starts at `startsAtMs`, but no longer than `limitMs`. Returns the times of the probes and of the decision. */
async function wait(startsAtMs: number, limitMs = Infinity) {
  const clock = new ManualClock()
  const beganAtMs = clock.now()
  const elapsedMs = (): number => clock.now() - beganAtMs
  const probes: number[] = []
  const probe = async (): Promise<PeerState> => {
    probes.push(elapsedMs())
    return elapsedMs() < startsAtMs ? DOWN : UP
  }
  const decided = awaitDecision({ clock, probe, peers: [{ name: 'b', address: 'b:1' }] }, ([peer]) => ({
    afterMs: peer?.state === UP ? 0 : limitMs,
    reason: '',
  })).then(elapsedMs)
  for (const endMs = Math.min(startsAtMs, limitMs) + 2000; elapsedMs() < endMs;) await clock.advanceAsync(50)
  return { probes, decidedAtMs: await decided }
}

it('probes a peer that stays away once a second', async () => {
  const { probes } = await wait(40_000)
  expect(probes.filter((atMs) => atMs >= 30_000 && atMs < 40_000).length).toBeLessThanOrEqual(10)
})

it.each([
  [1900, 150],
  [10_000, 550],
  [40_000, 1050],
])('notices a peer that starts after %i ms within %i ms', async (startsAtMs, withinMs) => {
  expect((await wait(startsAtMs)).decidedAtMs - startsAtMs).toBeLessThanOrEqual(withinMs)
})

it('ends a long wait on a fresh response', async () => {
  const { probes, decidedAtMs } = await wait(Infinity, 40_500)
  expect(decidedAtMs - (probes.at(-1) ?? 0)).toBeLessThanOrEqual(150)
})
