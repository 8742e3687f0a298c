import type { KeyEntry, OperationOutcome, TxnOutcome } from '@balsa/machine/internal'
import {
  decodeRangeResponse,
  encodeRangeResponse,
  encodeTxnResponse,
  type RangeResponse,
  type ResponseHeaderInit,
} from '@balsa/proto/etcdserverpb'
import { ByteWriter, invariant } from '@balsa/util/internal'
import { EncodedAnswer } from './endpoint.js'
import { encodePairs } from './range.js'
import { MessageParts } from './proto-json.js'

/** The most encoding work per time slice, as the sum of `weightOf` over the pairs. This much takes a millisecond or two. */
const PART_WEIGHT = 1024

/** Protobuf field numbers: `TxnResponse.responses`, and the range and transaction cases of `ResponseOp`. */
const Field = { responses: 3, range: 1, txn: 4 } as const
const LENGTH_DELIMITED = 2

/** The cost of encoding a pair: 1, plus the KiB of its value. */
const weightOf = ({ value }: KeyEntry): number => 1 + value.length / 1024

export const weightIn = ({ responses }: TxnOutcome): number =>
  responses.reduce((sum, response) => {
    if (response.type === 'txn') return sum + weightIn(response.outcome)
    return response.type === 'range' ? response.entries.reduce((all, entry) => all + weightOf(entry), sum) : sum
  }, 0)

/** Splits the entries into groups that each fit in one time slice. */
function* chunksOf(entries: readonly KeyEntry[]): Generator<readonly KeyEntry[], void, void> {
  let from = 0
  let weight = 0
  for (let to = 1; to <= entries.length; to++) {
    weight += weightOf(entries[to - 1] as KeyEntry)
    if (weight < PART_WEIGHT && to < entries.length) continue
    yield entries.slice(from, to)
    from = to
    weight = 0
  }
}

export function* decodedRange(parts: readonly Uint8Array[]): Generator<RangeResponse, void, void> {
  for (const part of parts) yield decodeRangeResponse(part)
}

/** Encodes the response of a read-only transaction. Calls `nextTurn` between chunks to yield to the event loop. */
export async function encodeReadTxn(
  { succeeded, responses }: TxnOutcome,
  header: ResponseHeaderInit,
  nextTurn: () => Promise<void>,
  revision: number = header.revision ?? 0,
): Promise<EncodedAnswer> {
  const parts = [encodeTxnResponse({ header, succeeded })]
  const messages: object[] = [{ header, succeeded }]
  for (const response of responses) {
    const [name, field, inner] =
      response.type === 'txn'
        ? (['responseTxn', Field.txn, await encodeReadTxn(response.outcome, {}, nextTurn, revision)] as const)
        : (['responseRange', Field.range, await encodeRange(response, revision, nextTurn)] as const)
    for (const part of within(Field.responses, within(field, inner.parts))) parts.push(part)
    messages.push({ responses: [{ response: { case: name, value: new MessageParts(inner.messages) } }] })
  }
  return new EncodedAnswer(parts, messages)
}

async function encodeRange(outcome: OperationOutcome, revision: number, nextTurn: () => Promise<void>): Promise<EncodedAnswer> {
  invariant(outcome.type === 'range', 'a read-only operation returns a range', { type: outcome.type })
  const { entries, more, count } = outcome
  const parts = [encodeRangeResponse({ header: { revision } })]
  for (const chunk of chunksOf(entries)) {
    await nextTurn()
    parts.push(encodePairs(chunk))
  }
  parts.push(encodeRangeResponse({ more, count: count ?? entries.length }))
  return new EncodedAnswer(parts, decodedRange(parts))
}

/** Wraps the parts as a length-delimited protobuf field. */
function within(field: number, parts: readonly Uint8Array[]): readonly Uint8Array[] {
  const writer = new ByteWriter()
  writer.varint(field * 8 + LENGTH_DELIMITED)
  writer.varint(parts.reduce((sum, { length }) => sum + length, 0))
  return [writer.take(), ...parts]
}
