import { describe, expect, it } from 'vitest'
import { keyFromString as bytes } from '../backend/byte-string.js'
import { type DrivenMachine, epoch, machineAfter, put } from '../machine/driven-machine.test-support.js'
import type { Command } from '../model/command.js'
import type { KvQuery } from '../model/kv-queries.js'
import { PLAIN_RANGE, type RangeRequest } from '../model/key-range.js'
import type { Compare, TxnOperation } from '../model/txn.js'

const ADVANCE: Command = { type: 'advance' }
const NONE = new Uint8Array(0)
const B = { key: bytes('b/'), rangeEnd: bytes('b0') }
const expiring = (key: string, ttlMs: number): Command => ({ type: 'put', stamp: null, key: bytes(key), value: bytes('v'), ttlMs })
const request = (parts: Partial<RangeRequest> = {}): RangeRequest => ({ ...PLAIN_RANGE, ...B, ...parts })
const txnOf = (success: TxnOperation[], compares: Compare[] = []) => ({ compares, success, failure: [] })
const started = (clusterVersion = 4) => machineAfter(epoch(1, { clusterVersion }), { type: 'clock', term: 1, wallMs: 2 ** 40 })

/** Builds a store with 300 expired but undeleted keys, and two live keys under `b/`. The keys under `a/` will be deleted first. */
function withBacklog(clusterVersion = 4): DrivenMachine {
  const machine = started(clusterVersion)
  for (let at = 0; at < 100; at++) machine.run(expiring(`a/${at}`, 1000))
  for (let at = 100; at < 300; at++) machine.run(expiring(`b/${at}`, 1001))
  machine.run(put('b/200+', 'v'), expiring('b/250+', 60_000))
  machine.nowMs = 2000
  machine.run(ADVANCE)
  return machine
}

async function scanned(machine: DrivenMachine, parts: Partial<RangeRequest>, includesExpired = false) {
  const { result } = await machine.scan({ type: 'scan', request: request(parts), maxBytes: Infinity, includesExpired })
  return { keys: result?.entries.map(({ key }) => key), more: result?.more, count: result?.count }
}

describe('an expired key that is not deleted yet', () => {
  const both = { keys: ['b/200+', 'b/250+'], more: false, count: 2 }
  const shapes: [string, Partial<RangeRequest>, unknown][] = [
    ['a range', {}, both],
    ['a count', { countOnly: true }, { ...both, keys: [] }],
    ['a page', { limit: 1 }, { keys: ['b/200+'], more: true, count: 2 }],
    ['the last page', { limit: 2 }, both],
    ['a descending page', { limit: 1, descending: true }, { keys: ['b/250+'], more: true, count: 2 }],
    ['a sorted range', { sortTarget: 'modRevision' }, both],
    ['a single key', { key: bytes('b/299'), rangeEnd: NONE }, { keys: [], more: false, count: 0 }],
  ]

  it.each(shapes)('hides an expired key from %s, before and after its deletion', async (_, parts, expected) => {
    const machine = withBacklog()
    const { revision } = machine
    expect(machine.keys).toBe(302 - 16)
    expect([await scanned(machine, parts), await scanned(machine, { ...parts, revision })]).toEqual([expected, expected])
    while (machine.keys > 2) machine.run(ADVANCE)
    expect(await scanned(machine, { ...parts, revision })).toEqual(expected)
  })

  it("hides an expired key from get and from its lease's key list, also after a state transfer", async () => {
    const machine = withBacklog(3)
    const { entries = [] } = (await machine.scan({ type: 'scan', request: request(), maxBytes: 1, includesExpired: true })).result ?? {}
    const { lease } = machine.query({ type: 'lease', lease: entries[0]?.lease ?? 0n, withKeys: true, keysFrom: '' })
    expect([machine.text('b/299'), (await machine.copy()).text('b/299'), machine.text('b/250+')]).toEqual([null, null, 'v'])
    expect(lease).toMatchObject({ remainingMs: 0, keys: [] })
  })

  const isNew: Compare = { ...B, target: 'createRevision', result: 'greater', operand: 301 }
  const isAbsent = (range: Pick<Compare, 'key' | 'rangeEnd'>): Compare => ({ ...range, target: 'version', result: 'equal', operand: 0 })
  const conditions = [isNew, isAbsent({ key: bytes('b/1'), rangeEnd: bytes('b/2') }), isAbsent({ key: bytes('b/299'), rangeEnd: NONE })]
  const count: TxnOperation = { type: 'range', request: request({ countOnly: true }) }

  it('hides an expired key from a read-only transaction', async () => {
    const { outcome } = await withBacklog().query({ type: 'txn', txn: txnOf([count], conditions) }).answer
    expect(outcome).toMatchObject({ succeeded: true, responses: [{ count: 2 }] })
  })

  it('hides an expired key from a writing transaction, from cluster version 4', () => {
    const remove: TxnOperation = { type: 'delete', ...B, previous: true }
    const machine = withBacklog()
    expect(machine.run({ type: 'txn', stamp: null, txn: txnOf([count, remove], conditions) })).toMatchObject({
      succeeded: true,
      responses: [{ count: 2 }, { deleted: 2, previous: [{ key: 'b/200+' }, { key: 'b/250+' }] }],
    })
    expect(withBacklog(3).run({ type: 'txn', stamp: null, txn: txnOf([count, remove]) })).toMatchObject({
      responses: [{ count: 202 }, { deleted: 202 }],
    })
  })

  it("an expired key that awaits deletion is still visible to hash comparisons and to a client's history check", async () => {
    const machine = withBacklog()
    expect([(await scanned(machine, {}, true)).count, (await scanned(machine, { countOnly: true })).count]).toEqual([202, 2])
    const check = { key: bytes('b/299'), rangeEnd: NONE, revision: 301 }
    expect([(await scanned(machine, { ...check, keysOnly: true })).count, (await scanned(machine, check)).count]).toEqual([1, 0])
  })
})

describe('an earlier revision', () => {
  it('a read at an old revision hides a key once its TTL has run out, counting renewals after that revision', async () => {
    const machine = started()
    machine.run(expiring('b/renewed', 1000), expiring('b/deleted', 2000))
    const { revision } = machine
    machine.run(expiring('b/renewed', 3000), { type: 'delete', stamp: null, key: bytes('b/deleted') })
    const seen = []
    for (machine.nowMs of [1500, 2500, 3500]) {
      machine.run(ADVANCE)
      seen.push((await scanned(machine, { revision })).keys)
    }
    expect(seen).toEqual([['b/deleted', 'b/renewed'], ['b/renewed'], []])
  })

  const remove: Command = { type: 'delete', stamp: null, key: bytes('b/1') }
  const removeAll: Command = { type: 'txn', stamp: null, txn: txnOf([{ type: 'delete', ...B, previous: false }]) }
  const rewrites = Array.from({ length: 200 }, (_, at) => expiring('b/1', 2000 + at))

  /** Counts the keys at `revision` with a query, and inside a command. */
  async function counts(machine: DrivenMachine, revision: number): Promise<unknown[]> {
    const result = machine.run({ type: 'txn', stamp: null, txn: txnOf([{ type: 'range', request: request({ revision }) }]) })
    const [range] = (result?.type === 'txn' && result.responses) || []
    return [(await scanned(machine, { revision })).count, range?.type === 'range' && range.count]
  }

  it.each<[string, Command[], number]>([
    ['deleted', [remove], 1],
    ['given another TTL and deleted', [expiring('b/1', 2000), remove], 1],
    ['given another TTL and deleted with its range', [expiring('b/1', 2000), removeAll], 1],
    ['made permanent and deleted', [put('b/1'), remove], 1],
    ['rewritten often, deleted, and followed by a key that expires', [...rewrites, remove, ...rewrites], 1],
    ['rewritten often and left to expire', rewrites, 0],
  ])('hides a key only if it has expired: %s', async (_, commands, expected) => {
    const machine = started(5)
    machine.run(expiring('b/1', 1000))
    const { revision } = machine
    machine.run(...commands)
    expect(await counts(machine, revision)).toEqual([1, 1])
    machine.nowMs = 5000
    machine.run(ADVANCE, ...rewrites, remove)
    expect(await counts(machine, revision)).toEqual([expected, expected])
    expect((await scanned(await machine.copy(), { revision })).count).toBe(expected)
  })

  it('shows a key with a replaced TTL to queries at cluster version 4, where commands keep the released rule', async () => {
    const machine = started(4)
    machine.run(expiring('b/1', 1000))
    const { revision } = machine
    machine.run(expiring('b/1', 2000), remove)
    expect(await counts(machine, revision)).toEqual([1, 0])
  })

  it('a count at an old revision is recomputed after one of its keys has expired', async () => {
    const machine = started()
    machine.run(expiring('b/1', 1000), put('b/2'))
    const parts = { revision: machine.revision, countOnly: true }
    expect((await scanned(machine, parts)).count).toBe(2)
    machine.nowMs = 1001
    machine.run(ADVANCE)
    expect((await scanned(machine, parts)).count).toBe(1)
  })
})

it.each([
  [4, ['1', '2', '3']],
  [5, ['1', '1', '1']],
])('at cluster version %i, a counter with a TTL of 200 ms that is incremented every 230 ms counts %j', (version, expected) => {
  const machine = started(version)
  const values = []
  for (machine.nowMs of [0, 230, 460]) {
    machine.run({ type: 'increment', stamp: null, key: bytes('rate'), by: 1, ttlMs: 200 })
    values.push(machine.text('rate'))
  }
  expect(values).toEqual(expected)
})

describe('a read that starts after the last log entry', () => {
  const scan = (parts: Partial<RangeRequest>) => ({ type: 'scan', request: request(parts), maxBytes: Infinity }) as const
  const range = (key: string) => ({ type: 'range', request: request({ key: bytes(key), rangeEnd: NONE }) }) as const

  it.each<[string, KvQuery & { type: 'get' | 'scan' | 'txn' }, boolean]>([
    ['get', { type: 'get', key: bytes('b/1') }, true],
    ['get of another key', { type: 'get', key: bytes('c') }, false],
    ['a range', scan({}), true],
    ['a range of one key', scan({ key: bytes('b/1'), rangeEnd: NONE }), true],
    ['another range', scan({ key: bytes('c'), rangeEnd: bytes('d') }), false],
    ['a transaction', { type: 'txn', txn: txnOf([range('c'), { type: 'txn', txn: txnOf([range('b/1')]) }]) }, true],
    ['another transaction', { type: 'txn', txn: txnOf([range('c'), range('d')]) }, false],
  ])('calls onUndecided only if a key of the read may have expired since the last log entry: %s', (_, query, isCovered) => {
    const machine = started()
    machine.run(expiring('b/1', 1000), expiring('c', 5000))
    const isUndecidedAt = (startMs: number): boolean => {
      let isUndecided = false
      machine.query({ ...query, time: { startMs, onUndecided: () => (isUndecided = true) } })
      return isUndecided
    }
    expect([isUndecidedAt(1000), isUndecidedAt(1001)]).toEqual([false, isCovered])
  })
})
