/** Recognizes the puts of workers by their keys, where they have no mark: in logs of cluster version 8, and in requests of etcd's API. */
import { keyToString } from '../backend/byte-string.js'
import type { Txn, TxnOperation } from './txn.js'

const QUEUE_PREFIX = /_jobs\/1\/[^/]+\/(?=(?:todo|working|line|worker|session\/worker)\/)/

/** The length of the queue's prefix in a key that workers write, or undefined for any other key. */
export function unmarkedQueueBytes(key: Uint8Array): number | undefined {
  const match = QUEUE_PREFIX.exec(keyToString(key))
  return match === null ? undefined : match.index + match[0].length
}

/** Adds the marks that etcd's API cannot carry. The result needs cluster version 9. */
export const withWorkerMarks = (txn: Txn): Txn => ({ ...txn, success: txn.success.map(marked), failure: txn.failure.map(marked) })

function marked(operation: TxnOperation): TxnOperation {
  if (operation.type === 'txn') return { type: 'txn', txn: withWorkerMarks(operation.txn) }
  if (operation.type !== 'put') return operation
  const queueBytes = unmarkedQueueBytes(operation.key)
  return queueBytes === undefined ? operation : { ...operation, queueBytes }
}
