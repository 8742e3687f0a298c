import { beforeEach, describe, expect, it } from 'vitest'
import { ManualClock } from '../../testing/memory/manual-clock.js'
import type { LogIndex } from '../../base/types.js'
import { asIndex, asTerm, EntryType } from '../../base/types.js'
import type { ApplyHooks, SnapshotPoint } from './apply-loop.js'
import { ApplyLoop, START } from './apply-loop.js'
import { CallGuards } from '../calls/calls.js'
import { ProposalTable } from '../calls/proposals.js'
import { configurationOf } from '../configuration.test-support.js'
import { entryOf, metaOf, ScriptedCore } from '../scripted-core.test-support.js'
import { bytesOf, WordList } from '../word-list.test-support.js'
import { TestDisk } from '../../testing/core/test-disk.test-support.js'
import { TestStorage } from '../storage.test-support.js'

describe('apply loop', () => {
  let clock: ManualClock
  let core: ScriptedCore
  let disk: TestDisk
  let storage: TestStorage
  let machine: WordList
  let proposals: ProposalTable<number>
  let loop: ApplyLoop<number>
  let applied: LogIndex[]
  let restored: number[]
  let failures: unknown[]
  let hooks: ApplyHooks

  const settle = (): Promise<void> => clock.advanceAsync(0)

  beforeEach(() => {
    clock = new ManualClock()
    core = new ScriptedCore()
    disk = new TestDisk(configurationOf(3))
    storage = new TestStorage(disk)
    machine = new WordList()
    proposals = new ProposalTable({ maxCommandBytes: 100, maxPendingProposals: 100 }, new CallGuards(clock))
    applied = []
    restored = []
    failures = []
    hooks = {
      applied: (index) => applied.push(index),
      restored: (meta) => restored.push(meta.index),
      failed: (error) => failures.push(error),
      track: () => undefined,
    }
    const limits = { maxApplyEntries: 2, maxApplyBytes: 1000, maxApplyMs: Infinity }
    loop = new ApplyLoop<number>({ core, storage, machine, clock, proposals, limits, hooks, start: START })
  })

  const inMemory = (...words: string[]): void => {
    core.memory = words.map((word, position) => entryOf(position + 1, word))
  }
  const commit = (index: number): void => {
    loop.commit(asIndex(index))
    loop.pump()
  }
  /** Puts a snapshot of these words on the disk. */
  const install = (index: number, words: string): void => {
    disk.writeSnapshot(metaOf(index), words === '' ? [] : [bytesOf(words)])
  }

  it('applies in order, one bounded batch per event-loop iteration', async () => {
    inMemory('a', 'b', 'c', 'd', 'e')
    commit(5)
    expect(machine.words).toEqual(['a', 'b'])
    await settle()
    expect(machine.words).toEqual(['a', 'b', 'c', 'd', 'e'])
    expect(machine.batches).toEqual([2, 2, 1])
    expect(applied).toEqual([2, 4, 5])
    expect(clock.pending).toBe(0)
  })

  describe('with a machine that stops when its time is up', () => {
    /** A command takes 1 ms per byte. */
    beforeEach(() => {
      let spentMs = 0
      clock.now = () => spentMs
      const apply = machine.apply.bind(machine)
      machine.apply = (batch, isTimeUp?: () => boolean) => {
        const last = batch.findIndex(({ command }) => {
          spentMs += command.length
          return isTimeUp?.() === true
        })
        return apply(last === -1 ? batch : batch.slice(0, last + 1))
      }
      const limits = { maxApplyEntries: 40, maxApplyBytes: 1000, maxApplyMs: 3 }
      loop = new ApplyLoop<number>({ core, storage, machine, clock, proposals, limits, hooks, start: START })
    })
    const words = ['a', 'b', 'c', 'costly', 'dear', 'd', 'e']

    it('applies the rest of an interrupted batch in later iterations, and is idle in between', async () => {
      inMemory(...words)
      commit(7)
      expect([loop.appliedIndex, loop.isIdle]).toEqual([3, true])
      await settle()
      expect(applied).toEqual([3, 4, 5, 7])
      expect(machine.words).toEqual(words)
    })

    it('an interrupted batch counts non-command entries as applied, up to the next command', async () => {
      inMemory('', 'costly', '', 'dear', '')
      core.memory = core.memory.map((entry) => (entry.payload.length === 0 ? { ...entry, type: EntryType.noop } : entry))
      commit(5)
      await settle()
      expect(applied).toEqual([3, 5])
      expect(machine.words).toEqual(['costly', 'dear'])
    })

    it('reads entries from disk only once, even if the batch is interrupted', async () => {
      disk.append(words.map((word, position) => entryOf(position + 1, word)))
      commit(7)
      await settle()
      expect(machine.words).toEqual(words)
      expect(storage.readCalls).toBe(1)
    })

    it('drops the rest of an interrupted batch if a snapshot covers it', async () => {
      inMemory(...words)
      commit(7)
      disk.append(core.memory.splice(0))
      install(5, 'restored')
      loop.restore(metaOf(5), Promise.resolve())
      await settle()
      expect(machine.words).toEqual(['restored', 'd', 'e'])
    })

    it('fails if the state machine leaves commands unapplied although its time slice has not ended', async () => {
      inMemory(...words)
      commit(7)
      machine.apply = () => [1]
      await settle()
      expect(failures).toMatchObject([{ code: 'STATE_MACHINE_FAILED' }])
      expect(loop.appliedIndex).toBe(3)
    })
  })

  it('applies only what is committed', async () => {
    inMemory('a', 'b', 'c')
    commit(1)
    await settle()
    expect(machine.words).toEqual(['a'])
  })

  it('reads what is no longer in memory from storage', async () => {
    disk.append(['a', 'b', 'c'].map((word, position) => entryOf(position + 1, word)))
    core.memory = disk.entries.slice(2)
    commit(3)
    await settle()
    expect(machine.words).toEqual(['a', 'b', 'c'])
    expect(storage.readCalls).toBe(1)
  })

  it('counts non-command entries as applied without passing them to the machine', async () => {
    core.memory = [{ ...entryOf(1, ''), type: EntryType.noop }, entryOf(2, 'a')]
    commit(2)
    await settle()
    expect(machine.words).toEqual(['a'])
    expect(loop.appliedIndex).toBe(2)
  })

  it('waits for a slow state machine without losing entries', async () => {
    let open = (): void => undefined
    machine.gate = new Promise((resolve) => {
      open = resolve
    })
    inMemory('a', 'b', 'c')
    commit(1)
    expect(loop.isIdle).toBe(false)
    commit(2)
    commit(3)
    await settle()
    expect(machine.words).toEqual([])
    expect(machine.batches).toEqual([1])
    machine.gate = null
    open()
    await settle()
    expect(machine.words).toEqual(['a', 'b', 'c'])
    expect(loop.isIdle).toBe(true)
  })

  it('gives each waiter the result of its own command', async () => {
    const calls = ['a', 'b'].map((word) => proposals.add(bytesOf(word), {}))
    const outcomes = proposals.take().map(({ ref }, position) => ({ ref, index: asIndex(position + 2), term: asTerm(1) }))
    proposals.outcomes(outcomes, asTerm(1), () => ({}))
    core.memory = [{ ...entryOf(1, ''), type: EntryType.noop }, entryOf(2, 'a'), entryOf(3, 'b')]
    commit(3)
    await settle()
    expect((await Promise.all(calls)).map(({ result }) => result)).toEqual([1, 2])
  })

  it('treats an exception from the machine as fatal', async () => {
    machine.failure = new Error('out of order')
    inMemory('a')
    expect(() => commit(1)).toThrow(expect.objectContaining({ code: 'STATE_MACHINE_FAILED', cause: machine.failure }))
  })

  it('treats a rejection from the machine as fatal', async () => {
    machine.gate = Promise.reject(new Error('later'))
    inMemory('a')
    commit(1)
    await settle()
    expect(failures).toEqual([expect.objectContaining({ code: 'STATE_MACHINE_FAILED' })])
    expect(applied).toEqual([])
  })

  it('requires one result per command', () => {
    machine.apply = () => []
    inMemory('a')
    expect(() => commit(1)).toThrow(/answered 1 commands with 0 results/)
  })

  it('reports an `apply` that returns nothing', () => {
    machine.apply = () => undefined as never
    inMemory('a')
    expect(() => commit(1)).toThrow(
      expect.objectContaining({ code: 'STATE_MACHINE_FAILED', message: 'the state machine answered 1 commands with undefined' }),
    )
  })

  it('throws instead of applying entries with a gap', () => {
    core.entries = () => [entryOf(1, 'a'), entryOf(3, 'c')]
    expect(() => commit(3)).toThrow(/without a gap/)
    expect(machine.words).toEqual([])
  })

  it('never applies an entry twice', () => {
    core.entries = () => [entryOf(1, 'a')]
    commit(1)
    expect(() => commit(2)).toThrow(/in order/)
    expect(machine.words).toEqual(['a'])
  })

  it('stops when committed entries are neither in memory nor in storage', async () => {
    commit(1)
    await settle()
    expect(failures).toEqual([expect.objectContaining({ code: 'INVARIANT' })])
  })

  it('skips the entries that a snapshot covers, and applies those after it', async () => {
    inMemory('a', 'b', 'c', 'd', 'e')
    loop.commit(asIndex(5))
    install(4, 'w x y z')
    loop.restore(metaOf(4), Promise.resolve())
    loop.pump()
    await settle()
    expect(machine.words).toEqual(['w', 'x', 'y', 'z', 'e'])
    expect(restored).toEqual([4])
    expect(applied).toEqual([5])
  })

  it('restores a snapshot only after its file is installed, and applies nothing meanwhile', async () => {
    let installed = (): void => undefined
    inMemory('a')
    loop.restore(metaOf(4), new Promise<void>((resolve) => (installed = resolve)))
    loop.pump()
    loop.pump()
    await settle()
    expect(machine.restores).toBe(0)
    install(4, 'w x y z')
    installed()
    await settle()
    expect(machine.words).toEqual(['w', 'x', 'y', 'z'])
  })

  it('an empty snapshot resets the machine', async () => {
    machine.words = ['old']
    install(4, '')
    loop.restore(metaOf(4), Promise.resolve())
    loop.pump()
    await settle()
    expect(machine.words).toEqual([])
    expect(loop.appliedIndex).toBe(4)
  })

  it('stops on a snapshot that is older than the applied state', async () => {
    inMemory('a', 'b', 'c')
    commit(3)
    await settle()
    install(2, 'old state')
    expect(() => loop.restore(metaOf(2), Promise.resolve())).toThrow(expect.objectContaining({ code: 'INVARIANT' }))
    expect(machine.words).toEqual(['a', 'b', 'c'])
    expect(restored).toEqual([])
  })

  it('stops on a second snapshot until the first is restored', () => {
    loop.restore(metaOf(4), Promise.resolve())
    expect(() => loop.restore(metaOf(8), Promise.resolve())).toThrow(expect.objectContaining({ code: 'INVARIANT' }))
  })

  it('restores a snapshot that arrives during a log read, and discards the read', async () => {
    let open = (): void => undefined
    storage.readGate = new Promise((resolve) => (open = resolve))
    commit(2)
    install(4, 'w x')
    loop.restore(metaOf(4), Promise.resolve())
    loop.pump()
    open()
    await settle()
    expect(failures).toEqual([])
    expect(machine.words).toEqual(['w', 'x'])
  })

  it('runs a whenIdle callback only between batches', async () => {
    let open = (): void => undefined
    const cuts: (SnapshotPoint & { readonly words: number })[] = []
    const cut = (at: SnapshotPoint): void => void cuts.push({ ...at, words: machine.words.length })
    inMemory('a', 'b', 'c', 'd', 'e')
    commit(1)
    loop.whenIdle(cut)
    machine.gate = new Promise((resolve) => (open = resolve))
    commit(5)
    loop.whenIdle(cut)
    expect(cuts).toHaveLength(1)
    open()
    await settle()
    expect(cuts).toEqual([
      { index: 1, term: 1, timeMs: 10, before: START, words: 1 },
      { index: 3, term: 1, timeMs: 30, before: { index: 2, term: 1, timeMs: 20 }, words: 3 },
    ])
  })

  it('does nothing after it is stopped, even in the middle of a batch', async () => {
    let open = (): void => undefined
    machine.gate = new Promise((resolve) => (open = resolve))
    inMemory('a', 'b')
    commit(2)
    loop.stop()
    open()
    await settle()
    expect(applied).toEqual([])
    loop.pump()
    expect(machine.batches).toEqual([2])
  })
})
