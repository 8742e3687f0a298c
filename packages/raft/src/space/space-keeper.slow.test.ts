import { BalsaError } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { LASTING_MS } from '../ports/passing-errors.js'
import { ManualClock } from '../testing/memory/manual-clock.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import type { SpaceNeed } from './space-decision.js'
import { SpaceKeeper } from './space-keeper.js'

const MIB = 1024
const [PUT, DELETE, MALFORMED] = [0, 1, 2]
type Figure = (freeBytes: number) => number | null
const FIGURES: [string, Figure][] = [
  ['right', (free) => free],
  ['missing', () => null],
  ['too high', () => 2 ** 40],
  ['zero', () => 0],
  ['blind to a quota', (free) => 2 ** 40 + free],
]

/** A store with 40 MiB of files, and so a reserve of 20 MiB, on a disk with `freeMib` left. */
async function member(freeMib: number, figure: Figure = (free) => free) {
  const [clock, fileSystem] = [new ManualClock(), new MemoryFileSystem({ capacityBytes: freeMib * MIB })]
  await fileSystem.makeDirectory('data')
  const keeper = new SpaceKeeper(clock, () => undefined)
  const ports = { fileSystem, directory: 'data', random: new SeededRandom(1), mibBytes: MIB, freeBytes: () => figure(fileSystem.freeBytes) }
  await keeper.open(ports)
  keeper.start()
  const sizes = { fileBytes: 40 * MIB, logBytes: 0, historyBytes: 30 * MIB }
  const needs: SpaceNeed[] = []
  const freesSpace = ([type]: Uint8Array): boolean => {
    if (type === MALFORMED) throw new BalsaError('MALFORMED', 'not a command')
    return type === DELETE
  }
  const keep = () => {
    keeper.keep({ sizes: () => sizes, freesSpace, onSample: (need) => void needs.push(need) })
    return clock.advanceAsync(3000)
  }
  const write = async (name: string, bytes: number) => {
    const handle = await fileSystem.open(`data/${name}`, 'create')
    await keeper.retry(() => handle.write(0, new Uint8Array(bytes)))
  }
  /** Takes all free space as another program would, and makes a write of the member fail. */
  const fill = async (writtenMib = 1) => {
    await write('ballast', fileSystem.freeBytes)
    void write('own', writtenMib * MIB)
    await clock.advanceAsync(3000)
  }
  const admitted = () => [PUT, DELETE, MALFORMED].filter((type) => keeper.admits(Uint8Array.of(type)))
  const hasLackedRoom = () => needs.some(({ lacksRoom }) => lacksRoom)
  return { clock, fileSystem, keeper, ports, sizes, needs, keep, write, fill, admitted, hasLackedRoom }
}

describe.each(FIGURES)('with a figure that is %s', (_, figure) => {
  it('neither refuses a write nor gives up history while writes succeed', async () => {
    const { clock, keeper, keep, hasLackedRoom } = await member(100, figure)
    await keep()
    await clock.advanceAsync(2 * LASTING_MS)
    expect([keeper.isFull, hasLackedRoom()]).toEqual([false, false])
    expect(keeper.workingBytes('data')).not.toBe(0)
  })

  it('releases the reserve for a blocked write, and admits only deletes until it is back, even after a restart', async () => {
    const { clock, fileSystem, keeper, keep, fill, admitted } = await member(100, figure)
    await keep()
    await fill()
    expect([keeper.isFull, keeper.isBlocked, admitted()]).toEqual([true, false, [DELETE]])
    expect([keeper.isLogAmple, keeper.logLimit(0)]).toEqual([false, 4 * MIB])
    expect(keeper.workingBytes('data')).toBeLessThanOrEqual(25 * MIB)
    await keeper.release()
    await clock.advanceAsync(LASTING_MS)
    await keep()
    expect([keeper.isFull, admitted()]).toEqual([true, [DELETE]])
    await fileSystem.remove('data/ballast')
    await clock.advanceAsync(3000)
    expect([keeper.isFull, fileSystem.freeBytes]).toEqual([false, 79 * MIB])
  })

  it('leaves no part of a reserve that does not fit, even if the disk refuses to shrink it, and once to remove it', async () => {
    const { clock, fileSystem, keeper, keep, write } = await member(10, figure)
    fileSystem.failNext({ operation: 'truncate', code: 'ENOSPC', times: Infinity })
    fileSystem.failNext({ operation: 'remove', code: 'ENOSPC' })
    await keep()
    await clock.advanceAsync(2 * LASTING_MS)
    void write('compaction', 5 * MIB)
    await clock.advanceAsync(3000)
    expect(keeper.isBlocked).toBe(false)
  })

  it('blames its own growth at once only if the figure fell low with it', async () => {
    const { clock, sizes, keep, write, needs } = await member(100, figure)
    await keep()
    for (let step = 0; step < 9; step++) {
      void write(`history${step}`, 10 * MIB)
      sizes.fileBytes += 10 * MIB
      sizes.historyBytes += 10 * MIB
      await clock.advanceAsync(1000)
    }
    expect(needs.at(-1)?.lacksRoom).toBe(figure(MIB) === MIB)
    await clock.advanceAsync(LASTING_MS)
    expect(needs.at(-1)).toMatchObject({ lacksRoom: true, helps: true })
  })

  it('lacks room only when another program has filled the disk for long', async () => {
    const { clock, needs, keep, fill, hasLackedRoom } = await member(100, figure)
    await keep()
    await clock.advanceAsync(2 * LASTING_MS)
    await fill()
    await clock.advanceAsync(LASTING_MS - 8000)
    expect(hasLackedRoom()).toBe(false)
    await clock.advanceAsync(10_000)
    expect(needs.at(-1)).toMatchObject({ lacksRoom: true, helps: true })
  })

  it.each([
    [2 * LASTING_MS, 5000, true],
    [2 * LASTING_MS, 2 * LASTING_MS, false],
    [0, LASTING_MS - 5000, false],
  ])('after a shortage of %i ms and a break of %i ms, lacks room at once: %s', async (fullMs, breakMs, expected) => {
    const { clock, fileSystem, needs, keep, fill } = await member(100, figure)
    await keep()
    await fill()
    await clock.advanceAsync(fullMs)
    for (const name of ['ballast', 'own']) await fileSystem.remove(`data/${name}`)
    await clock.advanceAsync(breakMs)
    expect(needs.at(-1)?.lacksRoom).toBe(false)
    await fill()
    expect(needs.at(-1)?.lacksRoom).toBe(expected)
  })
})

it.each(['data', 'log', 'tables'])(
  'does not blame its growth when another program fills the volume of %s between two polls',
  async (full) => {
    const { clock, keeper, ports, sizes, keep, hasLackedRoom } = await member(100)
    let isFilled = false
    const freeBytes = (directory: string) => (isFilled && directory === full ? 0 : 5000 * MIB)
    await keeper.open({ ...ports, storage: { walDirectory: 'log' }, repair: { stateDirectory: 'tables' }, freeBytes })
    await keep()
    sizes.fileBytes += 10 * MIB
    isFilled = true
    keeper.declare(new BalsaError('DISK_FULL', 'full'))
    isFilled = false
    await clock.advanceAsync(5000)
    expect(hasLackedRoom()).toBe(false)
  },
)

it.each([
  ['tables', true],
  ['data', false],
])('if only the volume of %s is small, gives up history: %s', async (small, expected) => {
  const { clock, keeper, ports, keep, hasLackedRoom } = await member(100)
  await keeper.open({ ...ports, repair: { stateDirectory: 'tables' }, freeBytes: (path) => (path === small ? 25 : 5000) * MIB })
  await keep()
  await clock.advanceAsync(LASTING_MS)
  expect(hasLackedRoom()).toBe(expected)
})

it.each([
  ['data', false],
  ['log', false],
  ['tables', true],
  ['a quota', true],
])('with three volumes, of which %s is full, giving up history helps: %s', async (full, helps) => {
  const { clock, fileSystem, keeper, ports, needs, keep, fill } = await member(100)
  const freeBytes = (path: string) => (path === full ? fileSystem.freeBytes : (path === 'tables' ? 900 : 500) * MIB)
  await keeper.open({ ...ports, storage: { walDirectory: 'log' }, repair: { stateDirectory: 'tables' }, freeBytes })
  await keep()
  await fill()
  await clock.advanceAsync(2 * LASTING_MS)
  expect(needs.at(-1)).toMatchObject({ lacksRoom: true, helps })
  await fileSystem.remove('data/ballast')
  await clock.advanceAsync(3000)
  expect([keeper.isFull, needs.some((need) => need.lacksRoom && need.helps)]).toEqual([false, helps])
})

it('holds its reserve, and is not full, although the figure says that the reserve does not fit', async () => {
  const { fileSystem, keeper, keep } = await member(100, () => MIB)
  await keep()
  expect([keeper.isFull, fileSystem.freeBytes]).toEqual([false, 80 * MIB])
})

it('lacks room at once when its own history outgrows the free space', async () => {
  const { clock, sizes, keep, write, hasLackedRoom } = await member(100)
  await keep()
  await write('history', 30 * MIB)
  Object.assign(sizes, { fileBytes: 70 * MIB, historyBytes: 60 * MIB })
  await clock.advanceAsync(100)
  expect(hasLackedRoom()).toBe(true)
})

it('does not count the time for which the process was suspended as a shortage', async () => {
  const { clock, fileSystem, keep, write, hasLackedRoom } = await member(100)
  await keep()
  await write('ballast', fileSystem.freeBytes - MIB)
  const now = clock.now.bind(clock)
  clock.now = () => now() + 2 * LASTING_MS
  await clock.advanceAsync(3000)
  expect(hasLackedRoom()).toBe(false)
})

it.each(FIGURES)('lacks room at once if the disk is full at the start, with a figure that is %s', async (_, figure) => {
  const { keeper, keep, hasLackedRoom } = await member(10, figure)
  await keep()
  expect([keeper.isFull, hasLackedRoom()]).toEqual([true, true])
})

it('reports that a history too small to end the shortage does not help', async () => {
  const { sizes, needs, keep } = await member(12)
  sizes.historyBytes = 6 * MIB
  await keep()
  expect(needs.at(-1)?.helps).toBe(false)
})

it('admits and frees nothing if writes are still blocked after the reserve was released', async () => {
  const { needs, keep, fill, admitted } = await member(100)
  await keep()
  await fill(30)
  expect(admitted()).toEqual([])
  expect(needs.at(-1)).toMatchObject({ helps: false, garbageBytes: Infinity })
})

it('holds no reserve for a small store on an ample disk, and none after a stop', async () => {
  let freeBytes = 10_000 * MIB
  const { clock, fileSystem, keeper, sizes, keep } = await member(100, () => freeBytes)
  sizes.fileBytes = MIB
  await keep()
  expect(await fileSystem.list('data')).toEqual([])
  freeBytes = 500 * MIB
  await clock.advanceAsync(2000)
  expect(await fileSystem.list('data')).toEqual(['spare-0.tmp'])
  await keeper.release()
  expect([await fileSystem.list('data'), clock.pending]).toEqual([[], 0])
})

it('releases the reserve that a crash has left, and limits the log by its own volume', async () => {
  const { fileSystem, keeper, ports, write } = await member(100)
  await write('spare-0.tmp', MIB)
  await keeper.open({ ...ports, storage: { walDirectory: 'log' }, freeBytes: (directory) => (directory === 'log' ? 100 * MIB : 2 ** 40) })
  expect([await fileSystem.list('data'), keeper.isLogAmple, keeper.logLimit(20 * MIB)]).toEqual([[], false, 20 * MIB])
})

it('takes its reserve as the store grows, without waiting for the next poll', async () => {
  const { clock, fileSystem, keeper, sizes, keep } = await member(100, () => 2 ** 40)
  sizes.fileBytes = MIB
  await keep()
  sizes.fileBytes = 20 * MIB
  keeper.logLimit(0, 19 * MIB)
  await clock.advanceAsync(10)
  expect(fileSystem.freeBytes).toBe(90 * MIB)
})
