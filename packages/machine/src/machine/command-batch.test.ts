import { type AppliedCommand, asIndex, asTerm } from '@balsa/raft'
import { expect, it } from 'vitest'
import { MemoryBackend } from '../backend/memory-backend.js'
import { encodeCommand } from '../model/command.js'
import { KvStateMachine } from './kv-state-machine.js'

const putAt = (index: number): AppliedCommand => ({
  index: asIndex(index),
  term: asTerm(1),
  timeMs: index,
  command: encodeCommand({ type: 'put', stamp: null, key: Uint8Array.of(index), value: Uint8Array.of(index) }),
})

it("apply stops after the command that exhausts the time slice, and stores that command's index", () => {
  const backend = new MemoryBackend({ persistent: true })
  let asked = 0
  expect(new KvStateMachine({ backend }).apply([2, 4, 6, 8].map(putAt), () => ++asked === 2)).toHaveLength(2)
  expect(backend.appliedIndex).toBe(4)
  expect(new KvStateMachine({ backend }).query({ type: 'stats' })).toMatchObject({ appliedIndex: 4, keys: 2 })
})

it('apply runs at least one command when the time is up, and does not decode the remaining ones', () => {
  const ofNewerFormat = { ...putAt(2), command: Uint8Array.of(255, 4) }
  const machine = new KvStateMachine()
  expect(machine.apply([putAt(1), ofNewerFormat], () => true)).toHaveLength(1)
  expect(() => machine.apply([ofNewerFormat])).toThrow('written by a newer version')
})
