import { ManualClock } from '@balsa/raft'
import { expect, it, vi } from 'vitest'
import { keyFromString as bytes } from '../backend/byte-string.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import type { Command } from '../model/command.js'
import { DrivenMachine, epoch } from './driven-machine.test-support.js'

const put = (key: string) => ({ type: 'put', stamp: null, key: bytes(key), value: bytes('v') }) as const
const lock = (lease: bigint): Command => ({ ...put(`lock/${lease}/`), type: 'acquire', lease, ttlMs: 60_000 })

/** Counts the command's calls to the tables, plus the entries that they list, in a store with `size` expiring keys and as many locks. */
function costOf(command: Command, size: number): number {
  const backend = new MemoryBackend()
  const machine = new DrivenMachine({ backend, clock: new ManualClock() })
  machine.run(epoch(1, { clusterVersion: 5 }))
  for (let at = 1; at <= size; at++) for (const each of [{ ...put(`k${at}`), ttlMs: 60_000 }, lock(BigInt(at))]) machine.run(each)
  let cost = 0
  const counting: ProxyHandler<object> = {
    get(tables, name) {
      const method: unknown = Reflect.get(tables, name)
      if (typeof method !== 'function') return method
      return (...parameters: unknown[]) => {
        const result: unknown = method.apply(tables, parameters)
        if (parameters[0] !== 'history') cost += 1 + (Array.isArray(result) ? result.length : 0)
        return result
      }
    },
  }
  const write = backend.write.bind(backend)
  vi.spyOn(backend, 'write').mockImplementation((index, run) => write(index, (batch) => run(new Proxy<typeof batch>(batch, counting))))
  expect(machine.run(command).type).not.toBe('refused')
  return cost
}

it.each<[string, number, Command]>([
  ['a put', 3, put('other')],
  ['an expiring put', 9, { ...put('k5'), ttlMs: 60_000 }],
  ['a renewal', 5, { type: 'leaseKeepAlive', stamp: null, lease: 5n }],
  ['a lock', 9, lock(9999n)],
  ['a release', 11, { type: 'leaseRevoke', stamp: null, lease: 5n }],
])('%s costs %i table accesses, however many keys and leases exist', (_, cost, command) => {
  expect([costOf(command, 10), costOf(command, 500)]).toEqual([cost, cost])
})
