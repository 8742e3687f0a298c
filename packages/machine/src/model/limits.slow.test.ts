import { describe, expect, it } from 'vitest'
import { keyFromString } from '../backend/byte-string.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { epoch, machineAfter } from '../machine/driven-machine.test-support.js'
import { INITIAL_CLUSTER } from '../mvcc/cluster-state.js'
import { newCounters } from '../mvcc/counters.js'
import { planTxn } from '../mvcc/execute-txn.js'
import { PLAIN_RANGE } from './key-range.js'
import { VersionReader } from '../mvcc/reader.js'
import { encodeRecord } from '../mvcc/record.js'
import type { TxnOperation } from './txn.js'
import { toEnd } from '../scheduling/steps.js'
import type { Command, TxnCommand } from './command.js'
import { LARGE_REQUEST_BYTES, LARGE_TXN_OPERATIONS } from './limits.js'

const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }
const txn = (success: readonly TxnOperation[]): TxnCommand => ({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })
const puts = (length: number): TxnOperation[] =>
  Array.from({ length }, (_, at) => ({ type: 'put', key: keyFromString(`${at}`), value: new Uint8Array(0), lease: 0n, previous: false }))
const value = (bytes: number): Command => ({ type: 'put', stamp: null, key: Uint8Array.of(1), value: new Uint8Array(bytes - 1) })

it.each([
  ['TOO_LARGE', LARGE_REQUEST_BYTES, value],
  ['TOO_MANY_OPERATIONS', LARGE_TXN_OPERATIONS, (length: number) => txn(puts(length))],
])('refuses a command with %s only above size %i at cluster version 2, and has a lower limit at version 1', async (code, max, make) => {
  const machine = machineAfter({ type: 'advance' })
  expect(machine.run(make(max))).toEqual({ type: 'refused', code })
  expect(machine.run(epoch(1), make(max + 1))).toEqual({ type: 'refused', code })
  machine.run(make(max))
  expect((await machine.copy()).revision).toBe(2)
})

it('a range delete may return more than 1.5 MiB of previous values from cluster version 2', () => {
  const machine = machineAfter(value(1_000_000), { type: 'put', stamp: null, key: Uint8Array.of(2), value: new Uint8Array(1_000_000) })
  const deletion = txn([{ type: 'delete', ...ALL, previous: true }])
  expect(machine.run(deletion)).toEqual({ type: 'refused', code: 'TOO_LARGE' })
  expect(machine.run(epoch(1), deletion)).toHaveProperty('responses.0.previous.length', 2)
})

it('one command may delete or overwrite at most 1 GiB from cluster version 2', () => {
  const backend = new MemoryBackend()
  const record = encodeRecord({ createRevision: 1, modRevision: 1, version: 1, lease: 0n, chain: 0, place: 0 }, new Uint8Array(1_000_000))
  const tables = Object.assign(backend, { get: () => record })
  for (let at = 0; at < 1100; at++) backend.write(1, (batch) => batch.put('current', `${at}`, new Uint8Array(0)))
  const isRefused = (version: number, operations: TxnOperation[]): boolean => {
    const counters = { ...newCounters(), keys: 1100, dataBytes: 1.1e9, cluster: { ...INITIAL_CLUSTER, version } }
    return toEnd(planTxn(new VersionReader(tables), { counters, timeMs: 0, stepKeys: 100 }, txn(operations).txn)) === 'TOO_LARGE'
  }
  const all: TxnOperation[] = [{ type: 'delete', ...ALL, previous: false }]
  expect([isRefused(1, all), isRefused(2, all), isRefused(2, puts(1000)), isRefused(2, puts(1100))]).toEqual([false, true, false, true])
})

it('drops responses kept for retries once they exceed the memory limit, also after a state transfer', async () => {
  const machine = machineAfter(epoch(1), txn(puts(1000)))
  const opened = machine.run({ type: 'openSession', ttlMs: 1000, clientNonce: new Uint8Array(16) })
  const session = 'session' in opened ? opened.session : 0
  const read = (sequence: number, firstUnanswered = 1): Command => ({
    ...txn([{ type: 'range', request: { ...PLAIN_RANGE, ...ALL } }]),
    stamp: { session, sequence, firstUnanswered },
  })
  for (let sequence = 1; sequence < 160; sequence++) machine.run(read(sequence))
  for (const side of [await machine.copy(), machine]) {
    expect(side.run(read(160))).toHaveProperty('responses.length', 1)
    expect(side.run(read(160))).toMatchObject({ succeeded: true, responses: null })
    expect(side.run(read(161, 100), read(161, 100))).toHaveProperty('responses.length', 1)
  }
})

it('refuses a read that would hold too much heap, and releases what it held', async () => {
  const machine = await machineAfter(txn(puts(1000))).copy({ maxReadHeapBytes: 12_000_000 })
  const range: TxnOperation = { type: 'range', request: { ...PLAIN_RANGE, ...ALL } }
  const read = async (length: number) =>
    (await machine.query({ type: 'txn', txn: txn(Array.from({ length }, () => range)).txn }).answer).refusal
  expect([await read(50), await read(30), await read(30)]).toEqual(['TOO_LARGE', null, null])
})

describe('the values of read-only transactions', () => {
  const MIB = 1024 * 1024
  const range: TxnOperation = { type: 'range', request: { ...PLAIN_RANGE, ...ALL } }

  /** Returns a function that reads 20 MiB `ranges` times in one transaction. */
  async function readerWithin(maxReadHeapBytes: number) {
    const machine = await machineAfter(...Array.from({ length: 20 }, (_, at) => large(at))).copy({ maxReadHeapBytes })
    return async (ranges: number) => {
      let foundBytes = 0
      const query = { type: 'txn', txn: txn(Array.from({ length: ranges }, () => range)).txn } as const
      const { refusal } = await machine.query({ ...query, found: (bytes) => void (foundBytes += bytes) }).answer
      return { refusal, foundBytes }
    }
  }
  const large = (at: number) => ({ type: 'put', stamp: null, key: Uint8Array.of(1 + at), value: new Uint8Array(MIB) }) as const

  it('count towards the budget, so a read stops within one range of it', async () => {
    const read = await readerWithin(50 * MIB)
    const { refusal, foundBytes } = await read(12)
    expect(refusal).toBe('TOO_LARGE')
    expect(foundBytes).toBeLessThan(70 * MIB)
    expect(await read(2)).toMatchObject({ refusal: null })
  })

  it('have no other limit', async () => {
    const read = await readerWithin(1024 * MIB)
    expect(await read(26)).toMatchObject({ refusal: null })
  })
})

it('compacts the same way with and without cached block summaries, even when their cache overflows', async () => {
  const machine = machineAfter(epoch(1))
  for (let at = 0; at < 17_000; at++) machine.run(value(2100))
  const copy = await machine.copy()
  for (const revision of [300, 16_900]) {
    for (const side of [machine, copy]) {
      side.run({ type: 'compact', stamp: null, revision })
      while (side.advanceAtMs === 0) side.run({ type: 'advance' })
    }
    expect(machine.query({ type: 'stats' })).toEqual(copy.query({ type: 'stats' }))
  }
  expect(machine.query({ type: 'stats' }).historyBytes).toBeLessThan(250_000)
})
