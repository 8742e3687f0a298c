import { ManualClock } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { MemoryBackend } from '../backend/memory-backend.js'
import type { VersionReader } from '../mvcc/reader.js'
import { Pacing } from '../scheduling/pacing.js'
import { readInSlices } from './sliced-reads.js'
import type { Steps } from '../scheduling/steps.js'

const KEYS = ['a', 'b', 'c', 'd']

class Watched extends MemoryBackend {
  snapshots = 0

  override snapshot() {
    this.snapshots += 1
    return super.snapshot()
  }
}

function filled(): Watched {
  const backend = new Watched()
  backend.write(1, (batch) => {
    for (const key of KEYS) batch.put('current', key, new Uint8Array([1]))
  })
  return backend
}

/** Reads `count` keys, and yields between them. */
function* valuesOf(reader: VersionReader, count: number): Steps<number[]> {
  const values: number[] = []
  for (const key of KEYS.slice(0, count)) {
    if (values.length > 0) yield
    values.push(reader.tables.get('current', key)?.[0] ?? 0)
  }
  return values
}

describe('readInSlices', () => {
  it('takes no snapshot for a read that finishes in one step', async () => {
    const backend = filled()
    expect(await readInSlices(backend, new Pacing(null), (reader) => valuesOf(reader, 1))).toEqual([1])
    expect(backend.snapshots).toBe(0)
  })

  it('sees the state at the time of the call, although writes continue', async () => {
    const backend = filled()
    let nowMs = 0
    const clock = new ManualClock(0)
    // This clock advances 10 ms on every call, so each step ends a time slice.
    const pacing = new Pacing({
      now: () => (nowMs += 10),
      setTimer: (ms, run) => clock.setTimer(ms, run),
      defer: (run) => setImmediate(run),
    })
    let reported = 0
    const reading = readInSlices(backend, pacing, (reader) => valuesOf(reader, KEYS.length), { cancelled: null, working: () => reported++ })
    backend.write(2, (batch) => {
      for (const key of KEYS) batch.put('current', key, new Uint8Array([2]))
    })
    expect(await reading).toEqual([1, 1, 1, 1])
    expect(reported).toBe(2)
    expect(backend.snapshots).toBe(1)
    expect(backend.get('current', 'd')).toEqual(new Uint8Array([2]))
  })
})
