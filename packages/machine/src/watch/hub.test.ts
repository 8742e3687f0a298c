import { asIndex, asTerm, ManualClock } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { type Command, encodeCommand } from '../model/command.js'
import { KvStateMachine } from '../machine/kv-state-machine.js'
import { countBlocksRead } from '../mvcc/history-reads.test-support.js'
import type { TxnOperation } from '../model/txn.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import type { Watcher, WatchRequest } from './types.js'

const bytes = (text: string): Uint8Array => Uint8Array.from(text, (character) => character.charCodeAt(0))
const text = (from: Uint8Array): string => String.fromCharCode(...from)
const EVERYTHING = { key: bytes('\0'), rangeEnd: bytes('\0') }
const PLAIN = { startRevision: 0, previous: false, noPut: false, noDelete: false }
const put = (key: string, value: string): Command => ({ type: 'put', stamp: null, key: bytes(key), value: bytes(value) })
const remove = (key: string): Command => ({ type: 'delete', stamp: null, key: bytes(key) })
const prefix = (of: string): Pick<WatchRequest, 'key' | 'rangeEnd'> => ({
  key: bytes(of),
  rangeEnd: bytes(of.slice(0, -1) + String.fromCharCode(of.charCodeAt(of.length - 1) + 1)),
})
const all = (commands: readonly TxnOperation[]): Command => ({
  type: 'txn',
  stamp: null,
  txn: { compares: [], success: commands, failure: [] },
})

class Fixture {
  readonly machine: KvStateMachine
  #index = 0

  constructor(machine = new KvStateMachine()) {
    this.machine = machine
  }

  /** Applies the commands as one batch. */
  apply(...commands: Command[]): void {
    this.machine.applyAtOnce(
      commands.map((command) => ({ index: asIndex(++this.#index), term: asTerm(1), timeMs: 0, command: encodeCommand(command) })),
    )
  }

  watch(request: Partial<WatchRequest>): { readonly watcher: Watcher; readonly calls: () => number } {
    let calls = 0
    const watcher = this.machine.watches.open({ ...PLAIN, ...EVERYTHING, ...request }, () => void (calls += 1))
    return { watcher, calls: () => calls }
  }
}

/** Pulls all events as text: `revision key=value`, `key-` for a deletion, and the previous value in parentheses. */
function drain(watcher: Watcher, maxBytes = Number.POSITIVE_INFINITY): string[] {
  const seen: string[] = []
  for (let delivery = watcher.pull(maxBytes); delivery !== null; delivery = watcher.pull(maxBytes)) {
    if (delivery.type === 'compacted') {
      seen.push(`compacted ${delivery.compactedRevision}`)
      break
    }
    for (const { type, key, record, previous, revision } of delivery.events) {
      const value = type === 'put' ? `=${text(record?.value ?? bytes('?'))}` : '-'
      seen.push(`${revision} ${text(key)}${value}${previous === null ? '' : `(${text(previous.value)})`}`)
    }
    if (delivery.more) seen.push('...')
  }
  return seen
}

describe('a watcher', () => {
  it('a watcher is notified once when events are ready, and gets them in order', () => {
    const { apply, watch } = bound(new Fixture())
    const { watcher, calls } = watch({})
    expect(watcher.pull(1000)).toBeNull()
    expect(watcher.position).toBe(1)
    apply(put('b', '1'), put('a', '2'))
    apply(put('a', '3'))
    expect(calls()).toBe(1)
    expect(watcher.position).toBe(1)
    expect(drain(watcher)).toEqual(['2 b=1', '3 a=2', '4 a=3'])
    expect(watcher.position).toBe(4)
    apply(remove('a'))
    expect(calls()).toBe(2)
    expect(drain(watcher)).toEqual(['5 a-'])
    watcher.close()
    apply(put('z', '1'))
    expect(calls()).toBe(2)
    expect(drain(watcher)).toEqual([])
  })

  it('a watcher can watch a key, a prefix, a range, or everything from a key on', () => {
    const { apply, watch } = bound(new Fixture())
    const watchers = [
      { key: bytes('b'), rangeEnd: bytes('') },
      prefix('b'),
      { key: bytes('b'), rangeEnd: bytes('bb') },
      { key: bytes('bb'), rangeEnd: bytes('\0') },
    ]
    const open = watchers.map((range) => watch(range).watcher)
    for (const key of ['a', 'b', 'ba', 'bb', 'c', '\xff']) apply(put(key, ''))
    expect(open.map((watcher) => drain(watcher).map((each) => each.slice(2, -1)))).toEqual([
      ['b'],
      ['b', 'ba', 'bb'],
      ['b', 'ba'],
      ['bb', 'c', '\xff'],
    ])
  })
})

describe('a transaction', () => {
  it("a transaction's events arrive in one delivery, even if only some of its keys are watched", () => {
    const { apply, watch } = bound(new Fixture())
    const { watcher } = watch(prefix('b'))
    const write = (key: string): TxnOperation => ({ type: 'put', key: bytes(key), value: bytes('v'), lease: 0n, previous: false })
    apply(all(['b2', 'a', 'b1', 'c'].map(write)))
    expect(watcher.pull(1000)).toMatchObject({ revision: 2, more: false, events: [{ revision: 2 }, { revision: 2 }] })
    apply(all([{ type: 'delete', ...prefix('b'), previous: false }]))
    expect(drain(watcher)).toEqual(['3 b1-', '3 b2-'])
  })
})

describe('a start revision', () => {
  it('a watch can start as far back as the compacted revision, and reports compaction for an earlier start', () => {
    const { apply, watch } = bound(new Fixture())
    for (let at = 2; at <= 9; at++) apply(put('k', String(at)))
    apply({ type: 'compact', stamp: null, revision: 5 })
    expect(drain(watch({ startRevision: 7 }).watcher)).toEqual(['7 k=7', '8 k=8', '9 k=9'])
    expect(drain(watch({ startRevision: 5, previous: true }).watcher)).toEqual(['5 k=5', '6 k=6(5)', '7 k=7(6)', '8 k=8(7)', '9 k=9(8)'])
    const { watcher } = watch({ startRevision: 4 })
    expect(drain(watcher)).toEqual(['compacted 5'])
    expect(watcher.pull(1000)).toBeNull()
  })

  it('a watch that starts at a future revision waits for that revision', () => {
    const { apply, watch } = bound(new Fixture())
    const { watcher } = watch({ startRevision: 4 })
    expect([drain(watcher), watcher.position]).toEqual([[], 3])
    for (const key of ['a', 'b', 'c']) apply(put(key, ''))
    expect([drain(watcher), watcher.position]).toEqual([['4 c='], 4])
  })

  it('rejects a start revision that is negative or not an integer', () => {
    const { watch } = bound(new Fixture())
    for (const startRevision of [-1, 1.5, Number.NaN]) expect(() => watch({ startRevision })).toThrow(/cannot start/)
  })
})

describe('a slow watcher', () => {
  it('a slow watcher gets the missed events when it pulls again, and can resume in the middle of a revision', () => {
    const { apply, watch } = bound(new Fixture())
    const { watcher, calls } = watch({})
    expect(watcher.pull(1000)).toBeNull()
    for (let at = 2; at <= 1000; at++) apply(put(`k${at % 7}`, String(at)))
    apply(all([{ type: 'delete', ...EVERYTHING, previous: false }]))
    expect(calls()).toBe(1)
    const seen = drain(watcher, 150)
    expect(seen.length).toBe(999 + 7 + 3)
    expect(seen.slice(-5)).toEqual(['...', '1001 k4-', '1001 k5-', '...', '1001 k6-'])
    expect(watcher.position).toBe(1001)
  })

  it('a slow watcher learns that the history was compacted while it lagged', () => {
    const { apply, watch } = bound(new Fixture(new KvStateMachine({ watch: { maxRecentBytes: 0 } })))
    const { watcher } = watch({})
    for (let at = 2; at <= 200; at++) apply(put('k', String(at)))
    apply({ type: 'compact', stamp: null, revision: 150 })
    expect(drain(watcher)).toEqual(['compacted 150'])
    const next = watch({ startRevision: 150 }).watcher
    expect(drain(next).length).toBe(51)
  })
})

describe('a caught-up watcher', () => {
  it('a caught-up watcher gets events even if the same batch compacts them', () => {
    const { apply, watch } = bound(new Fixture())
    const { watcher } = watch({ previous: true })
    apply(put('k', '1'), put('k', '2'), remove('k'), put('k', '3'), { type: 'compact', stamp: null, revision: 5 }, { type: 'advance' })
    expect(drain(watcher)).toEqual(['2 k=1', '3 k=2(1)', '4 k-(2)', '5 k=3'])
  })
})

describe('a lagging watcher', () => {
  it('a lagging watcher gets small deliveries, because each is buffered for a slow client', () => {
    const { apply, watch } = bound(new Fixture())
    const { watcher } = watch({})
    for (let at = 0; at < 100; at++) apply(put('k', 'v'.repeat(10_000)))
    const delivery = watcher.pull(Number.POSITIVE_INFINITY)
    expect(delivery?.type === 'events' && delivery.events.length).toBeLessThan(10)
    expect(drain(watcher).length).toBeGreaterThan(90)
  })
})

describe('very many watchers of one key', () => {
  it('many watchers of one key are each notified once, over several event-loop iterations, and miss no event', () => {
    const turns: (() => void)[] = []
    const clock = { now: () => 0, setTimer: () => ({ cancel: () => undefined }), defer: (run: () => void) => void turns.push(run) }
    const { apply, watch } = bound(new Fixture(new KvStateMachine({ clock })))
    const open = Array.from({ length: 200 }, () => watch({}))
    for (const { watcher } of open) expect(watcher.pull(1000)).toBeNull()
    const notified = (): number => open.reduce((sum, { calls }) => sum + calls(), 0)
    apply(put('k', '1'))
    apply(put('k', '2'))
    expect(notified()).toBeLessThan(50)
    for (let turn = turns.shift(), before = notified(); turn !== undefined; turn = turns.shift(), before = notified()) {
      turn()
      expect(notified() - before).toBeLessThan(50)
    }
    expect(open.map(({ calls }) => calls())).toEqual(open.map(() => 1))
    for (const { watcher } of open) expect(drain(watcher)).toEqual(['2 k=1', '3 k=2'])
    apply(put('k', '3'))
    for (let turn = turns.shift(); turn !== undefined; turn = turns.shift()) turn()
    expect(notified()).toBe(400)
  })

  it('watchers of a large value are notified one per event-loop iteration', () => {
    const turns: (() => void)[] = []
    const clock = { now: () => 0, setTimer: () => ({ cancel: () => undefined }), defer: (run: () => void) => void turns.push(run) }
    const { apply, watch } = bound(new Fixture(new KvStateMachine({ clock })))
    const open = Array.from({ length: 20 }, () => watch({}))
    for (const { watcher } of open) expect(watcher.pull(1000)).toBeNull()
    const notified = (): number => open.reduce((sum, { calls }) => sum + calls(), 0)
    apply(put('k', 'v'.repeat(1_000_000)))
    expect(notified()).toBe(1)
    for (let turn = turns.shift(), before = notified(); turn !== undefined; turn = turns.shift(), before = notified()) {
      turn()
      expect(notified() - before).toBeLessThanOrEqual(1)
    }
    expect(notified()).toBe(20)
  })

  it('areCaughtUp is true only once all watchers have been notified', () => {
    const turns: (() => void)[] = []
    const clock = { now: () => 0, setTimer: () => ({ cancel: () => undefined }), defer: (run: () => void) => void turns.push(run) }
    const { apply, watch, machine } = bound(new Fixture(new KvStateMachine({ clock })))
    const open = Array.from({ length: 20 }, () => watch({}))
    for (const { watcher } of open) expect(watcher.pull(1000)).toBeNull()
    expect(machine.watches.areCaughtUp).toBe(true)
    apply(put('k', '1'))
    expect(open.at(-1)?.calls()).toBe(0)
    expect(machine.watches.areCaughtUp).toBe(false)
    for (let turn = turns.shift(); turn !== undefined; turn = turns.shift()) turn()
    expect(open.at(-1)?.calls()).toBe(1)
    expect(machine.watches.areCaughtUp).toBe(true)
  })
})

describe('the history', () => {
  it('reads the history once for all lagging watchers, in time slices, and stops until they pull', () => {
    const turns: (() => void)[] = []
    const clock = { now: () => 0, setTimer: () => ({ cancel: () => undefined }), defer: (run: () => void) => void turns.push(run) }
    const backend = new MemoryBackend()
    const { apply, watch } = bound(new Fixture(new KvStateMachine({ backend, clock, watch: { sliceEvents: 100, maxPendingRevisions: 0 } })))
    for (let at = 2; at <= 1001; at++) apply(put(`k${at % 10}`, String(at)))
    const blocks = backend.keys('history', { from: '', to: null }, 1000).length
    const read = countBlocksRead(backend)
    const open = Array.from({ length: 50 }, (_, at) => watch({ ...prefix(`k${at % 10}`), startRevision: 2 + at }))
    for (let turn = turns.shift(); turn !== undefined; turn = turns.shift()) turn()
    // A block is read again if a slice starts inside it, hence the margin. No watcher pulls, so the pass is not repeated.
    expect(read.blocks).toBeLessThan(blocks + 12)
    expect(open.map(({ calls }) => calls())).toEqual(open.map(() => 1))
    expect(turns).toEqual([])
  })
})

function bound(fixture: Fixture) {
  return { apply: fixture.apply.bind(fixture), watch: fixture.watch.bind(fixture), machine: fixture.machine }
}

it('limits the number of open watchers', () => {
  const { machine } = new Fixture(new KvStateMachine({ watch: { maxWatchers: 2 } }))
  const open = () => machine.watches.open({ ...PLAIN, ...EVERYTHING }, () => undefined)
  const [first] = [open(), open()]
  expect(open).toThrow(expect.objectContaining({ code: 'OVERLOADED', family: 'refused' }))
  first.close()
  expect(open).not.toThrow()
})

it('counts a watcher with long keys as several toward `maxWatchers`, and frees them once if it is closed twice', () => {
  const { machine } = new Fixture(new KvStateMachine({ watch: { maxWatchers: 20 } }))
  const open = () => machine.watches.open({ ...PLAIN, ...EVERYTHING, key: new Uint8Array(8000) }, () => undefined)
  const first = open()
  expect(open).toThrow(expect.objectContaining({ code: 'OVERLOADED' }))
  first.close()
  first.close()
  expect(open).not.toThrow()
  expect(open).toThrow(expect.objectContaining({ code: 'OVERLOADED' }))
})

it('frees the slot of a watcher whose start is compacted', () => {
  const { machine } = new Fixture(new KvStateMachine({ watch: { maxWatchers: 1 } }))
  const put: Command = { type: 'put', stamp: null, key: bytes('k'), value: bytes('v') }
  const commands: readonly Command[] = [put, put, put, { type: 'compact', stamp: null, revision: 4 }]
  machine.applyAtOnce(commands.map((each, at) => ({ index: asIndex(at + 1), term: asTerm(1), timeMs: 0, command: encodeCommand(each) })))
  for (let round = 0; round < 2; round++) {
    const watcher = machine.watches.open({ ...PLAIN, ...EVERYTHING, startRevision: 2 }, () => undefined)
    expect(watcher.pull(1000)).toMatchObject({ type: 'compacted' })
    watcher.close()
  }
})

describe('a revision that is searched in several slices', () => {
  const write = (key: string): TxnOperation => ({ type: 'put', key: bytes(key), value: bytes('v'), lease: 0n, previous: false })
  const writes = (of: string, count: number): TxnOperation[] => Array.from({ length: count }, (_, at) => write(`${of}${at}`))
  const removal = (of: string): TxnOperation => ({ type: 'delete', ...prefix(of), previous: false })

  function sliced() {
    const clock = new ManualClock()
    const longCommands = { keys: 0, isTurnOver: () => false }
    const { machine, watch } = bound(new Fixture(new KvStateMachine({ clock, longCommands, watch: { sliceEvents: 5 } })))
    const entryOf = (command: Command) => ({
      index: asIndex(machine.appliedIndex + 1),
      term: asTerm(1),
      timeMs: 0,
      command: encodeCommand(command),
    })
    return {
      clock,
      watch,
      apply: (command: Command) => machine.applyAtOnce([entryOf(command)]),
      applyLong: (command: Command) => machine.apply([entryOf(command)]),
    }
  }

  it('delivers no part of a revision that is compacted while it is being searched for a lagging watcher', () => {
    const { clock, watch, apply } = sliced()
    watch({})
    apply(all(writes('a', 10)))
    apply(put('b', '1'))
    const { watcher } = watch({ ...prefix('a'), startRevision: 2 })
    clock.step()
    apply({ type: 'compact', stamp: null, revision: 3 })
    clock.advance(0)
    expect(drain(watcher)).toEqual(['compacted 3'])
  })

  it('notifies a watcher again if its undelivered revision was withheld while the history was searched', async () => {
    const { clock, watch, apply, applyLong } = sliced()
    const { watcher, calls } = watch(prefix('b'))
    apply(all([write('b'), ...writes('a', 10), write('c')]))
    watch({ ...prefix('other'), startRevision: 2 })
    clock.step()
    await applyLong(all([removal('a'), removal('c')]))
    expect([drain(watcher), calls()]).toEqual([[], 1])
    clock.advance(0)
    expect([calls(), drain(watcher)]).toEqual([2, ['2 b=v']])
  })

  it('delivers a revision over several iterations if many unwatched events lie between the watched ones', async () => {
    const { clock, watch, apply, applyLong } = sliced()
    for (let at = 0; at < 10; at++) apply(all(writes(`a${at}/`, 1000)))
    const { watcher, calls } = watch(prefix('b'))
    await applyLong(all([write('b1'), removal('a'), write('b2')]))
    clock.advance(0)
    const seen = drain(watcher)
    expect(seen).toEqual(['12 b1=v', '...'])
    for (let notified = calls(); clock.pending > 0; notified = calls()) {
      clock.advance(0)
      if (calls() > notified) seen.push(...drain(watcher))
    }
    expect(seen).toEqual(['12 b1=v', '...', '12 b2=v'])
  })
})
