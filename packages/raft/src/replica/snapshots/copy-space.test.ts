import { BalsaError } from '@balsa/util/internal'
import { expect, it } from 'vitest'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import { CopySpace } from './copy-space.js'
import { metaOf } from '../scripted-core.test-support.js'

const MIB = 1024 * 1024

/** `roomBytes` is what can really be written, and `freeBytes` is what the file system reports. */
function setUp(disk: { freeBytes: number; roomBytes: number }) {
  const clock = new ManualClock()
  const world = {
    ...disk,
    leastBytes: MIB,
    stateBytes: 60 * MIB,
    logBytes: 0,
    appliedIndex: 0,
    reads: 0,
    writes: 0,
    warnings: [] as string[],
  }
  const warn = ({ message }: BalsaError) => void world.warnings.push(message)
  const copies = new CopySpace({
    space: world,
    applyLoop: world,
    storage: world,
    clock,
    measure: async () => (world.reads++, world.stateBytes),
    warn,
  })
  const write = async () => {
    world.writes++
    if (world.stateBytes > world.roomBytes) throw new BalsaError('DISK_FULL', 'no space')
    world.freeBytes -= world.stateBytes
    return { ...metaOf(4), sizeBytes: world.stateBytes }
  }
  const attempt = () =>
    copies.attempt(write).then(
      () => 'written',
      (error: BalsaError) => error.code,
    )
  const attemptFor = async (ms: number) => {
    for (let left = ms; left > 0; left -= 10_000) {
      world.appliedIndex++
      expect(await attempt()).toBe('NO_SPACE')
      clock.advance(10_000)
    }
  }
  return { world, clock, copies, attempt, attemptFor }
}

it('fills the disk only once, says how much the copy needs, and writes it when that is free', async () => {
  const { world, attempt, attemptFor } = setUp({ freeBytes: 40 * MIB, roomBytes: 40 * MIB })
  await attemptFor(3_600_000)
  expect(world).toMatchObject({ writes: 1, reads: 10, warnings: [expect.stringContaining('needs 61 MiB')] })
  Object.assign(world, { freeBytes: 61 * MIB, roomBytes: 61 * MIB })
  expect(await attempt()).toBe('written')
})

it("gives the disk's own reason if it refuses the copy although enough bytes are free", async () => {
  const { world, copies } = setUp({ freeBytes: 1000 * MIB, roomBytes: 0 })
  const write = () => Promise.reject(new BalsaError('DISK_FULL', 'open copy: no inodes left'))
  const message = 'cannot send the state to a peer: the disk refused its copy: open copy: no inodes left'
  for (let attempt = 0; attempt < 2; attempt++) await expect(copies.attempt(write)).rejects.toMatchObject({ code: 'NO_SPACE', message })
  expect(world.warnings).toEqual([message])
})

it('writes the copy once the state has shrunk', async () => {
  const { world, attempt, attemptFor } = setUp({ freeBytes: 40 * MIB, roomBytes: 40 * MIB })
  await attemptFor(30_000)
  world.stateBytes = 30 * MIB
  expect(await attempt()).toBe('written')
})

it('demands room for new writes once they have filled the disk during a transfer, but not when they have stopped', async () => {
  const { world, clock, copies, attempt, attemptFor } = setUp({ freeBytes: 70 * MIB, roomBytes: Infinity })
  expect(await attempt()).toBe('written')
  world.logBytes += 5 * MIB
  copies.filled()
  world.freeBytes = 70 * MIB
  await attemptFor(600_000)
  expect(world.warnings).toEqual([expect.stringContaining('needs 80 MiB')])
  clock.advance(15_000)
  expect(await attempt()).toBe('written')
})

it('writes the copy again once another program has returned the space that it took during a transfer', async () => {
  const { world, copies, attempt } = setUp({ freeBytes: 100 * MIB, roomBytes: Infinity })
  expect(await attempt()).toBe('written')
  world.logBytes += 1000
  copies.filled()
  world.freeBytes = 100 * MIB
  world.appliedIndex++
  expect(await attempt()).toBe('written')
})

it('demands more room after each further transfer that has filled the disk', async () => {
  const { world, copies, attempt, attemptFor } = setUp({ freeBytes: 150 * MIB, roomBytes: Infinity })
  for (let fill = 0; fill < 2; fill++) {
    expect(await attempt()).toBe('written')
    world.logBytes += 15 * MIB
    copies.filled()
    world.freeBytes = 150 * MIB
  }
  await attemptFor(60_000)
})

it('stops writing the copy if the files of the state machine keep filling the disk', async () => {
  const { world, copies, attempt } = setUp({ freeBytes: 100 * MIB, roomBytes: Infinity })
  while (world.writes < 20 && (await attempt()) === 'written') {
    copies.filled()
    world.freeBytes = 100 * MIB
  }
  expect(world.writes).toBe(5)
})

it('tries ever more rarely under a quota that the report does not show', async () => {
  const { world, clock, attempt, attemptFor } = setUp({ freeBytes: Infinity, roomBytes: 40 * MIB })
  await attemptFor(3_600_000)
  expect(world.writes).toBe(10)
  world.roomBytes = Infinity
  clock.advance(600_000)
  expect(await attempt()).toBe('written')
})

it('pauses no longer because the copies for two peers have failed together', async () => {
  const { world, clock, attempt } = setUp({ freeBytes: Infinity, roomBytes: 40 * MIB })
  expect(await Promise.all([attempt(), attempt()])).toEqual(['NO_SPACE', 'NO_SPACE'])
  world.roomBytes = Infinity
  clock.advance(30_000)
  expect(await attempt()).toBe('written')
})

it('writes a copy that fits although the report is too low', async () => {
  expect(await setUp({ freeBytes: MIB, roomBytes: Infinity }).attempt()).toBe('written')
})
