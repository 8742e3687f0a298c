import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { allOf } from '../backend/all-of.js'
import { keyFromString as bytes } from '../backend/byte-string.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { NaiveStore } from '../conformance/naive-store.js'
import { DrivenMachine, epoch, machineAfter, put, touch } from '../machine/driven-machine.test-support.js'
import { rebaseSnapshot } from '../machine/rebase.js'
import { REVISION_OF_AGE } from '../machine/retention.js'
import type { Command } from '../model/command.js'
import { PLAIN_RANGE } from '../model/key-range.js'
import { Salvage } from '../salvage/salvage.js'

const WALL = 1_800_000_000_000
const HOUR = 3_600_000
const V7 = { clusterVersion: 7 }
const V8 = { clusterVersion: 8 }
const ADVANCE: Command = { type: 'advance' }
const ALL = { ...PLAIN_RANGE, key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }

const expiring = (key: string, ttlMs: number): Command => ({ type: 'put', stamp: null, key: bytes(key), value: bytes('v'), ttlMs })
/** A reading by which the wall clock has gained `aheadMs` on cluster time. */
const reading = (aheadMs: number, term = 1): Command => ({ type: 'wallClock', term, offsetMs: WALL + aheadMs })
const oldReading = (elapsedMs: number, term = 1): Command => ({ type: 'clock', term, wallMs: WALL + elapsedMs })
const started = (...commands: Command[]) => machineAfter(epoch(1, V8), reading(0), ...commands)
const liveKeys = (machine: DrivenMachine) =>
  machine.query({ type: 'range', request: ALL, maxBytes: Infinity }).result?.entries.map(({ key }) => key)

function remainingMs(machine: DrivenMachine, key: string): number | undefined {
  const lease = machine.query({ type: 'get', key: bytes(key) }).record?.lease ?? 0n
  return machine.query({ type: 'lease', lease, withKeys: false, keysFrom: '' }).lease?.remainingMs
}

const step = fc.oneof(
  fc.record({ put: fc.nat(39), ttlMs: fc.constantFrom(1, 500, 3000, 20_000) }),
  fc.record({ touch: fc.nat(39), ttlMs: fc.constantFrom(1, 500, 3000, 20_000) }),
  fc.record({ fill: fc.constantFrom(500, 3000, 20_000) }),
  fc.record({ passMs: fc.constantFrom(0, 1, 499, 1000) }),
  fc.record({ aheadMs: fc.constantFrom(0, 0, 1, 500, -500, 2500, -2500, 10_000, -10_000, WALL, -WALL), isNewTerm: fc.boolean() }),
)

it('ends each key at the earlier of its two deadlines, for good, and at the revisions of the model', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      const machine = new DrivenMachine()
      const model = new NaiveStore()
      const keys = new Map<string, { runningMs: number; wallMs: number }>()
      let aheadMs = 0
      const run = (command: Command): void => {
        const result = machine.run(command)
        model.epoch = machine.epoch
        expect(result).toEqual(model.apply(machine.appliedIndex, machine.nowMs, command))
        for (const [key, { runningMs, wallMs }] of keys) if (machine.nowMs > runningMs || machine.nowMs + aheadMs > wallMs) keys.delete(key)
      }
      const deadlineIn = (ttlMs: number) => ({ runningMs: machine.nowMs + ttlMs, wallMs: machine.nowMs + aheadMs + ttlMs })
      const write = (key: number, ttlMs: number): void => {
        keys.set(`k${key}`, deadlineIn(ttlMs))
        run(expiring(`k${key}`, ttlMs))
      }
      for (const command of [epoch(1, V8), reading(0)]) run(command)
      for (const one of steps) {
        if ('put' in one) write(one.put, one.ttlMs)
        else if ('touch' in one) {
          const key = `k${one.touch}`
          if (keys.has(key)) keys.set(key, deadlineIn(one.ttlMs))
          run(touch(key, one.ttlMs))
        } else if ('fill' in one) for (let key = 10; key < 40; key++) write(key, one.fill)
        else if ('passMs' in one) {
          machine.nowMs += one.passMs
          run(ADVANCE)
        } else {
          if (one.isNewTerm) run(epoch(++machine.term, V8))
          aheadMs = one.aheadMs
          run(reading(aheadMs, machine.term))
        }
        expect(liveKeys(machine)).toEqual([...keys.keys()].sort())
        expect(machine.query({ type: 'range', request: { ...ALL, countOnly: true }, maxBytes: 1 }).result?.count).toBe(keys.size)
        expect(machine.revision).toBe(model.revision)
      }
      machine.nowMs += 20_001
      while (machine.advanceAtMs !== null) run(ADVANCE)
      expect(machine.keys).toBe(0)
    }),
    { numRuns: 60 },
  )
})

describe('a jump of the wall clock', () => {
  it('gives a key its time back when a clock that was ahead is corrected before the key has ended', () => {
    const machine = started(expiring('k', 10 * HOUR), reading(8 * HOUR))
    expect(remainingMs(machine, 'k')).toBe(2 * HOUR)
    machine.run(reading(0))
    expect(remainingMs(machine, 'k')).toBe(10 * HOUR)
  })

  it('leaves a lease that a user has granted alone', () => {
    const machine = started({ type: 'leaseGrant', stamp: null, lease: 7n, ttlMs: 5000 }, put('k', '', 7n), reading(HOUR))
    expect(remainingMs(machine, 'k')).toBe(5000)
  })

  it('does not count against a key that was written after an election, but before its reading', () => {
    const machine = started(expiring('old', HOUR))
    machine.run(epoch(++machine.term, V8), expiring('new', HOUR), reading(2 * HOUR, 2))
    expect(liveKeys(machine)).toEqual(['new'])
    machine.run(reading(4 * HOUR, 2))
    expect(liveKeys(machine)).toEqual([])
  })

  it('ages the history, unless the clock only returns to where it has been', () => {
    const machine = started(put('k'), reading(-9 * HOUR), reading(0))
    expect(machine[REVISION_OF_AGE](HOUR)).toBe(0)
    machine.run(reading(2 * HOUR))
    expect(machine[REVISION_OF_AGE](HOUR)).toBe(machine.revision)
  })

  it('still ends keys after thousands of boots in 1970', () => {
    const machine = started(expiring('k', HOUR))
    for (let boots = 0; boots < 2000; boots++) machine.run(reading(-WALL), reading(0))
    machine.run(reading(2 * HOUR))
    expect(machine.keys).toBe(0)
  })

  it('is ignored if another term has logged it, and refused from a client', () => {
    const machine = started(expiring('k', HOUR), reading(2 * HOUR, 2))
    expect(remainingMs(machine, 'k')).toBe(HOUR)
    expect(machine.admit(reading(0))?.code).toBe('INVALID')
  })
})

describe('a key from cluster version 7', () => {
  /** The key has 7 hours left: one has run, and two were downtime. The clock has since been set 5 hours ahead. */
  function atVersion7(): DrivenMachine {
    const machine = machineAfter(epoch(1, V7), oldReading(0), expiring('k', 10 * HOUR))
    machine.nowMs = HOUR
    machine.run(epoch(++machine.term, V7), oldReading(3 * HOUR, 2), oldReading(8 * HOUR, 2))
    return machine
  }

  it('keeps its remaining time across the raise, and then follows the new rule', async () => {
    const raised = atVersion7()
    raised.run(epoch(9, V8), oldReading(20 * HOUR, 2))
    expect(remainingMs(raised, 'k')).toBe(7 * HOUR)
    raised.run(reading(7 * HOUR, 2))
    const machine = await raised.copy()
    expect(remainingMs(machine, 'k')).toBe(7 * HOUR)
    machine.run(reading(-2 * HOUR, 2), reading(9 * HOUR, 2))
    expect(remainingMs(machine, 'k')).toBe(5 * HOUR)
    machine.nowMs += 5 * HOUR + 1
    machine.run(ADVANCE)
    expect(machine.keys).toBe(0)
  })

  it('loses the time for which the cluster was stopped for the upgrade, or its backup has lain', async () => {
    const restored = new DrivenMachine()
    await restored.restore(rebaseSnapshot(atVersion7().snapshot()))
    restored.nowMs = HOUR
    restored.run(epoch(1, V8), reading(10 * HOUR))
    expect(remainingMs(restored, 'k')).toBe(4 * HOUR)
  })

  it('counts an outage against a key that is written right after the raise', () => {
    const machine = atVersion7()
    machine.run(epoch(9, V8), expiring('new', HOUR))
    machine.run(epoch(++machine.term, V8), reading(9 * HOUR, 3))
    expect(liveKeys(machine)).toEqual(['k'])
  })

  it('is not ended by the upgrade of a machine whose last reading was taken in 1970', () => {
    const machine = atVersion7()
    machine.run(oldReading(-WALL, 2))
    machine.run(epoch(++machine.term, V8), reading(7 * HOUR, 3))
    expect(remainingMs(machine, 'k')).toBe(7 * HOUR)
  })
})

it.each(['leaseDeadlines', 'meta'])('keeps both deadlines of a key through a salvage that has lost the table %s', async (lost) => {
  const persistent = () => Object.assign(new MemoryBackend(), { persistent: true })
  const backend = persistent()
  new DrivenMachine({ backend }).run(epoch(1, V8), reading(0), reading(-WALL), expiring('past', HOUR), reading(0), expiring('k', 3 * HOUR))
  const salvage = await Salvage.survey({
    appliedIndex: backend.appliedIndex,
    scan: (table) => (table === lost ? [{ lost: { from: '', to: null, keys: 2 } }] : allOf(backend, table, 64)),
  })
  const machine = new DrivenMachine()
  await machine.restore((await salvage.rebuild(persistent())).snapshot())
  machine.run(epoch(++machine.term, V8), reading(2 * HOUR, 2))
  expect(remainingMs(machine, 'k')).toBe(HOUR)
  machine.nowMs = HOUR + 1
  machine.run(ADVANCE)
  expect(machine.keys).toBe(0)
})
