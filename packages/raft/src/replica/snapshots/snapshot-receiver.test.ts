import { BalsaError } from '@balsa/util/internal'
import { beforeEach, describe, expect, it } from 'vitest'
import type { Input } from '../../core/effects.js'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import { SnapshotReceiver } from './snapshot-receiver.js'
import { configurationOf } from '../configuration.test-support.js'
import { metaOf } from '../scripted-core.test-support.js'
import { bytesOf } from '../word-list.test-support.js'
import { TestDisk } from '../../testing/core/test-disk.test-support.js'
import { TestStorage } from '../storage.test-support.js'

let clock: ManualClock
let storage: TestStorage
let inputs: Input[]
let failures: unknown[]
const hooks = {
  input: (input: Input): void => void inputs.push(input),
  failed: (error: unknown): void => void failures.push(error),
  track: (): void => undefined,
}

beforeEach(() => {
  clock = new ManualClock()
  storage = new TestStorage(new TestDisk(configurationOf(3)))
  inputs = []
  failures = []
})

describe('receiver', () => {
  const chunk = (offset: number, text: string, done = false) => ({ meta: metaOf(4), offset, data: bytesOf(text), done })

  it('the receiver stores one chunk at a time, in order', async () => {
    let inFlight = 0
    let peak = 0
    const offsets: number[] = []
    storage.receive = async (_meta, offset) => {
      peak = Math.max(peak, ++inFlight)
      offsets.push(offset)
      await Promise.resolve()
      inFlight--
      return offset === 10 ? 'complete' : offset + 5
    }
    const receiver = new SnapshotReceiver(storage, hooks)
    for (const offset of [0, 5, 10]) receiver.store(chunk(offset, 'xxxxx', offset === 10))
    await clock.advanceAsync(0)
    expect(peak).toBe(1)
    expect(offsets).toEqual([0, 5, 10])
    expect(inputs).toEqual([
      { type: 'chunkStored', meta: metaOf(4), nextOffset: 5 },
      { type: 'chunkStored', meta: metaOf(4), nextOffset: 10 },
      { type: 'snapshotReceived', meta: metaOf(4) },
    ])
  })

  it('the receiver drops chunks while its queue is full, and accepts them again once it drains', async () => {
    let open = (): void => undefined
    const gate = new Promise<void>((resolve) => (open = resolve))
    let stored = 0
    storage.receive = async () => {
      await gate
      stored++
      return 0
    }
    const receiver = new SnapshotReceiver(storage, hooks)
    for (let i = 0; i < 100; i++) receiver.store(chunk(0, 'x'))
    open()
    await clock.advanceAsync(0)
    expect(stored).toBeLessThan(20)
    const before = stored
    receiver.store(chunk(0, 'x'))
    await clock.advanceAsync(0)
    expect(stored).toBe(before + 1)
  })

  it('the receiver keeps a whole window of small chunks, and no more', async () => {
    let stored = 0
    storage.receive = async () => ++stored
    const receiver = new SnapshotReceiver(storage, hooks, null, 128)
    for (let i = 0; i < 100; i++) receiver.store(chunk(2 * i, 'xy'))
    await clock.advanceAsync(0)
    // The first chunk does not wait.
    expect(stored).toBe(1 + 64)
  })

  it('the receiver drops the chunks that wait behind a complete snapshot', async () => {
    const stored: number[] = []
    storage.receive = async ({ index }) => (stored.push(index), 'complete')
    const receiver = new SnapshotReceiver(storage, hooks)
    receiver.store(chunk(0, 'x', true))
    receiver.store({ ...chunk(0, 'y'), meta: metaOf(9) })
    await clock.advanceAsync(0)
    expect(stored).toEqual([4])
  })

  it('the receiver fails on a disk error, and reports nothing after it stops', async () => {
    storage.receive = () => Promise.reject(new BalsaError('DISK_FULL', 'no space'))
    new SnapshotReceiver(storage, hooks).store(chunk(0, 'x'))
    await clock.advanceAsync(0)
    expect(failures).toHaveLength(1)
    storage.receive = async () => 1
    const receiver = new SnapshotReceiver(storage, hooks)
    receiver.store(chunk(0, 'x'))
    receiver.stop()
    await clock.advanceAsync(0)
    expect(inputs).toEqual([])
  })
})
