import { describe, expect, it } from 'vitest'
import { asIndex, asTerm, ManualClock } from '@balsa/raft'
import { encodeCommand, type Command } from '../model/command.js'
import { KvStateMachine } from '../machine/kv-state-machine.js'
import { LEASE_BYTES_ENDED_PER_COMMAND, LEASE_KEYS_ENDED_PER_COMMAND, MAX_LEASE_PAGE } from '../model/limits.js'
import { behindKey, behindLease } from './lease-pages.js'

const OPERATIONS = 128
const LEASE = 7n

interface Sizes {
  readonly keyBytes?: number
  readonly valueBytes?: number
}

class Machine {
  readonly machine = new KvStateMachine({ clock: new ManualClock(0) })
  timeMs = 1000

  execute(command: Command): unknown {
    const { machine, timeMs } = this
    return machine.applyAtOnce([{ index: asIndex(machine.appliedIndex + 1), term: asTerm(1), timeMs, command: encodeCommand(command) }])[0]
  }

  attach(lease: bigint, count: number, { keyBytes = 0, valueBytes = 1 }: Sizes): void {
    const operations = valueBytes > 1 ? 1 : OPERATIONS
    for (let at = 0; at < count; at += operations) {
      const success = Array.from({ length: Math.min(operations, count - at) }, (_, step) => ({
        type: 'put' as const,
        key: new TextEncoder().encode(`${lease === LEASE ? '' : lease}${String(at + step).padStart(9, '0')}${'x'.repeat(keyBytes)}`),
        value: new Uint8Array(valueBytes),
        lease,
        previous: false,
      }))
      this.execute({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })
    }
  }

  grant(lease: bigint, ttlMs: number, keys: number, sizes: Sizes = {}): void {
    this.execute({ type: 'leaseGrant', stamp: null, lease, ttlMs })
    this.attach(lease, keys, sizes)
  }

  /** The leases that are live or still have keys. */
  get leases(): readonly bigint[] {
    return this.machine.query({ type: 'leases', from: 0n }).leases
  }

  lease(keysFrom = '') {
    return this.machine.query({ type: 'lease', lease: LEASE, withKeys: true, keysFrom }).lease
  }

  get keys(): number {
    return this.machine.query({ type: 'stats' }).keys
  }
}

function machineWith(count: number, keyBytes = 0): Machine {
  const machine = new Machine()
  machine.grant(LEASE, 1000, count, { keyBytes })
  return machine
}

describe('lease queries', () => {
  it("returns a lease's keys in pages without gaps", () => {
    const machine = machineWith(2 * MAX_LEASE_PAGE + 10)
    const seen: string[] = []
    let pages = 0
    for (let from: string | null = ''; from !== null; pages++) {
      const page = machine.lease(from)
      if (page === null) throw new Error('no lease')
      expect(page.keys.length).toBeLessThanOrEqual(MAX_LEASE_PAGE)
      seen.push(...page.keys)
      from = page.more ? behindKey(page.keys) : null
    }
    expect(pages).toBe(3)
    expect(seen).toEqual(Array.from({ length: 2 * MAX_LEASE_PAGE + 10 }, (_, at) => String(at).padStart(9, '0')))
  })

  it("limits a page of a lease's keys by bytes as well as by count", () => {
    const machine = machineWith(300, 8000)
    const page = machine.lease()
    expect(page?.more).toBe(true)
    expect(page?.keys.length).toBe(131)
  })

  it('lists all leases in unsigned order', () => {
    const machine = new Machine()
    const count = MAX_LEASE_PAGE + 5
    for (let at = 1; at < count; at++) machine.execute({ type: 'leaseGrant', stamp: null, lease: BigInt(at), ttlMs: 60_000 })
    machine.execute({ type: 'leaseGrant', stamp: null, lease: -1n, ttlMs: 60_000 })
    const first = machine.machine.query({ type: 'leases', from: 0n })
    expect([first.leases.length, first.more]).toEqual([MAX_LEASE_PAGE, true])
    const second = machine.machine.query({ type: 'leases', from: behindLease(first.leases) })
    expect(second.more).toBe(false)
    expect([...first.leases, ...second.leases]).toEqual([...Array.from({ length: count - 1 }, (_, at) => BigInt(at + 1)), -1n])
  })
})

describe('a lease with very many keys', () => {
  const LIMIT = LEASE_KEYS_ENDED_PER_COMMAND
  const advance = { type: 'advance' } as const

  it('a large lease expires on time, and each following command deletes a fixed number of its keys', () => {
    const machine = machineWith(3 * LIMIT + 10)
    machine.timeMs += 1001
    for (const left of [2 * LIMIT + 10, LIMIT + 10, 10, 0]) {
      const renewed = machine.execute(left === 10 ? { type: 'leaseKeepAlive', stamp: null, lease: LEASE } : advance)
      if (left === 10) expect(renewed).toMatchObject({ ttlMs: 0 })
      expect(machine.keys).toBe(left)
      expect(machine.lease()).toBeNull()
      expect(machine.machine.advanceAtMs).toBe(left === 0 ? null : 0)
    }
    expect(machine.machine.query({ type: 'leases', from: 0n }).leases).toEqual([])
  })

  it('a large lease is revoked over several commands, and its id is free once all its keys are gone', () => {
    const machine = machineWith(LIMIT + 1)
    expect(machine.execute({ type: 'leaseRevoke', stamp: null, lease: LEASE })).toMatchObject({ type: 'leaseRevoked', deleted: LIMIT })
    expect(machine.lease()).toBeNull()
    const put = { type: 'put', key: new Uint8Array(1), value: new Uint8Array(1), lease: LEASE, previous: false } as const
    expect(machine.execute({ type: 'txn', stamp: null, txn: { compares: [], success: [put], failure: [] } })).toMatchObject({
      code: 'LEASE_NOT_FOUND',
    })
    expect(machine.keys).toBe(0)
    expect(machine.execute({ type: 'leaseGrant', stamp: null, lease: LEASE, ttlMs: 1000 })).toMatchObject({ type: 'leaseGranted' })
    expect(machine.lease()?.keys).toEqual([])
  })

  it.each([
    ['a lock', 1, 2],
    ['another one with many', 2 * LIMIT + 1, 6],
  ])('the expiry of a lease with many keys does not delay another expiry: %s', (_, keys, commands) => {
    const machine = machineWith(20 * LIMIT)
    machine.grant(LEASE + 1n, 1001, keys)
    machine.timeMs += 1001
    machine.execute(advance)
    for (let at = 0; at < commands; at++) {
      machine.timeMs += 5
      machine.execute(advance)
    }
    expect(machine.leases).toEqual([LEASE])
  })

  it('a lease with exactly the per-command limit of keys is deleted in one revision', () => {
    const machine = machineWith(LIMIT)
    const before = machine.machine.revision
    expect(machine.execute({ type: 'leaseRevoke', stamp: null, lease: LEASE })).toMatchObject({ deleted: LIMIT, revision: before + 1 })
    expect([machine.keys, machine.machine.advanceAtMs]).toEqual([0, null])
    expect(machine.execute({ type: 'leaseRevoke', stamp: null, lease: LEASE })).toMatchObject({ code: 'LEASE_NOT_FOUND' })
  })
})

describe('leases that expire together', () => {
  it.each([
    ['many keys', LEASE_KEYS_ENDED_PER_COMMAND - 1, 1],
    ['many bytes', 3, LEASE_BYTES_ENDED_PER_COMMAND / 4],
  ])('leases that expire together each lose their keys in one revision, even with %s in total', (_, keys, valueBytes) => {
    const machine = new Machine()
    const LEASES = 5
    for (let id = 1; id <= LEASES; id++) machine.grant(BigInt(id), 1000, keys, { valueBytes })
    expect(machine.keys).toBe(LEASES * keys)
    const before = machine.machine.revision
    machine.timeMs += 1001
    for (const left of [3, 1, 0]) {
      machine.execute({ type: 'advance' })
      expect([machine.keys, machine.machine.revision]).toEqual([left * keys, before + LEASES - left])
    }
  })
})
