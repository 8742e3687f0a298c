import { expect, it } from 'vitest'
import { MemoryBackend } from '../backend/memory-backend.js'
import { DrivenMachine, epoch, machineAfter, put } from '../machine/driven-machine.test-support.js'
import { MAX_CLUSTER_VERSION } from './cluster-version.js'
import { type Command, decodeCommand, encodeCommand } from './command.js'

const increment: Command = { type: 'increment', stamp: null, key: Uint8Array.of(1), by: -3, ttlMs: 5, user: 'ann' }
const NEWER = /written by a newer version/

it('encodes old commands in format 9 and version 2 commands in format 10, and rejects each in the other format', () => {
  const bump: Command = { type: 'bumpRevision', stamp: null, by: 1, atLeast: 2, markCompacted: true }
  for (const [command, format] of [
    [put('a'), 9],
    [increment, 10],
    [bump, 10],
    [epoch(2 ** 52 - 1), 10],
  ] as const) {
    const bytes = encodeCommand(command)
    expect(bytes[0]).toBe(format)
    expect(decodeCommand(bytes)).toEqual(command)
    expect(() => decodeCommand(Uint8Array.of(19 - format, ...bytes.subarray(1)))).toThrow('not supported')
  }
})

it('admits a command that will follow the first raise, refuses it in a log before that, and admits no internal command', () => {
  const machine = new DrivenMachine()
  expect(machine.admit(increment)).toBeNull()
  expect(machine.run(increment)).toEqual({ type: 'refused', code: 'FEATURE_UNAVAILABLE' })
  for (const command of [epoch(2), { type: 'space', full: false }, { type: 'advance' }] as const)
    expect(machine.admit({ ...command, user: '' })?.code).toBe('INVALID')
})

it('stores the cluster version in the tables and in snapshots, but writes no record for version 1', async () => {
  const backend = new MemoryBackend({ persistent: true })
  const machine = new DrivenMachine({ backend })
  machine.run(put('a'))
  expect(backend.keys('meta', { from: '', to: null }, 9)).toEqual(['counters', 'machine'])
  expect(backend.get('meta', 'machine')?.[0]).toBe(2)
  machine.run(epoch(7))
  expect(backend.get('meta', 'machine')?.[0]).toBe(3)
  const received = new MemoryBackend({ persistent: true })
  await machine.copy({ backend: received })
  for (const tables of [backend, received])
    expect(new DrivenMachine({ backend: tables }).epoch).toEqual({ number: 1, id: 7, term: 1, revision: 2 })
  machine.run(epoch(8, { clusterVersion: 9 }))
  expect(() => new DrivenMachine({ backend, maxClusterVersion: 8 })).toThrow(NEWER)
  await expect(machine.copy({ maxClusterVersion: 8 })).rejects.toThrow(NEWER)
})

it.each([
  ['machine', MAX_CLUSTER_VERSION + 2],
  ['cluster', MAX_CLUSTER_VERSION + 1],
])('reports a %s record in a newer format as NEWER_VERSION, even if the counters are unreadable', (key, format) => {
  const backend = new MemoryBackend({ persistent: true })
  backend.write(1, (batch) => {
    batch.put('meta', key, Uint8Array.of(format))
    batch.put('meta', 'counters', Uint8Array.of(255))
  })
  expect(() => new DrivenMachine({ backend })).toThrow(NEWER)
})

it('throws NEWER_VERSION for an unsupported cluster version or transaction operation', () => {
  expect(() => machineAfter(epoch(1, { clusterVersion: 99 }))).toThrow(NEWER)
  expect(() => new DrivenMachine({ maxClusterVersion: 8 }).run(epoch(1, { clusterVersion: 9 }))).toThrow(NEWER)
  const unknown = encodeCommand(put('a')).slice()
  unknown[7] = 99
  expect(() => new DrivenMachine().run(unknown)).toThrow(/newer version.*transaction operation 99/)
  expect(() => new DrivenMachine({ maxClusterVersion: 7 })).toThrow('Remove it first')
})
