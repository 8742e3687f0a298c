import { BalsaError } from '@balsa/util/internal'
import { expect, it } from 'vitest'
import type { Input } from '../../core/effects.js'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import { asIndex, asMemberId } from '../../base/types.js'
import type { OpenSnapshot } from './snapshot-opening.js'
import { SnapshotSender } from './snapshot-sender.js'
import { metaOf } from '../scripted-core.test-support.js'
import { bytesOf } from '../word-list.test-support.js'

const [peer, other] = [asMemberId(2), asMemberId(3)]

/** A sender whose openings give `world.snapshot`, at first ten digits at index 4. */
function setUp(bytesPerSecond = Infinity) {
  const clock = new ManualClock()
  const inputs: Input[] = []
  const failures: unknown[] = []
  const bytes = {
    read: async (offset: number, length: number) => bytesOf('0123456789').slice(offset, offset + length),
    close: () => {
      world.closed++
    },
  }
  const world = { closed: 0, snapshot: Promise.resolve<OpenSnapshot>({ meta: metaOf(4), bytes }) }
  const hooks = { input: (input: Input) => void inputs.push(input), failed: (error: unknown) => void failures.push(error), track() {} }
  const sender = new SnapshotSender(() => world.snapshot, clock, bytesPerSecond, hooks)
  const open = async (...peers: (typeof peer)[]) => {
    for (const id of peers) sender.execute({ type: 'open', peer: id, minIndex: asIndex(4) })
    await clock.advanceAsync(0)
    return inputs.splice(0)
  }
  const read = (offset: number, maxBytes: number, id = peer, meta = metaOf(4)) =>
    sender.read({ peer: id, meta, offset, maxBytes, stored: 0 })
  return { clock, inputs, failures, bytes, world, sender, open, read }
}

it('opens a snapshot, reads it in chunks, and keeps it open until the core closes it', async () => {
  const { clock, inputs, world, sender, open, read } = setUp()
  expect(await open(peer)).toEqual([{ type: 'snapshotOpened', peer, meta: metaOf(4) }])
  read(0, 6)
  await clock.advanceAsync(3_600_000)
  read(6, 4)
  await clock.advanceAsync(0)
  expect(inputs).toEqual([
    { type: 'snapshotRead', peer, meta: metaOf(4), offset: 0, data: bytesOf('012345'), done: false },
    { type: 'snapshotRead', peer, meta: metaOf(4), offset: 6, data: bytesOf('6789'), done: true },
  ])
  expect(world.closed).toBe(0)
  sender.execute({ type: 'close', peer })
  expect(world.closed).toBe(1)
})

it('closes a snapshot that opens after the core has closed its handle', async () => {
  const { clock, inputs, world, sender } = setUp()
  sender.execute({ type: 'open', peer, minIndex: asIndex(4) })
  sender.execute({ type: 'close', peer })
  await clock.advanceAsync(0)
  expect({ inputs, closed: world.closed }).toEqual({ inputs: [], closed: 1 })
})

it('tells the core why an opening failed', async () => {
  const { failures, world, open } = setUp()
  world.snapshot = Promise.reject(new BalsaError('NO_SPACE', 'no room'))
  expect(await open(peer)).toEqual([{ type: 'snapshotReadFailed', peer, reason: 'no room', needsSpace: true }])
  expect(failures).toEqual([])
})

it('limits its total rate across all peers', async () => {
  const { clock, inputs, open, read } = setUp(100)
  const peers = [peer, other, asMemberId(4)]
  await open(...peers)
  for (const id of peers) read(0, 10, id)
  await clock.advanceAsync(150)
  expect(inputs).toHaveLength(2)
  await clock.advanceAsync(100)
  expect(inputs).toHaveLength(3)
})

it('queues each chunk once, however often it is requested', async () => {
  const { clock, inputs, open, read } = setUp(100)
  await open(peer, other)
  read(0, 10, other)
  for (const offset of [5, 0, 0, 5, 0]) read(offset, 5)
  await clock.advanceAsync(1000)
  expect(inputs.slice(1)).toMatchObject([
    { peer, offset: 0 },
    { peer, offset: 5 },
  ])
})

it('drops the queued chunks of a handle that is opened again', async () => {
  const { clock, inputs, bytes, world, open, read } = setUp(100)
  await open(peer, other)
  read(0, 10, other)
  read(0, 10)
  world.snapshot = Promise.resolve({ meta: metaOf(6), bytes })
  await open(peer)
  read(0, 10)
  read(0, 10, peer, metaOf(6))
  await clock.advanceAsync(1000)
  expect(inputs).toMatchObject([{ type: 'snapshotRead', meta: { index: 6 } }])
})

it('yields to the event loop between large chunks', async () => {
  const { clock, inputs, bytes, open, read } = setUp()
  const size = 512 * 1024
  bytes.read = async (_offset, length) => new Uint8Array(length)
  await open(peer)
  for (let at = 0; at < 5; at++) read(at * size, size)
  const deferred: (() => void)[] = []
  clock.defer = (callback) => void deferred.push(callback)
  for (let turn = 1; turn <= 3; turn++) {
    for (let at = 0; at < 50; at++) await Promise.resolve()
    expect(inputs).toHaveLength(Math.min(5, 2 * turn))
    for (const callback of deferred.splice(0)) callback()
  }
})

it('reports an unreadable snapshot to the core only once, and fails on a disk error', async () => {
  const { clock, inputs, failures, bytes, open, read } = setUp()
  await open(peer, other)
  bytes.read = () => Promise.reject(new BalsaError('COMPACTED', 'gone'))
  for (const offset of [0, 5]) read(offset, 5)
  bytes.read = () => Promise.reject(new BalsaError('IO_ERROR', 'bad sector'))
  read(0, 5, other)
  await clock.advanceAsync(0)
  expect(inputs).toEqual([{ type: 'snapshotReadFailed', peer, reason: 'gone', needsSpace: false }])
  expect(failures).toMatchObject([{ code: 'IO_ERROR' }])
})

it('drops queued reads and closes its snapshots when it stops', async () => {
  const { clock, inputs, world, sender, open, read } = setUp(1)
  await open(peer)
  for (const offset of [0, 5]) read(offset, 5)
  sender.stop()
  await clock.advanceAsync(0)
  expect({ inputs, closed: world.closed, timers: clock.pending }).toEqual({ inputs: [], closed: 1, timers: 0 })
})
