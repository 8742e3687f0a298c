import { expect, it } from 'vitest'
import { type DrivenMachine, epoch, machineAfter, put } from '../machine/driven-machine.test-support.js'
import type { HistoryPosition } from './cluster-state.js'

const positionOf = (machine: DrivenMachine): HistoryPosition => ({
  epoch: machine.epoch ?? { number: 0, id: 0 },
  revision: machine.revision,
})

function open(machine: DrivenMachine, nonce: number): number {
  const result = machine.run({ type: 'openSession', ttlMs: 1000, clientNonce: new Uint8Array(16).fill(nonce) })
  return result.type === 'sessionOpened' ? result.session : 0
}

it('a re-created cluster reuses no session or lease ids, and reports a different history to old clients', () => {
  const [old, fresh] = [machineAfter(epoch(11_111)), machineAfter(epoch(22_222))]
  const session = open(old, 1)
  expect(session).toBeGreaterThanOrEqual(2 ** 52)
  expect(open(fresh, 2)).not.toBe(session)
  const grant = { type: 'leaseGrant', stamp: null, lease: 0n, ttlMs: 1000 } as const
  expect(fresh.run(grant)).not.toEqual(old.run(grant))
  expect(fresh.run({ ...grant, stamp: { session, sequence: 1, firstUnanswered: 1 } })).toEqual({ type: 'refused', code: 'SESSION_EXPIRED' })
  expect(fresh.checkHistory(positionOf(old))).toBe('different')
})

it('keeps sessions when the cluster version rises, and never revives a closed session', () => {
  const machine = machineAfter(put('a'))
  expect(open(machine, 1)).toBe(2)
  machine.run(epoch(1))
  expect(open(machine, 1)).toBe(2)
  const session = open(machine, 2)
  expect(open(machine, 2)).toBe(session)
  machine.run({ type: 'closeSession', session })
  expect(open(machine, 2)).not.toBe(session)
})

it.each([[[epoch(2)]], [[]]])(
  "detects a rollback even after new writes have passed the client's revision, with or without an epoch command",
  async (first) => {
    const machine = machineAfter(epoch(1), put('a'))
    const [early, backup] = [positionOf(machine), await machine.copy()]
    machine.run(put('lost'))
    const late = positionOf(machine)
    expect(backup.checkHistory(late)).toBe('ahead')
    for (const side of [machine, backup]) {
      side.term = 2
      side.run(...first, put('b'), put('c'))
      expect(side.checkHistory(early)).toBe('same')
    }
    expect(machine.checkHistory(late)).toBe('same')
    expect(backup.checkHistory(late)).toBe('different')
  },
)

it('remembers the last 512 epochs, and reports an older position as unknown', () => {
  const machine = machineAfter(...Array.from({ length: 513 }, (_, at) => epoch(at + 1)))
  const verdicts = [1, 2, 513, 514].map((number) => machine.checkHistory({ epoch: { number, id: number }, revision: 1 }))
  expect(verdicts).toEqual(['unknown', 'same', 'same', 'ahead'])
})
