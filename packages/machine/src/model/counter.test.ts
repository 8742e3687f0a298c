import { expect, it } from 'vitest'
import { keyFromString } from '../backend/byte-string.js'
import { epoch, machineAfter, put } from '../machine/driven-machine.test-support.js'
import type { IncrementCommand } from './command.js'
import { parseCounter } from './counter.js'

const add = (by: number, ttlMs = 0): IncrementCommand => ({ type: 'increment', stamp: null, key: keyFromString('n'), by, ttlMs })

it('increment starts from 0, and applies a retry only once, also after a state transfer', async () => {
  const machine = machineAfter(epoch(1), add(2))
  const opened = machine.run({ type: 'openSession', ttlMs: 1000, clientNonce: new Uint8Array(16) })
  const command = { ...add(-5), stamp: { session: 'session' in opened ? opened.session : 0, sequence: 1, firstUnanswered: 1 } }
  const result = { type: 'incremented', value: -3, metadata: { createRevision: 2, modRevision: 3, version: 2 } }
  expect(machine.run(command)).toEqual(result)
  const copy = await machine.copy()
  expect(copy.run(command)).toEqual(result)
  expect(copy.text('n')).toBe('-3')
})

it.each(['', '1.5', ' 1', '1\n', '1e3', '9007199254740992'])('increment refuses the stored value %j and keeps it', (text) => {
  const machine = machineAfter(epoch(1), put('n', text))
  expect(parseCounter(keyFromString(text))).toBeNull()
  expect(machine.run(add(1))).toEqual({ type: 'refused', code: 'INVALID' })
  expect(machine.text('n')).toBe(text)
})

it('increment is refused on overflow, and when the store is full', () => {
  const machine = machineAfter(epoch(1), add(Number.MAX_SAFE_INTEGER))
  expect(machine.run(add(1))).toEqual({ type: 'refused', code: 'TOO_LARGE' })
  expect(machine.run({ type: 'space', full: true }, add(-1))).toEqual({ type: 'refused', code: 'NO_SPACE' })
})

it("a counter's TTL runs from the increment that created the key", () => {
  const machine = machineAfter(epoch(1), add(1, 1000))
  machine.nowMs = 1000
  expect(machine.run(add(1, 1000))).toMatchObject({ value: 2 })
  machine.nowMs = 1001
  expect(machine.run(add(1, 1000))).toMatchObject({ value: 1 })
})
