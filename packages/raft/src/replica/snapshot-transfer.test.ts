import { beforeEach, describe, expect, it } from 'vitest'
import type { Input } from '../core/effects.js'
import { BalsaError } from '../base/errors.js'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { asMemberId } from '../base/types.js'
import { SnapshotReceiver, SnapshotSender } from './snapshot-transfer.js'
import { configurationOf } from './configuration.test-support.js'
import { metaOf } from './scripted-core.test-support.js'
import { bytesOf } from './word-list.test-support.js'
import { TestDisk } from '../testing/core/test-disk.test-support.js'
import { TestStorage } from './storage.test-support.js'

let clock: ManualClock
let storage: TestStorage
let inputs: Input[]
let failures: unknown[]
const hooks = {
  input: (input: Input): void => void inputs.push(input),
  failed: (error: unknown): void => void failures.push(error),
  track: (): void => undefined,
  wholeInsteadOf: (): Promise<never> | null => whole,
}
let whole: Promise<never> | null
const peer = asMemberId(2)

beforeEach(() => {
  clock = new ManualClock()
  storage = new TestStorage(new TestDisk(configurationOf(3)))
  inputs = []
  failures = []
  whole = null
})

describe('sender', () => {
  it('the sender reads a snapshot in chunks and marks the last one', async () => {
    const sender = new SnapshotSender(storage, clock, Infinity, hooks)
    storage.disk.writeSnapshot(metaOf(4), [bytesOf('0123456789')])
    sender.read({ peer, meta: metaOf(4), offset: 0, maxBytes: 6, stored: 0 })
    await clock.advanceAsync(0)
    sender.read({ peer, meta: metaOf(4), offset: 6, maxBytes: 6, stored: 0 })
    await clock.advanceAsync(0)
    expect(inputs).toEqual([
      { type: 'snapshotRead', peer, meta: metaOf(4), offset: 0, data: bytesOf('012345'), done: false },
      { type: 'snapshotRead', peer, meta: metaOf(4), offset: 6, data: bytesOf('6789'), done: true },
    ])
  })

  it('requests the full state once if the snapshot is only a reference', async () => {
    const sender = new SnapshotSender(storage, clock, Infinity, hooks)
    storage.disk.writeSnapshot(metaOf(4), [bytesOf('reference')])
    whole = Promise.reject(new Error('not now'))
    for (let time = 0; time < 3; time++) sender.read({ peer, meta: metaOf(4), offset: 0, maxBytes: 6, stored: 0 })
    await clock.advanceAsync(0)
    expect(inputs).toEqual([{ type: 'snapshotReadFailed', peer }])
    expect(failures).toEqual([])
  })

  it('the sender limits its total rate across all peers', async () => {
    const sender = new SnapshotSender(storage, clock, 100, hooks)
    storage.disk.writeSnapshot(metaOf(4), [bytesOf('0123456789')])
    for (const id of [2, 3, 4]) sender.read({ peer: asMemberId(id), meta: metaOf(4), offset: 0, maxBytes: 10, stored: 0 })
    await clock.advanceAsync(150)
    expect(inputs).toHaveLength(2)
    await clock.advanceAsync(100)
    expect(inputs).toHaveLength(3)
  })

  it('queues each chunk once, however often it is requested', async () => {
    const sender = new SnapshotSender(storage, clock, 100, hooks)
    storage.disk.writeSnapshot(metaOf(4), [bytesOf('0123456789')])
    sender.read({ peer: asMemberId(3), meta: metaOf(4), offset: 0, maxBytes: 10, stored: 0 })
    for (const offset of [5, 0, 0, 5, 0]) sender.read({ peer, meta: metaOf(4), offset, maxBytes: 5, stored: 0 })
    await clock.advanceAsync(1000)
    expect(inputs.slice(1)).toEqual([
      { type: 'snapshotRead', peer, meta: metaOf(4), offset: 0, data: bytesOf('01234'), done: false },
      { type: 'snapshotRead', peer, meta: metaOf(4), offset: 5, data: bytesOf('56789'), done: true },
    ])
  })

  it('replaces queued chunks with those of a newer snapshot, without extra delay', async () => {
    const sender = new SnapshotSender(storage, clock, 100, hooks)
    storage.disk.writeSnapshot(metaOf(4), [bytesOf('0123456789')])
    sender.read({ peer: asMemberId(3), meta: metaOf(4), offset: 0, maxBytes: 10, stored: 0 })
    sender.read({ peer, meta: metaOf(4), offset: 0, maxBytes: 10, stored: 0 })
    await clock.advanceAsync(50)
    storage.disk.writeSnapshot(metaOf(6), [bytesOf('abcdefghij')])
    sender.read({ peer, meta: metaOf(6), offset: 0, maxBytes: 10, stored: 0 })
    await clock.advanceAsync(51)
    expect(inputs.slice(1)).toMatchObject([{ type: 'snapshotRead', meta: { index: 6 } }])
  })

  it('yields to the event loop between large chunks', async () => {
    const sender = new SnapshotSender(storage, clock, Infinity, hooks)
    const size = 512 * 1024
    const meta = { ...metaOf(4), sizeBytes: 5 * size }
    storage.readFile = async (_meta, _offset, length) => new Uint8Array(length)
    for (let at = 0; at < 5; at++) sender.read({ peer, meta, offset: at * size, maxBytes: size, stored: 0 })
    const deferred: (() => void)[] = []
    clock.defer = (callback) => void deferred.push(callback)
    for (let turn = 1; turn <= 3; turn++) {
      for (let at = 0; at < 50; at++) await Promise.resolve()
      expect(inputs).toHaveLength(Math.min(5, 2 * turn))
      for (const callback of deferred.splice(0)) callback()
    }
  })

  it('the sender reports a deleted snapshot file to the core only once', async () => {
    const sender = new SnapshotSender(storage, clock, Infinity, hooks)
    sender.read({ peer, meta: metaOf(4), offset: 0, maxBytes: 10, stored: 0 })
    sender.read({ peer, meta: metaOf(4), offset: 10, maxBytes: 10, stored: 0 })
    await clock.advanceAsync(0)
    expect(inputs).toEqual([{ type: 'snapshotReadFailed', peer }])
  })

  it('the sender fails on a disk error or a truncated snapshot file', async () => {
    const sender = new SnapshotSender(storage, clock, Infinity, hooks)
    storage.disk.writeSnapshot(metaOf(4), [bytesOf('01234')])
    sender.read({ peer, meta: metaOf(4), offset: 5, maxBytes: 10, stored: 0 })
    await clock.advanceAsync(0)
    storage.readFile = () => Promise.reject(new BalsaError('IO_ERROR', 'bad sector'))
    sender.read({ peer, meta: metaOf(4), offset: 0, maxBytes: 10, stored: 0 })
    await clock.advanceAsync(0)
    expect(failures.map((error) => (error as BalsaError).code)).toEqual(['CORRUPT', 'IO_ERROR'])
    expect(inputs).toEqual([])
  })

  it('the sender drops queued reads when it stops', async () => {
    const sender = new SnapshotSender(storage, clock, 1, hooks)
    storage.disk.writeSnapshot(metaOf(4), [bytesOf('0123456789')])
    for (let i = 0; i < 3; i++) sender.read({ peer, meta: metaOf(4), offset: 0, maxBytes: 10, stored: 0 })
    sender.stop()
    await clock.advanceAsync(0)
    expect(inputs).toEqual([])
    expect(clock.pending).toBe(0)
  })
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
