import type { TxnOutcome } from '@balsa/machine/internal'
import { decodeTxnResponse, encodeTxnResponse, TxnResponseType } from '@balsa/proto/etcdserverpb'
import { expect, it } from 'vitest'
import { encodeReadTxn, weightIn } from './long-txn.js'
import { txnResponse } from './txn.js'
import { toJsonPieces, toJsonText } from './proto-json.js'

const range = (pairs: number, valueBytes?: number): TxnOutcome['responses'][number] => ({
  type: 'range',
  entries: Array.from({ length: pairs }, (_, at) => ({
    key: `k${at}`,
    createRevision: 1,
    modRevision: at + 1,
    version: at,
    lease: 0n,
    value: new Uint8Array(valueBytes ?? at % 300),
  })),
  more: pairs === 1,
  count: pairs === 0 ? null : pairs + 1,
})

const inner: TxnOutcome = { succeeded: false, responses: [range(3000), range(0)] }
const outcome: TxnOutcome = { succeeded: true, responses: [range(1), { type: 'txn', outcome: inner }, range(1024)] }
const header = { clusterId: 1n, memberId: 2n, revision: 3001, raftTerm: 7 }
const whole = txnResponse(outcome, { compares: [], success: [], failure: [] }, header)

it('encodes a transaction response in short time slices to the same bytes as in one step', async () => {
  let turns = 0
  const { parts } = await encodeReadTxn(outcome, header, async () => void (turns += 1))
  expect(Buffer.compare(Buffer.concat(parts), encodeTxnResponse(whole))).toBe(0)
  expect([Math.floor(weightIn(outcome)), turns]).toEqual([4601, 1 + 4 + 2])
})

it('uses more time slices for large values, so that encoding them cannot depose a leader', async () => {
  const large: TxnOutcome = { succeeded: true, responses: [range(20, 512 * 1024)] }
  let turns = 0
  await encodeReadTxn(large, header, async () => void (turns += 1))
  expect([weightIn(large), turns]).toEqual([20 * 513, 10])
})

it('produces the same JSON as encoding in one step, and decodes each part lazily', async () => {
  const { messages } = await encodeReadTxn(outcome, header, async () => {})
  const text = toJsonText(TxnResponseType, decodeTxnResponse(encodeTxnResponse(whole)))
  expect([...toJsonPieces(TxnResponseType, messages)].join('')).toBe(text)

  const corrupted = await encodeReadTxn(outcome, header, async () => {})
  const pieces = toJsonPieces(TxnResponseType, corrupted.messages)
  expect(text.startsWith(pieces.next().value ?? 'nothing')).toBe(true)
  for (const part of corrupted.parts) part.fill(0xff)
  expect(() => [...pieces]).toThrow('RangeResponse')
})
