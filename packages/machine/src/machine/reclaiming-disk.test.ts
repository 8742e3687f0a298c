import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { MemoryBackend } from '../backend/memory-backend.js'
import { reclaimingDisk } from './reclaiming-disk.js'

it.each([
  ['is not running', () => null, 0],
  ['ends', (nowMs: number) => (nowMs < 3000 ? String(nowMs) : null), 3000],
  ['stalls', () => '', 2000],
])('delays `defragment` only while compacted blocks are being removed (the removal %s)', async (_, position, expectedMs) => {
  const clock = new ManualClock()
  const times: number[] = []
  const backend = Object.assign(new MemoryBackend(), { defragment: async () => void times.push(clock.now()) })
  await clock.settled(Promise.resolve(reclaimingDisk(backend, clock, () => position(clock.now())).defragment?.()))
  expect(times).toEqual([expectedMs])
})
