/** Adapts client queries to the state machine and its responses back, for both network and embedded clients. */
import { BalsaError } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import type { KvAnswer, KvQuery, TxnReading } from '../model/kv-queries.js'
import { MAX_TXN_ANSWER_BYTES } from '../model/limits.js'
import type { TxnOutcome } from '../model/txn.js'
import { ENTRY_BYTES } from '../model/key-range.js'
import type { ClientQuery, ClientQueryAnswer } from './queries.js'

/** Turns a range into a scan, which runs in time slices and does not block other work. */
export const inSlices = (query: ClientQuery): KvQuery => (query.type === 'range' ? { ...query, type: 'scan' } : query)

/** Awaits the response of a sliced query. Throws INVALID for a response type that clients do not query. */
export async function clientAnswer(answer: KvAnswer): Promise<ClientQueryAnswer> {
  switch (answer.type) {
    case 'gets':
    case 'range':
    case 'lease':
    case 'leases':
    case 'leaseTimes':
      return answer
    case 'scan':
      return answer.answer
    case 'txn':
      return { type: 'txn', ...bounded(await answer.answer) }
    default:
      throw new BalsaError('INVALID', `unexpected response from the store: ${answer.type}`)
  }
}

/** Gives a read-only transaction the same response limit as a writing one. */
const bounded = (reading: TxnReading): TxnReading =>
  reading.outcome !== null && outcomeBytes(reading.outcome) > MAX_TXN_ANSWER_BYTES
    ? { revision: reading.revision, refusal: 'TOO_LARGE', outcome: null }
    : reading

/** The approximate size of a read-only transaction's outcome in a frame. */
export function outcomeBytes({ responses }: TxnOutcome): number {
  let bytes = 0
  for (const response of responses) {
    bytes += ENTRY_BYTES
    if (response.type === 'txn') bytes += outcomeBytes(response.outcome)
    else {
      invariant(response.type === 'range', 'a query has no writes')
      for (const { key, value } of response.entries) bytes += key.length + value.length + ENTRY_BYTES
    }
  }
  return bytes
}
