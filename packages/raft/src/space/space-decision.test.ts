import { expect, it } from 'vitest'
import {
  decideSpace,
  NO_MEMORY,
  pollDelayMs,
  type ReportedBytes,
  type SpaceNeed,
  type SpaceSample,
  wantsReserve,
} from './space-decision.js'

/** A store of 40 MiB with 30 MiB of history, which holds its reserve of 20 MiB. One byte stands for a MiB. */
const STORE = { atMs: 0, disk: 'writable', fileBytes: 40, logBytes: 0, historyBytes: 30, heldBytes: 20, mibBytes: 1 } as const
const FULL = { disk: 'full', heldBytes: 0 } as const
const GROWN = { fileBytes: 70, historyBytes: 60 }

const sample = (atSeconds: number, free: ReportedBytes, more: Partial<SpaceSample> = {}): SpaceSample => ({
  ...STORE,
  atMs: 1000 * atSeconds,
  free: { data: free, state: free, log: free },
  ...more,
})
const eachSecond = (from: number, to: number, free: ReportedBytes, more: Partial<SpaceSample> = {}): SpaceSample[] =>
  Array.from({ length: to - from + 1 }, (_, at) => sample(from + at, free, more))
const LONG_SHORTAGE = [sample(0, 80), ...eachSecond(1, 31, 20, FULL)]

it.each<[string, SpaceSample[], Partial<SpaceNeed>]>([
  ['an ample disk', [sample(0, 5000)], { lacksRoom: false, garbageBytes: Infinity }],
  ['a low disk with room for the history', [sample(0, 80)], { lacksRoom: false, garbageBytes: 80 }],
  ['a start with more history than free space', [sample(0, 25)], { lacksRoom: true, helps: true }],
  ['a start on a full disk', [sample(0, 5000, FULL)], { lacksRoom: true, garbageBytes: 4 }],
  ['a start without a report', [sample(0, 'unknown')], { lacksRoom: false, garbageBytes: Infinity }],
  ['a report of 0 while writes succeed', eachSecond(0, 60, 0), { lacksRoom: false }],
  ["the store's own growth", [sample(0, 80), sample(1, 50, GROWN)], { lacksRoom: true, helps: true }],
  [
    'its own growth, with a report of 0 before a write fails',
    [sample(0, 30), sample(1, 0, GROWN), sample(2, 20, { ...GROWN, ...FULL })],
    { lacksRoom: true },
  ],
  ['another program, for 29 s', [sample(0, 80), ...eachSecond(1, 30, 20, FULL)], { lacksRoom: false }],
  ['another program, for 30 s', LONG_SHORTAGE, { lacksRoom: true, helps: true }],
  ['one sample after a suspension', [sample(0, 80), sample(600, 1)], { lacksRoom: false }],
  ['a lasting shortage that returns', [...LONG_SHORTAGE, sample(32, 80), sample(40, 20, FULL)], { lacksRoom: true }],
  ['a new shortage after 30 s with room', [...LONG_SHORTAGE, sample(32, 80), sample(70, 20, FULL)], { lacksRoom: false }],
  ['a history that is too small to matter', [sample(0, 2, { historyBytes: 3 })], { lacksRoom: true, helps: false }],
  ['a history that cannot bring the reserve back', [sample(0, 12, { ...FULL, historyBytes: 6 })], { helps: false }],
  ['a full log volume', [sample(0, 900, { ...FULL, free: { data: 900, state: 900, log: 0 } })], { helps: false }],
  ['writes that stay blocked', [sample(0, 0, { disk: 'stuck' })], { helps: false, garbageBytes: Infinity }],
])('decides on %s', (_, samples, expected) => {
  let decided: ReturnType<typeof decideSpace> | undefined
  for (const each of samples) decided = decideSpace(decided?.memory ?? NO_MEMORY, each)
  expect(decided?.need).toMatchObject(expected)
})

it.each<[ReportedBytes, Partial<SpaceSample>, number, boolean]>([
  [5000, { fileBytes: 1 }, 1000, false],
  [5000, {}, 1000, true],
  [500, { fileBytes: 1 }, 250, true],
  [10, {}, 50, true],
  [0, { fileBytes: 1 }, 200, true],
  ['unknown', { fileBytes: 1 }, 200, true],
  [5000, { ...FULL, fileBytes: 1 }, 50, true],
])('with %s MiB free and %j, polls in %i ms and wants a reserve: %s', (free, more, delayMs, wants) => {
  expect([pollDelayMs(sample(0, free, more)), wantsReserve(sample(0, free, more))]).toEqual([delayMs, wants])
})
