import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import type { AuthChange } from '../model/auth-state.js'
import { keyFromString } from '../backend/byte-string.js'
import { type DrivenMachine, epoch, machineAfter, put } from '../machine/driven-machine.test-support.js'
import type { Command } from '../model/command.js'

const grant = (lease: bigint, ttlMs = 1000): Command => ({ type: 'leaseGrant', stamp: null, lease, ttlMs })
const renew = (lease: bigint): Command => ({ type: 'leaseKeepAlive', stamp: null, lease })
const revoke: Command = { type: 'leaseRevoke', stamp: null, lease: 1n }
const advance: Command = { type: 'advance' }
const keysOf = (lease: bigint, length: number) => Array.from({ length }, (_, at) => put(`app/${at}`, '', lease))
const remaining = (machine: DrivenMachine, lease: bigint) =>
  machine.query({ type: 'lease', lease, withKeys: false, keysFrom: '' }).lease?.remainingMs

it.each([
  ['revoked', revoke, 0],
  ['expired', advance, 1001],
])('deletes all keys of a lease that is %s in one revision, with and without time slicing', async (_, command, nowMs) => {
  const machine = Object.assign(machineAfter(epoch(1), grant(1n), ...keysOf(1n, 1100)), { nowMs })
  const clock = new ManualClock()
  const sliced = await machine.copy({ clock, longCommands: { isTurnOver: () => true } })
  const watcher = sliced.watches.open(
    { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), startRevision: 0, previous: false, noPut: false, noDelete: false },
    () => undefined,
  )
  const applying = sliced.apply([sliced.entry(command)])
  expect([sliced.keys, sliced.text('app/0')]).toEqual([1100, ''])
  expect(await clock.settled(Promise.resolve(applying))).toEqual([machine.run(command)])
  expect([sliced.keys, sliced.revision, sliced.stateHash]).toEqual([0, 1102, machine.stateHash])
  await clock.advanceAsync(1)
  expect(watcher.pull(1e6)).toHaveProperty('events.length', 1100)
})

it.each([renew(40n), put('other', '', 40n)])('a $type command first deletes an overdue lease that it names', (command) => {
  const machine = machineAfter(epoch(1), ...Array.from({ length: 40 }, (_, at) => grant(BigInt(at + 1))), put('lock', '', 40n))
  machine.nowMs = 1001
  machine.run(advance)
  expect([machine.keys, remaining(machine, 40n)]).toEqual([1, 0])
  machine.run(command)
  expect([machine.keys, remaining(machine, 40n)]).toEqual([0, undefined])
})

it('gives leases a grace period after a cluster restart, but not after a leader change', () => {
  const machine = machineAfter(epoch(1), grant(1n, 12_000), grant(2n, 100_000), put('a', '', 1n))
  machine.nowMs = 8000
  machine.run(epoch(2))
  expect(remaining(machine, 1n)).toBe(4000)
  machine.run(epoch(3, { restarted: true }))
  expect([remaining(machine, 1n), remaining(machine, 2n)]).toEqual([12_000, 92_000])
  machine.nowMs = 20_000
  machine.run(put('b', '', 1n))
  expect(machine.keys).toBe(2)
  machine.nowMs += 1
  machine.run(advance)
  expect(machine.keys).toBe(0)
})

it("a lease's remaining time counts down even while no command is applied", async () => {
  const clock = new ManualClock(777)
  const machine = await machineAfter(grant(1n, 5000)).copy({ clock })
  clock.advance(3000)
  expect(remaining(machine, 1n)).toBe(2000)
})

it('needs write permission on the keys to renew a lease, and read permission to list it', () => {
  const changes: AuthChange[] = [
    { type: 'addRole', role: 'app' },
    { type: 'grant', role: 'app', permission: { access: 'readWrite', key: keyFromString('app/'), rangeEnd: keyFromString('app0') } },
    ...['root', 'app'].flatMap((user): AuthChange[] => [
      { type: 'addUser', user, passwordHash: new Uint8Array(0) },
      { type: 'grantRole', user, role: user },
    ]),
    { type: 'enable', secret: new Uint8Array(16) },
  ]
  const machine = machineAfter(grant(1n), grant(2n), ...keysOf(1n, 4200), ...changes.map((change): Command => ({ type: 'auth', change })))
  const list = (user: string) => machine.guard.authorizer.ofQuery(user, { type: 'leases', from: 0n })
  expect(list('app')).toBeNull()
  machine.run({ ...put('app/x', '', 2n), user: 'root' }, { ...put('app0', '', 2n), user: 'root' })
  expect([list('app'), list('root')]).toEqual(['PERMISSION_DENIED', null])
  const [own, foreign] = [
    { ...renew(1n), user: 'app' },
    { ...renew(2n), user: 'app' },
  ]
  // At cluster version 1 the unauthorized renewal must still succeed, as it does in release 0.1.0.
  expect(machine.run(foreign)).toMatchObject({ ttlMs: 1000 })
  expect(machine.run(epoch(1), foreign)).toEqual({ type: 'refused', code: 'PERMISSION_DENIED' })
  expect(machine.run(own)).toMatchObject({ ttlMs: 1000 })
  expect(machine.run({ ...revoke, user: 'app' })).toMatchObject({ deleted: 4200 })
})
