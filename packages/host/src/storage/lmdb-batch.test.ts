import { type Command, encodeCommand, KvStateMachine, PLAIN_RANGE, type PutOperation } from '@balsa/kv'
import { asIndex, asTerm } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { newDirectory, open } from './lmdb-backend.test-support.js'

const EVERYTHING = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), startRevision: 0, previous: false, noPut: false, noDelete: false }

it('a watcher has each value of a batch, though values may be made in the same memory', async () => {
  const machine = new KvStateMachine({ backend: await open(await newDirectory()) })
  const watcher = machine.watches.open(EVERYTHING, () => undefined)
  const put = (number: number) => encodeCommand({ type: 'put', stamp: null, key: Uint8Array.of(number), value: Uint8Array.of(number) })
  machine.applyAtOnce([1, 2, 3].map((number) => ({ index: asIndex(number), term: asTerm(1), timeMs: 0, command: put(number) })))
  const delivery = watcher.pull(Number.POSITIVE_INFINITY)
  expect(delivery?.type === 'events' && delivery.events.map(({ record }) => record?.value[0])).toEqual([1, 2, 3])
})

describe('what a put has superseded stays whole, though LMDB reads every value into the same memory', () => {
  const plain = { type: 'put', lease: 0n, previous: false, keepValue: false, keepLease: false } as const
  const put = (key: Uint8Array, byte: number, more: Partial<PutOperation> = {}): PutOperation => ({
    ...plain,
    key,
    value: new Uint8Array(100).fill(byte),
    ...more,
  })
  const keys = [Uint8Array.of(1), Uint8Array.of(2)]
  const txn = (...success: PutOperation[]): Command => ({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })

  /** Each key has its first byte as value, in the file. */
  async function filled() {
    const backend = await open(await newDirectory())
    const machine = new KvStateMachine({ backend })
    const apply = (command: Command) =>
      machine.applyAtOnce([{ index: asIndex(machine.appliedIndex + 1), term: asTerm(1), timeMs: 0, command: encodeCommand(command) }])[0]
    apply(txn(...keys.map((key) => put(key, Number(key[0])))))
    await backend.flush()
    return { machine, apply }
  }
  const OLD = keys.map((key) => new Uint8Array(100).fill(Number(key[0])))

  it('in the answer', async () => {
    const { apply } = await filled()
    const result = apply(txn(...keys.map((key) => put(key, 9, { previous: true }))))
    expect(result).toMatchObject({ responses: OLD.map((value) => ({ previous: { value } })) })
  })

  it('for a watcher', async () => {
    const { machine, apply } = await filled()
    const watcher = machine.watches.open({ ...EVERYTHING, previous: true }, () => undefined)
    apply(txn(...keys.map((key) => put(key, 9))))
    expect(watcher.pull(Number.POSITIVE_INFINITY)).toMatchObject({ events: OLD.map((value) => ({ previous: { value } })) })
  })

  it('in the history', async () => {
    const { machine, apply } = await filled()
    const { revision } = machine
    apply(txn(...keys.map((key) => put(key, 9))))
    const request = { ...PLAIN_RANGE, key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), revision }
    expect(machine.query({ type: 'range', request, maxBytes: 4096 }).result?.entries.map(({ value }) => value)).toEqual(OLD)
  })
})
