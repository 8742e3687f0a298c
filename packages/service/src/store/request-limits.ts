import { MAX_REQUEST_BYTES } from '@balsa/kv'
import { type Command, DEFAULT_TXN_OPERATIONS, listRefusal, payloadBytes, type Txn } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'

/** The limits of one request. The member that receives the request enforces them. */
export interface RequestLimits {
  /** The maximum total bytes of keys and values in a write. Default 1.5 MiB, the limit of the data model. */
  readonly maxRequestBytes: number
  /** The maximum conditions, and operations per branch, in a transaction. Default 128; at most 1024. */
  readonly maxTxnOperations: number
}

export const DEFAULT_REQUEST_LIMITS: RequestLimits = { maxRequestBytes: MAX_REQUEST_BYTES, maxTxnOperations: DEFAULT_TXN_OPERATIONS }

/** Returns the error for the limit that the command exceeds, or null. */
export function excessOf(command: Command, limits: RequestLimits): BalsaError | null {
  const { maxRequestBytes } = limits
  if (payloadBytes(command) > maxRequestBytes)
    return new BalsaError('TOO_LARGE', `write rejected: keys and values together are limited to ${maxRequestBytes} bytes at this member`)
  return command.type === 'txn' ? excessOfTxn(command.txn, limits) : null
}

/** Returns an error if the transaction has too many conditions or operations, or null. Also used for read-only transactions. */
export function excessOfTxn(txn: Txn, { maxTxnOperations }: RequestLimits): BalsaError | null {
  const refusal = listRefusal(txn, maxTxnOperations)
  return refusal === null ? null : new BalsaError(refusal.code, refusal.message)
}
