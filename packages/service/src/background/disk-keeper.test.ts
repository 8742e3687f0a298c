import { type Command, encodeCommand, KvStateMachine, MAX_CLUSTER_VERSION } from '@balsa/kv'
import { asIndex, asTerm, DiskSpace, ManualClock, MemoryFileSystem, SeededRandom } from '@balsa/raft'
import { expect, it, onTestFinished, vi } from 'vitest'
import { DiskKeeper, COMPACTED_EARLY } from './disk-keeper.js'
import { DiskReserve } from './disk-reserve.js'

const MIB = 1024 * 1024
const key = Uint8Array.of(1)
const PUT: Command = { type: 'put', stamp: null, key, value: new Uint8Array(MIB) }
const DELETE: Command = { type: 'delete', stamp: null, key }
const APPEND: Command = { type: 'txn', stamp: null, txn: { compares: [], success: [], failure: [{ type: 'append', key, value: key }] } }

async function member(freeBytes?: () => number | null, capacityBytes = 3 * MIB) {
  const [clock, fileSystem] = [new ManualClock(), new MemoryFileSystem({ capacityBytes })]
  await fileSystem.makeDirectory('data')
  const machine = new KvStateMachine()
  let index = 0
  const run = (command: Command) =>
    machine.applyAtOnce([{ index: asIndex(++index), term: asTerm(1), timeMs: 0, command: encodeCommand(command) }])
  run({ type: 'epoch', clusterVersion: MAX_CLUSTER_VERSION, id: 1, maxHistoryBytes: 2 ** 31, restarted: false })
  const space = new DiskSpace(clock, () => undefined)
  space.start()
  const warn = vi.fn()
  const start = () => {
    const keeper = new DiskKeeper({
      clock,
      logger: { warn },
      machine,
      space,
      reserve: new DiskReserve(fileSystem, 'data', new SeededRandom(1)),
      freeBytes: freeBytes ?? (() => fileSystem.freeBytes),
      compact: async (revision) => {
        run({ type: 'compact', stamp: null, revision })
        while (machine.advanceAtMs === 0) run({ type: 'advance' })
      },
    })
    onTestFinished(() => keeper.stop())
    return keeper
  }
  const write = async (name: string, bytes: number) => {
    const handle = await fileSystem.open(`data/${name}`, 'create')
    await space.retry(() => handle.write(0, new Uint8Array(bytes)))
  }
  const admitted = () => [PUT, APPEND, DELETE].filter((command) => space.admits(encodeCommand(command))).map(({ type }) => type)
  return { clock, fileSystem, machine, run, space, warn, start, write, admitted }
}

it('compacts only when the history exceeds the free space, and stops once it fits', async () => {
  let freeBytes = 40 * MIB
  const { clock, machine, run, warn, start } = await member(() => freeBytes, Infinity)
  for (let at = 0; at < 24; at++) run(PUT)
  start()
  await clock.advanceAsync(1000)
  expect(machine.history.compactedRevision).toBe(0)
  freeBytes = 8 * MIB
  await clock.advanceAsync(1000)
  expect(Math.round(machine.query({ type: 'stats' }).historyBytes / MIB)).toBe(6)
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.anything(), COMPACTED_EARLY)
})

it.each([
  ['reports its free space', undefined],
  ['reports no size', () => null],
])('deletes the reserve file for a blocked write, then admits only deletes until it is recreated (the disk %s)', async (_, freeBytes) => {
  const { clock, fileSystem, space, start, write, admitted } = await member(freeBytes)
  const keeper = start()
  await clock.advanceAsync(1000)
  const written = write('large', 2.5 * MIB)
  await clock.advanceAsync(3000)
  await written
  expect([space.isFull, admitted()]).toEqual([true, ['delete']])
  await keeper.stop()
  start()
  await clock.advanceAsync(1000)
  expect([space.isFull, admitted()]).toEqual([true, ['delete']])
  await fileSystem.remove('data/large')
  await clock.advanceAsync(3000)
  expect([space.isFull, fileSystem.freeBytes]).toEqual([false, 2 * MIB])
})

it('admits no commands if writes are still blocked after the reserve was released', async () => {
  const { clock, space, start, write, admitted } = await member()
  start()
  await clock.advanceAsync(1000)
  const written = write('large', 4 * MIB).catch(() => 'failed')
  await clock.advanceAsync(3000)
  expect(admitted()).toEqual([])
  space.close()
  expect(await written).toBe('failed')
})

it('keeps no reserve for a small store on a large disk, and removes the reserve on stop', async () => {
  let freeBytes = 10_000 * MIB
  const { clock, fileSystem, start } = await member(() => freeBytes)
  const keeper = start()
  await clock.advanceAsync(2000)
  expect(await fileSystem.list('data')).toEqual([])
  freeBytes = 500 * MIB
  await clock.advanceAsync(2000)
  expect(await fileSystem.list('data')).toEqual(['spare-0.tmp'])
  await keeper.stop()
  expect([await fileSystem.list('data'), clock.pending]).toEqual([[], 0])
})
