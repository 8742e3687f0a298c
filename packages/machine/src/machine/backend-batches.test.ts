import { asIndex, ManualClock } from '@balsa/raft'
import { expect, it, vi } from 'vitest'
import { MemoryBackend } from '../backend/memory-backend.js'
import type { Command } from '../model/command.js'
import { DrivenMachine, epoch, put } from './driven-machine.test-support.js'

const leased = (lease: bigint, keys: number): Command[] => [
  { type: 'leaseGrant', stamp: null, lease, ttlMs: 1000 },
  ...Array.from({ length: keys }, (_, at) => put(`${lease}/${at}`, '', lease)),
]
const revoke = (lease: bigint): Command => ({ type: 'leaseRevoke', stamp: null, lease })
const expiring = (): Command => ({ type: 'put', stamp: null, key: Uint8Array.of(1), value: Uint8Array.of(1), ttlMs: 1 })
const LEASES = Array.from({ length: 50 }, (_, at) => BigInt(at + 1))

it.each<[string, Command[], number]>([
  ['revocations share one batch', LEASES.flatMap((lease) => [...leased(lease, 1), revoke(lease)]), 0],
  ['expiries share one batch', [...LEASES.map(expiring), { type: 'advance' }], 0],
  ['a lease that has grown large within the batch is revoked in time slices', [...leased(1n, 40), revoke(1n)], 1],
])('%s', async (_, commands, sliced) => {
  const [clock, backend] = [new ManualClock(), new MemoryBackend()]
  const machine = new DrivenMachine({ clock, backend, longCommands: { keys: 20 } })
  machine.run(epoch(1, { clusterVersion: 5 }))
  const [write, begin] = [vi.spyOn(backend, 'write'), vi.spyOn(backend, 'begin')]
  const entries = commands.map((command, at) => ({ ...machine.entry(command), index: asIndex(at + 2), timeMs: 2 * at }))
  await clock.settled(Promise.resolve(machine.apply(entries)), 1000)
  expect([machine.keys, write.mock.calls.length, begin.mock.calls.length]).toEqual([0, 1, sliced])
})
