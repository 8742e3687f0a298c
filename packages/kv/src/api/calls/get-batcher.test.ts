import { keyFromString, keyToString } from '@balsa/machine/internal'
import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import type { Transaction } from '../store-types.js'
import type { CallEnvironment } from './call.js'
import { GetBatcher } from './get-batcher.js'
import { toTxn } from './transactions.js'

/** Returns the keys of the gets that are sent alone, before the transaction. */
function sentBefore(transaction: Transaction): string[] {
  const sent: string[] = []
  const environment = { clock: new ManualClock() } as Partial<CallEnvironment> as CallEnvironment
  const batcher = new GetBatcher(environment, (request) => sent.push(request.type === 'get' ? keyToString(request.key) : request.type))
  for (const key of ['a', 'b']) batcher.add(keyFromString(key), () => undefined)
  batcher.beforeWrite({ type: 'txn', stamp: null, txn: toTxn(transaction) })
  return sent
}

const put = (key: string) => ({ type: 'put', key, value: '' }) as const

it('keeps the gets of other keys together when a conditional put follows', () => {
  expect(sentBefore({ compare: [{ key: 'a', modRevision: 5 }], success: [put('a')] })).toEqual(['a'])
})

it('sends every get before a transaction that may write another key', () => {
  expect(sentBefore({ compare: [{ key: 'a', modRevision: 5 }], success: [put('a')], failure: [put('b')] })).toEqual(['a', 'b'])
})
