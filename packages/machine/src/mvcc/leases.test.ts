import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { TableReader } from '../backend/backend.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { endLease, LeaseClock, leaseOf, overdueLeases, setLease } from './leases.js'
import type { VersionWriter } from './writer.js'

/** These leases have no keys, so the writer is never used. */
const noVersions = {} as VersionWriter

class Leases {
  readonly backend = new MemoryBackend()
  readonly clock = new LeaseClock()
  #index = 0

  set(id: bigint, ttlMs: number, timeMs: number): void {
    this.backend.write(++this.#index, (batch) => this.clock.set(setLease(batch, { id, ttlMs, deadlineMs: timeMs + ttlMs }).deadlineMs))
  }

  end(id: bigint): void {
    this.backend.write(++this.#index, (batch) => {
      const lease = leaseOf(batch, id)
      if (lease !== undefined) endLease(batch, noVersions, lease, lease.deadlineMs + 1)
    })
    this.clock.changed()
  }
}

describe('LeaseClock', () => {
  it('caches an earliest deadline that matches the tables after any sequence of grants, renewals and expiries', async () => {
    const step = fc.record({
      kind: fc.constantFrom('set', 'set', 'end', 'ask'),
      id: fc.bigInt(0n, 9n),
      ttlMs: fc.integer({ min: 1, max: 50 }),
      passedMs: fc.nat(20),
    })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const leases = new Leases()
        let timeMs = 1
        for (const { kind, id, ttlMs, passedMs } of steps) {
          timeMs += passedMs
          if (kind === 'set') leases.set(id, ttlMs, timeMs)
          if (kind === 'end') leases.end(id)
          if (kind === 'ask') expect(leases.clock.earliestMs(leases.backend)).toBe(new LeaseClock().earliestMs(leases.backend))
          expect(leases.clock.hasEnded(leases.backend, timeMs)).toBe(overdueLeases(leases.backend, timeMs, 1).length > 0)
        }
      }),
    )
  })

  it('does not read the tables for every renewal', () => {
    const leases = new Leases()
    let visited = 0
    const tables: TableReader = {
      get: (table, key) => leases.backend.get(table, key),
      page: (table, range, limit) => leases.backend.page(table, range, limit),
      countSome: (table, range, limit) => leases.backend.countSome(table, range, limit),
      keys: (table, range, limit) => {
        visited += 1
        return leases.backend.keys(table, range, limit)
      },
    }
    for (let timeMs = 1; timeMs <= 10_000; timeMs++) {
      leases.set(BigInt(timeMs % 100), 300, timeMs)
      expect(leases.clock.hasEnded(tables, timeMs)).toBe(false)
    }
    // Each lookup makes two reads, because the deadlines of expiring keys are indexed separately from those of other leases.
    expect(visited).toBeLessThan(2 * 100)
  })
})
