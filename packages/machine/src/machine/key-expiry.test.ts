import { describe, expect, it } from 'vitest'
import type { AuthChange } from '../model/auth-state.js'
import { keyFromString as bytes } from '../backend/byte-string.js'
import { type Command, decodeCommand, encodeCommand } from '../model/command.js'
import { keyLeaseId } from '../model/lease-ids.js'
import type { TxnOperation } from '../model/txn.js'
import { DrivenMachine, epoch, machineAfter, put } from './driven-machine.test-support.js'
import { rebaseSnapshot } from './rebase.js'
import { allOf } from '../backend/all-of.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { StateExport } from './state-export.js'
import { Salvage } from '../salvage/salvage.js'

const WALL = 1_800_000_000_000
const V3 = { clusterVersion: 3 }
const clock = (term: number, elapsedMs: number): Command => ({ type: 'clock', term, wallMs: WALL + elapsedMs })
const expiring = (key: string, ttlMs: number) => ({ type: 'put', stamp: null, key: bytes(key), value: bytes('1'), ttlMs }) as const
const increment = (key: string): Command => ({ type: 'increment', stamp: null, key: bytes(key), by: 1, ttlMs: 5000 })
const acquire = (name: string, lease: bigint) => ({ ...expiring(name, 5000), type: 'acquire', lease }) as const
const txn = (...success: TxnOperation[]): Command => ({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })
const touch = (key: string, ttlMs: number): TxnOperation => ({
  type: 'put',
  key: bytes(key),
  value: null,
  lease: 0n,
  previous: false,
  ttlMs,
})
const started = (...commands: Command[]) => machineAfter(epoch(1, V3), clock(1, 0), ...commands)
const leaseOf = (machine: DrivenMachine, key: string) => machine.query({ type: 'get', key: bytes(key) }).record?.lease ?? 0n
const leases = (machine: DrivenMachine) => machine.query({ type: 'leases', from: 0n }).leases
const remainingMs = (machine: DrivenMachine, key: string) =>
  machine.query({ type: 'lease', lease: leaseOf(machine, key), withKeys: false, keysFrom: '' }).lease?.remainingMs

function restart(machine: DrivenMachine, elapsedMs: number, ...beforeClock: Command[]): void {
  machine.run(epoch(++machine.term, { ...V3, restarted: true }), ...beforeClock, clock(machine.term, elapsedMs))
}

describe('cluster downtime', () => {
  it('subtracts downtime from the TTL of expiring keys, but gives a lock a grace period', () => {
    const machine = started(expiring('code', 5000), increment('rate'), acquire('lock/', 7n))
    machine.nowMs = 1000
    restart(machine, 3000)
    expect(['code', 'rate', 'lock/7'].map((key) => remainingMs(machine, key))).toEqual([2000, 2000, 5000])
    expect(machine.advanceAtMs).toBe(3001)
    restart(machine, 5000)
    expect(machine.keys).toBe(3)
    restart(machine, 5001)
    expect(['code', 'rate', 'lock/7'].map((key) => machine.text(key))).toEqual([null, null, '1'])
  })

  it('does not shorten the TTL of a key that is written after a restart but before the downtime is logged', () => {
    const machine = started(...Array.from({ length: 500 }, (_, at) => expiring(`old${at}`, 5000)))
    restart(machine, 60_000, expiring('new', 5000))
    expect([machine.keys, remainingMs(machine, 'new')]).toEqual([1, 5000])
    restart(machine, 62_000)
    expect(remainingMs(machine, 'new')).toBe(3000)
  })

  it('shortens the TTL of a key from cluster version 2 only by the downtime that follows the upgrade', () => {
    const lease = keyLeaseId(5)
    const machine = machineAfter(epoch(1), { type: 'leaseGrant', stamp: null, lease, ttlMs: 5000 }, put('k', 'v', lease))
    machine.nowMs = 1000
    restart(machine, 0)
    restart(machine, 3000)
    expect(remainingMs(machine, 'k')).toBe(1000)
  })

  it('ignores a clock command from another term, and refuses a clock command from a client', () => {
    const machine = started(expiring('k', 5000))
    restart(machine, 1000, clock(1, 60_000))
    expect([remainingMs(machine, 'k'), machine.admit(clock(2, 0))?.code]).toEqual([4000, 'INVALID'])
  })

  it('keeps the TTLs that downtime has shortened, when the state is salvaged or exported to etcd', async () => {
    const persistent = () => Object.assign(new MemoryBackend(), { persistent: true })
    const backend = persistent()
    const machine = new DrivenMachine({ backend })
    machine.run(epoch(1, V3), clock(1, 0), expiring('k', 5000), acquire('lock/', 7n))
    machine.nowMs = 1000
    restart(machine, 3000)
    expect([...new StateExport(backend, new MemoryBackend()).leases()].map(({ ttlMs }) => ttlMs)).toEqual([5000, 2000])
    const salvage = await Salvage.survey({
      appliedIndex: backend.appliedIndex,
      scan: (table) => (table === 'leaseDeadlines' ? [{ lost: { from: '', to: null, keys: 2 } }] : allOf(backend, table, 64)),
    })
    expect((await salvage.rebuild(persistent())).advanceAtMs).toBe(3001)
  })

  it('keeps downtime-adjusted TTLs through a state transfer, and counts the age of a restored backup as downtime', async () => {
    const machine = started(expiring('k', 5000))
    restart(machine, 1000)
    expect(remainingMs(await machine.copy(), 'k')).toBe(4000)
    const restored = new DrivenMachine()
    await restored.restore(rebaseSnapshot(machine.snapshot(), { clusterVersion: 7 }))
    restart(restored, 3500)
    expect(remainingMs(restored, 'k')).toBe(1500)
  })
})

describe('key leases', () => {
  it('rewriting a key with a TTL leaves no unused leases', () => {
    const machine = started(expiring('k', 9000), expiring('k', 5000))
    machine.nowMs = 4000
    machine.run(txn(touch('k', 5000)))
    expect([leases(machine), remainingMs(machine, 'k')]).toEqual([[leaseOf(machine, 'k')], 5000])
  })

  it("changing one key's TTL does not move the deadline of another key on the same lease", () => {
    const machine = started(expiring('a', 5000))
    const lease = leaseOf(machine, 'a')
    machine.run(txn(touch('a', 9000), { type: 'put', key: bytes('b'), value: bytes(''), lease, previous: false }), put('c', '', lease))
    machine.nowMs = 4000
    machine.run(expiring('c', 5000))
    expect(['a', 'b', 'c'].map((key) => remainingMs(machine, key))).toEqual([5000, 1000, 5000])
  })

  it('an overdue key expires before a write to it, however many other keys are overdue', () => {
    const others = Array.from({ length: 100 }, (_, at) => expiring(`k${at}`, 1000))
    const machine = started(...others, expiring('session', 5000), increment('rate'), acquire('lock/', 7n))
    machine.nowMs = 6000
    expect(machine.run(txn(touch('session', 5000)))).toEqual({ type: 'refused', code: 'KEY_NOT_FOUND' })
    expect(machine.text('lock/7')).toBeNull()
    expect(machine.run(increment('rate'))).toMatchObject({ value: 1 })
  })
})

describe('commands of cluster version 3', () => {
  const commands = [expiring('k', 5000), txn(touch('k', 5000)), acquire('lock/', 7n), clock(1, 0)]

  it.each(commands)('encodes a version 3 $type command only in format 11, and refuses it at cluster version 2', (command) => {
    const encoded = encodeCommand(command)
    expect([encoded[0], decodeCommand(encoded)]).toEqual([11, command])
    for (const format of [9, 10]) expect(() => decodeCommand(Uint8Array.of(format, ...encoded.subarray(1)))).toThrow(/not supported/)
    expect(machineAfter(epoch(1)).run(command)).toEqual({ type: 'refused', code: 'FEATURE_UNAVAILABLE' })
  })

  it('rejects a transaction that is encoded in format 11 but has no TTL', () => {
    expect(() => decodeCommand(Uint8Array.of(11, ...encodeCommand(put('k')).subarray(1)))).toThrow(/not supported/)
  })

  it.each([expiring('k/7', 5000), acquire('k/', 7n)])('a retried $type command takes effect only once', (command) => {
    const machine = started()
    const opened = machine.run({ type: 'openSession', ttlMs: 60_000, clientNonce: new Uint8Array(16) })
    const stamped = { ...command, stamp: { session: 'session' in opened ? opened.session : 0, sequence: 1, firstUnanswered: 1 } }
    const first = machine.run(stamped)
    machine.nowMs = 1000
    expect([machine.run(stamped), remainingMs(machine, 'k/7')]).toEqual([first, 4000])
  })

  it('the `acquire` command queues behind a lock taken with `leaseGrant` and `put`, and is refused in a full store', () => {
    const machine = started({ type: 'leaseGrant', stamp: null, lease: 5n, ttlMs: 5000 }, put('a/5', '', 5n))
    expect(machine.run(acquire('a/', 6n))).toMatchObject({ succeeded: false, revision: 3 })
    expect(machine.run(acquire('b/', 7n))).toMatchObject({ succeeded: true, revision: 4 })
    expect(machine.run(acquire('c/', 5n))).toMatchObject({ code: 'LEASE_EXISTS' })
    expect(machine.run({ type: 'space', full: true }, acquire('c/', 8n))).toMatchObject({ code: 'NO_SPACE' })
  })

  it("a write with a TTL needs write permission, and acquire also needs read permission on the lock's queue", () => {
    const grant = (access: 'read' | 'write', from: string, to: string): AuthChange => ({
      type: 'grant',
      role: 'app',
      permission: { access, key: bytes(from), rangeEnd: bytes(to) },
    })
    const changes = ['root', 'app'].flatMap((name): AuthChange[] => [
      { type: 'addUser', user: name, passwordHash: bytes('x') },
      { type: 'addRole', role: name },
      { type: 'grantRole', user: name, role: name },
    ])
    changes.push(grant('read', 'a', 'c'), grant('write', 'b', 'd'), { type: 'enable', secret: new Uint8Array(32) })
    const machine = started(put('a'), ...changes.map((change): Command => ({ type: 'auth', change })))
    for (const command of [expiring('a', 5000), txn(touch('a', 5000)), acquire('a/', 7n), acquire('c/', 7n)])
      expect(machine.run({ ...command, user: 'app' })).toEqual({ type: 'refused', code: 'PERMISSION_DENIED' })
    for (const command of [expiring('c', 5000), txn(touch('c', 5000)), acquire('b/', 7n)])
      expect(machine.run({ ...command, user: 'app' }).type).not.toBe('refused')
  })
})
