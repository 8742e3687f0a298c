import { SeededRandom } from '@balsa/raft'
import { expect, it } from 'vitest'
import { keyFromString } from '../backend/byte-string.js'
import { epoch, machineAfter, put } from '../machine/driven-machine.test-support.js'
import { type Command, decodeCommand, encodeCommand, requiredVersion } from '../model/command.js'
import { PLAIN_RANGE } from '../model/key-range.js'
import { drawLockLease } from '../model/lease-ids.js'
import type { TxnOperation } from '../model/txn.js'

const RANGE = { key: keyFromString('app'), rangeEnd: keyFromString('apq') }
const DELETE: TxnOperation = { type: 'delete', ...RANGE, previous: true, viewBytes: 'app'.length }
const txn = (...success: TxnOperation[]): Command => ({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })
const grant = (lease: bigint): Command => ({ type: 'leaseGrant', stamp: null, lease, ttlMs: 60_000 })

it("deletes the application's keys in one revision, and spares Balsa's own", () => {
  const lock = drawLockLease(new SeededRandom(1))
  const own = [
    put('app_jobs/1/mail/job/7'),
    put('app/eu/_jobs/1/mail/job/7'),
    put('app:_channels/1/news'),
    put(`app/printer/${lock.toString(16)}`, '{}', lock),
    put('app/etcd-lock/1f', '', 0x1fn),
  ]
  const values = ['app/cron_jobs/1/runs/5', 'app/item/1f', ...Array.from({ length: 600 }, (_, at) => `app/many/${at}`)]
  const machine = machineAfter(epoch(1, { clusterVersion: 9 }), grant(lock), grant(0x1fn), ...own, ...values.map((key) => put(key)))
  machine.run(put('app/registry/1f', '{}', 0x1fn))
  const before = machine.revision
  const deleted = values.length + 1
  expect(machine.run(txn(DELETE))).toMatchObject({ revision: before + 1, responses: [{ deleted, previous: { length: deleted } }] })
  expect(machine.keys).toBe(own.length)
  expect(machine.text('app/etcd-lock/1f')).toBe('')
})

it('needs cluster version 9', () => {
  expect(requiredVersion(txn(DELETE))).toBe(9)
  expect(decodeCommand(encodeCommand(txn(DELETE)))).toEqual(txn(DELETE))
  expect(machineAfter(epoch(1, { clusterVersion: 8 })).run(txn(DELETE))).toEqual({ type: 'refused', code: 'FEATURE_UNAVAILABLE' })
})

it('refuses a range operation after it, whose size cannot be planned', () => {
  const machine = machineAfter(epoch(1, { clusterVersion: 9 }), put('app/a'))
  expect(machine.run(txn(DELETE, { type: 'range', request: { ...PLAIN_RANGE, ...RANGE } }))).toEqual({ type: 'refused', code: 'INVALID' })
  expect(machine.keys).toBe(1)
})
