import { BalsaError } from '@balsa/util/internal'
import { describe, expect, it, vi } from 'vitest'
import type { Input } from '../../core/effects.js'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import type { SnapshotMeta } from '../../base/types.js'
import { asIndex, asMemberId } from '../../base/types.js'
import { ApplyLoop, START } from '../apply/apply-loop.js'
import { CallGuards } from '../calls/calls.js'
import type { SpaceKeeper } from '../../space/space-keeper.js'
import { logSpaceOf } from '../../space/space.test-support.js'
import { ProposalTable } from '../calls/proposals.js'
import { SnapshotTaker } from './snapshot-taking.js'
import { configurationOf } from '../configuration.test-support.js'
import { entryOf, metaOf, ScriptedCore } from '../scripted-core.test-support.js'
import { textOf, WordList } from '../word-list.test-support.js'
import { TestDisk } from '../../testing/core/test-disk.test-support.js'
import { TestStorage } from '../storage.test-support.js'

type Taken = Extract<Input, { type: 'snapshotTaken' }>

let clock: ManualClock
let core: ScriptedCore
let storage: TestStorage
let machine: WordList
let loop: ApplyLoop<number>
let taker: SnapshotTaker<number>
let space: SpaceKeeper | undefined
let inputs: Taken[]
let failures: unknown[]
let warnings: BalsaError[]

function setUp(policy: { maxLogBytes: number; trailingEntries: number }, freeBytes?: () => number): void {
  clock = new ManualClock()
  core = new ScriptedCore()
  storage = new TestStorage(new TestDisk(configurationOf(3)))
  machine = new WordList()
  inputs = []
  failures = []
  warnings = []
  const hooks = {
    input: (input: Input): void => {
      if (input.type === 'snapshotTaken') inputs.push(input)
    },
    taken: (): void => undefined,
    failed: (error: unknown): void => void failures.push(error),
    snapshotFailed: (error: BalsaError): void => void warnings.push(error),
    track: (): void => undefined,
  }
  loop = new ApplyLoop<number>({
    core,
    storage,
    machine,
    clock,
    proposals: new ProposalTable({ maxCommandBytes: 100, maxPendingProposals: 100 }, new CallGuards(clock)),
    limits: { maxApplyEntries: 1, maxApplyBytes: 1000, maxApplyMs: Infinity },
    hooks: { ...hooks, applied: (_index, bytes) => taker.applied(bytes), restored: (meta) => taker.restored(meta) },
    start: START,
  })
  space = freeBytes && logSpaceOf(freeBytes, clock)
  taker = new SnapshotTaker<number>({ core, storage, machine, applyLoop: loop, clock, policy, hooks, space })
}

/** Appends the words to the log and commits them. Each entry counts as 32 bytes plus its word. */
function write(...words: string[]): void {
  const entries = words.map((word, position) => entryOf(core.lastIndex + 1 + position, word))
  core.memory.push(...entries)
  storage.disk.append(entries)
  loop.commit(core.lastIndex)
  loop.pump()
}

const settle = (): Promise<void> => clock.advanceAsync(0)
/** Returns the words in the stored snapshot. */
const contents = (): string => storage.disk.chunks.map(textOf).join('').trim()

describe('snapshots on a disk that is short of space', () => {
  const MIB = 1024 * 1024
  let freeMib: number

  /** Applies 20 entries that take 1 MiB each in the log. */
  async function applyEntries(): Promise<void> {
    setUp({ maxLogBytes: 64 * MIB, trailingEntries: 1000 }, () => freeMib * MIB)
    Object.defineProperty(storage, 'logBytes', { get: () => MIB * core.memory.length })
    write(...Array.from({ length: 20 }, () => 'word'))
    await settle()
  }

  it.each([
    [42, 5],
    [10, 0],
  ])('with %i MiB free, keeps %i trailing entries', async (free, kept) => {
    freeMib = free
    await applyEntries()
    taker.applied(20 * MIB)
    await settle()
    expect(inputs.map(({ meta, firstIndexToKeep }) => meta.index + 1 - firstIndexToKeep)).toEqual([kept])
  })

  it('takes a snapshot as soon as a write fails, although the file system reports free space', async () => {
    freeMib = 10_000
    await applyEntries()
    taker.applied(20 * MIB)
    await settle()
    expect(inputs).toEqual([])
    space?.declare(new BalsaError('DISK_FULL', 'full'))
    await settle()
    expect(inputs.map(({ firstIndexToKeep }) => firstIndexToKeep)).toEqual([21])
  })

  it.each([true, false])('counts as full while a snapshot does not fit, and then takes a newer one (givesWay: %s)', async (givesWay) => {
    freeMib = 10
    await applyEntries()
    Object.assign(space ?? {}, { givesWay })
    vi.spyOn(storage.snapshots, 'write').mockRejectedValueOnce(new BalsaError('DISK_FULL', 'full'))
    taker.applied(20 * MIB)
    await settle()
    write('more')
    expect([space?.isFull, failures]).toEqual([true, []])
    await clock.advanceAsync(1000)
    expect([space?.isFull, inputs.map(({ meta }) => meta.index)]).toEqual([false, [21]])
  })

  it('does not take another snapshot just because free space was low while the first was written', async () => {
    freeMib = 10
    await applyEntries()
    taker.applied(20 * MIB)
    taker.applied(8 * MIB)
    freeMib = 1000
    await settle()
    write('more')
    await settle()
    expect(inputs.map(({ isLogCostly }) => isLogCostly)).toEqual([false])
  })
})

describe('snapshots triggered by log size', () => {
  it('takes a snapshot when the log exceeds maxLogBytes, and tells the core which entries to keep', async () => {
    setUp({ maxLogBytes: 100, trailingEntries: 1 })
    write('a', 'b', 'c')
    await settle()
    expect(inputs).toEqual([])
    write('d')
    await settle()
    expect(inputs.map(({ meta, firstIndexToKeep }) => [meta.index, firstIndexToKeep])).toEqual([[4, 4]])
    expect(contents()).toBe('a b c d')
    expect(storage.latest).toMatchObject({ index: 4, term: 1, timeMs: 40, configuration: core.configuration })
  })

  it('keeps fewer trailing entries when they are large, but never none', async () => {
    const large = 'x'.repeat(168)
    for (const [maxLogBytes, kept] of [
      [8000, 20],
      [1000, 16],
    ] as const) {
      setUp({ maxLogBytes, trailingEntries: 1000 })
      Object.defineProperty(storage, 'logBytes', { get: () => 200 * core.memory.length })
      write(...Array.from({ length: 100 }, () => large))
      await settle()
      const newest = inputs.at(-1)
      expect(newest?.meta.index).toBeGreaterThan(kept)
      expect(newest?.firstIndexToKeep).toBe((newest?.meta.index ?? 0) + 1 - kept)
    }
  })

  it('takes no snapshot with maxLogBytes -1', async () => {
    setUp({ maxLogBytes: -1, trailingEntries: 0 })
    write(...Array.from({ length: 100 }, () => 'word'))
    await settle()
    expect(inputs).toEqual([])
  })

  it('does not loop when snapshots fail to shrink the log', async () => {
    setUp({ maxLogBytes: 100, trailingEntries: 1000 })
    Object.defineProperty(storage, 'logBytes', { value: 1_000_000 })
    write(...Array.from({ length: 40 }, () => 'abcdefgh'))
    await settle()
    // Each entry counts as 40 bytes, and each snapshot needs 50 new bytes (half of `maxLogBytes`), so there are at most 20.
    expect(inputs.length).toBeGreaterThan(5)
    expect(inputs.length).toBeLessThanOrEqual(20)
  })

  it('delays a snapshot while one is being sent to a peer, until the log grows too large', async () => {
    setUp({ maxLogBytes: 100, trailingEntries: 0 })
    core.progress = [
      {
        id: asMemberId(2),
        role: 'voter',
        state: 'snapshot',
        matchIndex: asIndex(0),
        nextIndex: asIndex(1),
        lastContactMs: 0,
        fitness: 'unknown',
        health: 'unknown',
        rounds: null,
      },
    ]
    write('a', 'b', 'c', 'd', 'e')
    await settle()
    expect(inputs).toEqual([])
    write(...Array.from({ length: 5 }, () => 'word'))
    await settle()
    expect(inputs).toHaveLength(1)
  })
})

describe('snapshots requested by the service', () => {
  it('takes a requested snapshot at exactly the applied index', async () => {
    setUp({ maxLogBytes: -1, trailingEntries: 0 })
    write('a', 'b')
    await settle()
    const snapshot = taker.take()
    // The snapshot point is fixed, so later commands are excluded although nothing is written yet.
    write('c')
    await settle()
    expect((await snapshot).index).toBe(2)
    expect(contents()).toBe('a b')
  })

  it('takes a snapshot when the state machine wants one, at most once per applied index', async () => {
    setUp({ maxLogBytes: -1, trailingEntries: 0 })
    machine.wants = true
    write('a')
    await settle()
    await settle()
    expect(inputs.map(({ meta }) => meta.index)).toEqual([1])
  })

  it('returns the latest snapshot if nothing was applied since, and refuses if nothing was ever applied', async () => {
    setUp({ maxLogBytes: -1, trailingEntries: 0 })
    await expect(taker.take()).rejects.toMatchObject({ code: 'INVALID' })
    write('a')
    await settle()
    const first = taker.take()
    await settle()
    expect(await taker.take()).toEqual(await first)
    expect(inputs).toHaveLength(1)
  })

  it('serves all requests made during a snapshot with one further snapshot', async () => {
    setUp({ maxLogBytes: -1, trailingEntries: 0 })
    let open = (): void => undefined
    storage.writeGate = new Promise((resolve) => (open = resolve))
    write('a')
    const first = taker.take()
    await settle()
    write('b')
    await settle()
    const second = taker.take()
    const third = taker.take()
    open()
    await settle()
    expect((await Promise.all([first, second, third])).map((meta: SnapshotMeta) => meta.index)).toEqual([1, 2, 2])
    expect(inputs).toHaveLength(2)
  })

  it('starts a requested snapshot only after the current batch is applied', async () => {
    setUp({ maxLogBytes: -1, trailingEntries: 0 })
    write('a')
    await settle()
    let open = (): void => undefined
    machine.gate = new Promise((resolve) => (open = resolve))
    write('b')
    machine.gate = null
    const snapshot = taker.take()
    expect(machine.openSnapshots).toBe(0)
    open()
    await settle()
    expect((await snapshot).index).toBe(2)
    expect(contents()).toBe('a b')
  })

  it('resolves a pending request with a snapshot that arrives from the leader', async () => {
    setUp({ maxLogBytes: -1, trailingEntries: 0 })
    storage.writeGate = new Promise(() => undefined)
    write('a')
    const snapshot = taker.take()
    taker.restored(metaOf(5))
    expect((await snapshot).index).toBe(5)
  })
})

describe('failures during a snapshot', () => {
  const fail = (error: Error) =>
    vi.spyOn(machine, 'snapshot').mockImplementation(() => {
      throw error
    })
  async function* notBytes(): AsyncGenerator<Uint8Array> {
    yield new ArrayBuffer(8) as unknown as Uint8Array
  }

  it.each([
    ['an error while reading the state', () => void (machine.snapshotGate = Promise.reject(new Error('cannot read my state')))],
    ['a synchronous exception', () => void fail(new Error('no'))],
    ['a chunk that is not a Uint8Array', () => void (machine.snapshot = notBytes)],
  ])('rejects the request and keeps running after %s', async (_what, breakMachine) => {
    setUp({ maxLogBytes: -1, trailingEntries: 0 })
    write('a')
    breakMachine()
    await expect(taker.take()).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    expect(failures).toEqual([])
    expect(warnings).toHaveLength(1)
    expect(storage.latest).toBeNull()
    expect(machine.openSnapshots).toBe(0)
  })

  it('retries with a growing pause, also without further writes', async () => {
    setUp({ maxLogBytes: 0, trailingEntries: 0 })
    const broken = fail(new Error('database is locked'))
    write('a', 'b', 'c')
    await clock.advanceAsync(250 + 500 + 1000)
    expect(warnings).toHaveLength(4)
    broken.mockRestore()
    await clock.advanceAsync(2000)
    expect(contents()).toBe('a b c')
    expect(failures).toEqual([])
  })

  it('serves a request during the pause at once', async () => {
    setUp({ maxLogBytes: 0, trailingEntries: 0 })
    const broken = fail(new Error('database is locked'))
    write('a')
    broken.mockRestore()
    expect(warnings).toHaveLength(1)
    expect((await taker.take()).index).toBe(1)
  })

  it('stops if the state machine reports that its state is corrupt', () => {
    setUp({ maxLogBytes: 0, trailingEntries: 0 })
    fail(new BalsaError('CORRUPT', 'a bad page'))
    write('a')
    expect(failures).toEqual([expect.objectContaining({ code: 'CORRUPT' })])
  })

  it('treats a disk error as fatal', async () => {
    setUp({ maxLogBytes: -1, trailingEntries: 0 })
    storage.write = () => Promise.reject(new BalsaError('DISK_FULL', 'no space'))
    write('a')
    void taker.take().catch(() => undefined)
    await settle()
    expect(failures).toEqual([expect.objectContaining({ code: 'DISK_FULL' })])
  })

  it('closes the iterator of the state machine when stopped during a snapshot', async () => {
    setUp({ maxLogBytes: -1, trailingEntries: 0 })
    let open = (): void => undefined
    machine.snapshotGate = new Promise((resolve) => (open = resolve))
    machine.wordsPerChunk = 1
    write('a', 'b', 'c')
    await settle()
    const call = expect(taker.take()).rejects.toMatchObject({ code: 'STOPPED' })
    await settle()
    expect(machine.openSnapshots).toBe(1)
    taker.stop()
    open()
    await settle()
    await call
    expect(machine.openSnapshots).toBe(0)
    expect(inputs).toEqual([])
    expect(failures).toEqual([])
    expect(storage.latest).toBeNull()
  })
})
