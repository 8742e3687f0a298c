/** Converts etcd responses to the store's result types. */
import type { KeyMetadata } from '@balsa/kv'
import {
  keyToString,
  type KeyEntry,
  type KeyRecord,
  type OperationOutcome,
  type Txn,
  type TxnOperation,
  type TxnOutcome,
} from '@balsa/machine/internal'
import type { RangeResponse, ResponseHeader, ResponseOp, TxnResponse } from '@balsa/proto/etcdserverpb'
import type { KeyValue } from '@balsa/proto/mvccpb'
import { BalsaError } from '@balsa/raft'

/** Returns the revision in the response header, which every response must have. */
export function revisionOf({ header }: { readonly header: ResponseHeader | null }): number {
  if (header === null) throw unexpectedResponse('it has no header')
  return header.revision
}

export const unexpectedResponse = (why: string): BalsaError => new BalsaError('OUTCOME_UNKNOWN', `unexpected response: ${why}`)

export const recordOf = ({ createRevision, modRevision, version, lease, value }: KeyValue): KeyRecord => ({
  createRevision,
  modRevision,
  version,
  lease,
  value,
})

export const entryOf = (pair: KeyValue): KeyEntry => ({ key: keyToString(pair.key), ...recordOf(pair) })

export const metadataOf = ({ createRevision, modRevision, version }: KeyMetadata): KeyMetadata => ({ createRevision, modRevision, version })

/** Derives a key's metadata after a put from its previous metadata. */
export const metadataAfterPut = (revision: number, before: KeyMetadata | null): KeyMetadata => ({
  createRevision: before?.createRevision ?? revision,
  modRevision: revision,
  version: (before?.version ?? 0) + 1,
})

export const rangeResult = ({ kvs, more, count }: RangeResponse): Extract<OperationOutcome, { readonly type: 'range' }> => ({
  type: 'range',
  entries: kvs.map(entryOf),
  more,
  count,
})

/** Converts a transaction response. It needs the original `txn`, because the response does not repeat the operations. */
export function txnOutcome(response: TxnResponse, txn: Txn, revision: number): TxnOutcome {
  const done = response.succeeded ? txn.success : txn.failure
  if (done.length !== response.responses.length) throw unexpectedResponse(`${response.responses.length} results`)
  return {
    succeeded: response.succeeded,
    responses: done.map((operation, at) => operationOutcome(operation, response.responses[at], revision)),
  }
}

function operationOutcome(operation: TxnOperation, done: ResponseOp | undefined, revision: number): OperationOutcome {
  const response = done?.response ?? null
  if (operation.type === 'range' && response?.case === 'responseRange') return rangeResult(response.value)
  if (operation.type === 'put' && response?.case === 'responsePut') return putOutcome(operation, response.value.prevKv, revision)
  if (operation.type === 'delete' && response?.case === 'responseDeleteRange') {
    const { deleted, prevKvs } = response.value
    return { type: 'delete', deleted, previous: prevKvs.map(entryOf) }
  }
  if (operation.type === 'txn' && response?.case === 'responseTxn') {
    return { type: 'txn', outcome: txnOutcome(response.value, operation.txn, revision) }
  }
  throw unexpectedResponse(`${response?.case ?? 'nothing'} for a ${operation.type}`)
}

function putOutcome(
  operation: Extract<TxnOperation, { readonly type: 'put' }>,
  prevKv: KeyValue | null,
  revision: number,
): OperationOutcome {
  const lease = operation.lease ?? prevKv?.lease ?? 0n
  return {
    type: 'put',
    record: { ...metadataAfterPut(revision, prevKv), lease },
    valueBytes: (operation.value ?? prevKv?.value ?? '').length,
    previous: operation.previous && prevKv !== null ? recordOf(prevKv) : null,
  }
}
