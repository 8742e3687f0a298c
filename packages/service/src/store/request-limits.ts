import { type Command, DEFAULT_TXN_OPERATIONS, listRefusal, MAX_REQUEST_BYTES, payloadBytes, type Txn } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'

/** Limits of one request. The member that takes the request enforces them. */
export interface RequestLimits {
  /** Keys and values of a write together. Default: what the data model allows, 1.5 MiB. */
  readonly maxRequestBytes: number
  /** Conditions, and operations in each list, of a transaction; at most 1024. Default 128. */
  readonly maxTxnOperations: number
}

export const DEFAULT_REQUEST_LIMITS: RequestLimits = { maxRequestBytes: MAX_REQUEST_BYTES, maxTxnOperations: DEFAULT_TXN_OPERATIONS }

/** The limit that the command exceeds, or null. */
export function excessOf(command: Command, limits: RequestLimits): BalsaError | null {
  const { maxRequestBytes } = limits
  if (payloadBytes(command) > maxRequestBytes)
    return new BalsaError('TOO_LARGE', `write rejected: keys and values together are limited to ${maxRequestBytes} bytes at this member`)
  return command.type === 'txn' ? excessOfTxn(command.txn, limits) : null
}

/** Also used for read-only transactions. */
export function excessOfTxn(txn: Txn, { maxTxnOperations }: RequestLimits): BalsaError | null {
  const refusal = listRefusal(txn, maxTxnOperations)
  return refusal === null ? null : new BalsaError(refusal.code, refusal.message)
}
