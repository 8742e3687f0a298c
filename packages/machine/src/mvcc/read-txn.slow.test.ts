import { asIndex, asTerm } from '@balsa/raft'
import * as fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import type { Backend } from '../backend/backend.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { type Command, encodeCommand } from '../model/command.js'
import { KvStateMachine } from '../machine/kv-state-machine.js'
import { MAX_TXN_OPERATIONS } from '../model/limits.js'
import type { CommandResult } from '../model/result.js'
import { arbitrariesOf } from './commands.test-support.js'
import { ENTRY_BYTES, PLAIN_RANGE } from '../model/key-range.js'
import { canWrite, type Txn, type TxnOperation } from '../model/txn.js'

const bytes = (text: string): Uint8Array => Uint8Array.from(text, (character) => character.charCodeAt(0))
const EMPTY = bytes('')

class Applied {
  readonly machine: KvStateMachine
  #index = 0

  constructor(backend: Backend = new MemoryBackend()) {
    this.machine = new KvStateMachine({ backend })
  }

  run(command: Command): CommandResult {
    this.#index += 1
    const entry = { index: asIndex(this.#index), term: asTerm(1), timeMs: 1, command: encodeCommand(command) }
    const [result] = this.machine.applyAtOnce([entry]) as [CommandResult]
    return result
  }

  /** Uses up a log index, to stay in step with the machine that logs its queries. Lease ids derive from indexes, and must match. */
  skip(): void {
    this.#index += 1
  }
}

const { command, question } = arbitrariesOf(40)

describe('a read-only transaction', () => {
  it('a read-only transaction gives the same result as a query and as a logged command', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(command, question), { minLength: 20, maxLength: 40 }), async (steps) => {
        const read = new Applied()
        const logged = new Applied()
        for (const [given, asked] of steps) {
          expect(logged.run(given)).toEqual(read.run(given))
          const result = logged.run({ type: 'txn', stamp: null, txn: asked })
          read.skip()
          const { revision: at, refusal, outcome } = await read.machine.query({ type: 'txn', txn: asked }).answer
          if (result.type === 'refused') expect([refusal, outcome]).toEqual([result.code, null])
          else expect(result).toEqual({ type: 'txn', revision: at, ...outcome })
        }
      }),
      { numRuns: 60 },
    )
  })

  it('a read-only transaction at the current revision does not read the history', async () => {
    const backend = new MemoryBackend()
    const store = new Applied(backend)
    store.run({ type: 'put', stamp: null, key: bytes('a'), value: bytes('1') })
    const past = vi.spyOn(backend, 'keys')
    const request = { ...PLAIN_RANGE, key: bytes('a'), rangeEnd: bytes('b'), revision: store.machine.revision }
    const { outcome } = await store.machine.query({
      type: 'txn',
      txn: { compares: [], success: [{ type: 'range', request }], failure: [] },
    }).answer
    expect(outcome?.responses).toMatchObject([{ count: 1 }])
    expect(past).not.toHaveBeenCalled()
  })

  it('a read-only transaction sees one state despite concurrent writes, and may return more than a write may', async () => {
    const store = new Applied()
    const large = new Uint8Array(200_000)
    for (let at = 0; at < 20; at++) store.run({ type: 'put', stamp: null, key: bytes(`big/${at}`), value: large })
    for (let at = 0; at < 3000; at++) store.run({ type: 'put', stamp: null, key: bytes(`many/${at}`), value: bytes('1') })
    const all = { ...PLAIN_RANGE, key: bytes('\0'), rangeEnd: bytes('\0'), counted: true }
    const asked: Txn = {
      compares: [{ key: bytes('big/0'), rangeEnd: EMPTY, result: 'equal', target: 'version', operand: 1 }],
      success: [
        { type: 'range', request: all },
        { type: 'range', request: { ...all, countOnly: true } },
      ],
      failure: [],
    }
    const { revision: before } = store.machine
    const { answer } = store.machine.query({ type: 'txn', txn: asked })
    for (let at = 0; at < 100; at++) store.run({ type: 'put', stamp: null, key: bytes(`later/${at}`), value: bytes('1') })
    const { revision: at, outcome } = await answer
    expect([at, outcome?.succeeded]).toEqual([before, true])
    expect(outcome?.responses.map((response) => response.type === 'range' && response.count)).toEqual([3020, 3020])
  })

  it('a read-only transaction reports its growing size to `found`, and stops when `found` throws', async () => {
    const store = new Applied()
    for (let at = 0; at < 3000; at++) store.run({ type: 'put', stamp: null, key: bytes(`k${1000 + at}`), value: bytes('value') })
    const range: TxnOperation = { type: 'range', request: { ...PLAIN_RANGE, key: bytes('k'), rangeEnd: bytes('l') } }
    const txn = { compares: [], success: [range, range], failure: [] }
    let bytesFound = 0
    await store.machine.query({ type: 'txn', txn, found: (more) => void (bytesFound += more) }).answer
    expect(bytesFound).toBe(2 * 3000 * (10 + ENTRY_BYTES))
    const enough = new Error('enough')
    let calls = 0
    const found = (): void => {
      calls += 1
      if (calls === 2) throw enough
    }
    await expect(store.machine.query({ type: 'txn', txn, found }).answer).rejects.toBe(enough)
    expect(calls).toBe(2)
  })

  it('a read-only transaction has the usual operation limit, and a nested write makes it a writing one', async () => {
    const store = new Applied()
    const many = Array.from(
      { length: MAX_TXN_OPERATIONS + 1 },
      (): TxnOperation => ({ type: 'range', request: { ...PLAIN_RANGE, key: bytes('a'), rangeEnd: EMPTY } }),
    )
    const { refusal } = await store.machine.query({ type: 'txn', txn: { compares: [], success: [], failure: many } }).answer
    expect(refusal).toBe('TOO_MANY_OPERATIONS')
    const remove: TxnOperation = { type: 'delete', key: bytes('a'), rangeEnd: EMPTY, previous: false }
    const inside: Txn = { compares: [], success: [{ type: 'txn', txn: { compares: [], success: [], failure: [remove] } }], failure: [] }
    expect([canWrite({ compares: [], success: many, failure: [] }), canWrite(inside)]).toEqual([false, true])
  })
})
