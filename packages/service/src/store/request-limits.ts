import { type Command, DEFAULT_TXN_OPERATIONS, listRefusal, MAX_REQUEST_BYTES, payloadBytes, type Txn } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'

/** What a member takes in one request; the same on every member, as they pass requests on. */
export interface RequestLimits {
  /** Keys and values of a write together. Default: what the data model allows, 1.5 MiB. */
  readonly maxRequestBytes: number
  /** Conditions, and operations in each list, of a transaction; at most 1024. Default 128. */
  readonly maxTxnOperations: number
}

export const DEFAULT_REQUEST_LIMITS: RequestLimits = { maxRequestBytes: MAX_REQUEST_BYTES, maxTxnOperations: DEFAULT_TXN_OPERATIONS }

/** Why the command is more than that; null = it is not. */
export function excessOf(command: Command, limits: RequestLimits): BalsaError | null {
  const { maxRequestBytes } = limits
  if (payloadBytes(command) > maxRequestBytes)
    return new BalsaError('TOO_LARGE', `keys and values together are limited to ${maxRequestBytes} bytes at this member`)
  return command.type === 'txn' ? excessOfTxn(command.txn, limits) : null
}

/** The same of a transaction that is only read. */
export function excessOfTxn(txn: Txn, { maxTxnOperations }: RequestLimits): BalsaError | null {
  const refusal = listRefusal(txn, maxTxnOperations)
  return refusal === null ? null : new BalsaError(refusal.code, refusal.message)
}
