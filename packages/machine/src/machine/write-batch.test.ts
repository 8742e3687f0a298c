import { ManualClock } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import { keyFromString as bytes } from '../backend/byte-string.js'
import type { AuthChange } from '../model/auth-state.js'
import { type BatchCommand, type Command, decodeCommand, encodeCommand, type WriteCommand } from '../model/command.js'
import { LEASES_ENDED_PER_COMMAND, MAX_BATCH_WRITES } from '../model/limits.js'
import type { CommandResult } from '../model/result.js'
import { type DrivenMachine, epoch, put as leased, machineAfter } from './driven-machine.test-support.js'

const put = (key: string, value = 'v'): WriteCommand => ({ type: 'put', stamp: null, key: bytes(key), value: bytes(value) })
const expiring = (key: string): WriteCommand => ({ type: 'put', stamp: null, key: bytes(key), value: bytes('v'), ttlMs: 1000 })
const remove = (key: string): WriteCommand => ({ type: 'delete', stamp: null, key: bytes(key) })
const hit = (key: string): WriteCommand => ({ type: 'increment', stamp: null, key: bytes(key), by: 1, ttlMs: 1000, isWindow: true })
const putIfVersion = (key: string, version: number, compared = key): WriteCommand => ({
  type: 'txn',
  stamp: null,
  txn: {
    compares: [{ key: bytes(compared), rangeEnd: bytes(''), result: 'equal', target: 'version', operand: version }],
    success: [{ type: 'put', key: bytes(key), value: bytes('v'), lease: 0n, previous: false, ttlMs: 1000 }],
    failure: [],
  },
})
const batch = (...writes: WriteCommand[]): BatchCommand => ({ type: 'batch', stamp: null, writes })

const started = (clusterVersion = 8): DrivenMachine =>
  machineAfter(epoch(1, { clusterVersion }), { type: 'wallClock', term: 1, offsetMs: 1_800_000_000_000 })

function resultsOf(result: CommandResult): readonly CommandResult[] {
  invariant(result.type === 'series', 'a batch has a result for each write')
  return result.results
}

const outcomesOf = (result: CommandResult): string[] => resultsOf(result).map((each) => (each.type === 'refused' ? each.code : each.type))

/** Opens a session, and returns a function that stamps a command in it. */
function sessionOn(machine: DrivenMachine) {
  const opened = machine.run({ type: 'openSession', ttlMs: 60_000, clientNonce: new Uint8Array(16) })
  invariant(opened.type === 'sessionOpened', 'the session is open')
  return (sequence: number, command: WriteCommand | BatchCommand): Command => ({
    ...command,
    stamp: { session: opened.session, sequence, firstUnanswered: 1, isOrdered: true },
  })
}

describe('a write in a batch', () => {
  const writes = [put('a'), hit('n'), put(''), hit('a'), expiring('b'), remove('a'), hit('n')]

  it('has the result that it has alone', () => {
    const alone = started()
    const result = started().run(batch(...writes))
    expect(outcomesOf(result)).toEqual(['written', 'incremented', 'INVALID', 'INVALID', 'written', 'deleted', 'incremented'])
    expect(resultsOf(result)).toEqual(writes.map((write) => alone.run(write)))
  })

  it('has a condition that sees the earlier writes', () => {
    const alone = started()
    const conditional = [putIfVersion('a', 1), put('a'), putIfVersion('a', 1), putIfVersion('a', 1), putIfVersion('a', 2)]
    const results = resultsOf(started().run(batch(...conditional)))
    expect(results).toMatchObject([
      { succeeded: false },
      { type: 'written' },
      { succeeded: true },
      { succeeded: false },
      { succeeded: true },
    ])
    expect(results).toEqual(conditional.map((write) => alone.run(write)))
  })

  it('is applied once, whether it is retried alone or in its batch', () => {
    const machine = started()
    const stamped = sessionOn(machine)
    const first = machine.run(stamped(1, batch(...writes)))
    expect(writes.map((write, at) => machine.run(stamped(1 + at, write)))).toEqual(resultsOf(first))
    expect(machine.run(stamped(1, batch(...writes)))).toEqual(first)
    expect(machine.text('n')).toBe('2')
  })

  it('waits for the write that precedes the batch', () => {
    const machine = started()
    expect(outcomesOf(machine.run(sessionOn(machine)(2, batch(put('a'), put('b')))))).toEqual(['OUT_OF_ORDER', 'OUT_OF_ORDER'])
    expect(machine.keys).toBe(0)
  })

  it('is checked against the quota by itself', () => {
    const machine = started()
    machine.run(put('a'), { type: 'space', full: true })
    expect(outcomesOf(machine.run(batch(put('b'), remove('a'), hit('n'))))).toEqual(['NO_SPACE', 'deleted', 'NO_SPACE'])
  })

  it('is authorized by itself', () => {
    const machine = started()
    const passwordHash = new Uint8Array(0)
    const changes: AuthChange[] = [
      { type: 'addUser', user: 'root', passwordHash },
      { type: 'addRole', role: 'root' },
      { type: 'grantRole', user: 'root', role: 'root' },
      { type: 'addUser', user: 'ann', passwordHash },
      { type: 'addRole', role: 'writer' },
      { type: 'grant', role: 'writer', permission: { access: 'write', key: bytes('a'), rangeEnd: bytes('b') } },
      { type: 'grantRole', user: 'ann', role: 'writer' },
      { type: 'enable', secret: new Uint8Array(32) },
    ]
    machine.run(...changes.map((change): Command => ({ type: 'auth', change })))
    const command = batch(put('a1'), put('b'), hit('a2'), remove('a1'))
    expect(machine.run(command)).toEqual({ type: 'refused', code: 'UNAUTHENTICATED' })
    expect(outcomesOf(machine.run({ ...command, user: 'ann' }))).toEqual(['written', 'PERMISSION_DENIED', 'PERMISSION_DENIED', 'deleted'])
  })

  it('does not revive a key that has expired, and deletes as many expired keys as it would alone', () => {
    const [machine, alone] = [started(), started()]
    const count = 10 * LEASES_ENDED_PER_COMMAND
    for (const each of [machine, alone]) {
      for (each.nowMs = 0; each.nowMs < count; each.nowMs++) each.run(hit(`k${each.nowMs}`))
      each.nowMs = 5000
    }
    const last = [hit(`k${count - 1}`), hit(`k${count - 2}`), hit(`k${count - 3}`)]
    expect(resultsOf(machine.run(batch(...last)))).toMatchObject([{ value: 1 }, { value: 1 }, { value: 1 }])
    alone.run(...last)
    expect(machine.keys).toBeLessThanOrEqual(alone.keys)
  })
})

describe('a batch', () => {
  it('runs in time slices if a lease with many keys expires during it', async () => {
    const clock = new ManualClock()
    const machine = started()
    for (let lease = 1n; lease <= 2 * LEASES_ENDED_PER_COMMAND; lease++)
      machine.run({ type: 'leaseGrant', stamp: null, lease, ttlMs: 1000 })
    machine.run({ type: 'leaseGrant', stamp: null, lease: 100n, ttlMs: 2000 })
    for (let at = 0; at < 20; at++) machine.run(leased(`k${at}`, '', 100n))
    machine.nowMs = 5000
    const sliced = await machine.copy({ clock, longCommands: { keys: 10, stepKeys: 2, isTurnOver: () => true } })
    const command = batch(put('a'), put('b'), put('c'))
    const applying = sliced.apply([sliced.entry(command)])
    expect(applying).toBeInstanceOf(Promise)
    expect(await clock.settled(Promise.resolve(applying))).toEqual([machine.run(command)])
    expect({ keys: sliced.keys, stateHash: sliced.stateHash }).toEqual({ keys: 3, stateHash: machine.stateHash })
  })

  it('runs in time slices if it deletes large values', async () => {
    const clock = new ManualClock()
    const machine = started()
    for (const key of ['a', 'b', 'c']) machine.run(put(key, 'v'.repeat(20_000)))
    const sliced = await machine.copy({ clock, longCommands: { keys: 10, stepKeys: 2, isTurnOver: () => true } })
    const command = batch(remove('a'), remove('b'), remove('c'))
    const applying = sliced.apply([sliced.entry(command)])
    expect(applying).toBeInstanceOf(Promise)
    expect(await clock.settled(Promise.resolve(applying))).toEqual([machine.run(command)])
    expect(sliced.stateHash).toEqual(machine.stateHash)
  })

  it('needs cluster version 8', () => {
    expect(started(8).run(batch(put('a'))).type).toBe('series')
    expect(machineAfter(epoch(1, { clusterVersion: 7 })).run(batch(put('a')))).toEqual({ type: 'refused', code: 'FEATURE_UNAVAILABLE' })
  })

  it.each([0, MAX_BATCH_WRITES + 1])('cannot have %i writes', (count) => {
    expect(() => decodeCommand(encodeCommand(batch(...Array<WriteCommand>(count).fill(put('a')))))).toThrow('count')
  })

  it('cannot hold a write that concerns several keys', () => {
    const deleteAll = { type: 'delete', key: bytes('\0'), rangeEnd: bytes('\0'), previous: false } as const
    const txn: WriteCommand = { type: 'txn', stamp: null, txn: { compares: [], success: [deleteAll], failure: [] } }
    for (const write of [txn, putIfVersion('a', 0, 'b'), { type: 'leaseRevoke', stamp: null, lease: 7n } as const])
      expect(() => decodeCommand(encodeCommand(batch(write)))).toThrow('a batch cannot hold')
  })
})
