/**
 * What a plain write will make of a key's value, so that the update after it need not wait. If `n` is 4 and Ann's `increment('n')` is
 * pending, Bob's function runs on 5. The condition of his write checks that prediction.
 */
import {
  boundsOf,
  type ByteString,
  type Compare,
  isIn,
  keyToString,
  parseCounter,
  type Txn,
  type TxnOperation,
} from '@balsa/machine/internal'
import type { Draft } from '../calls/draft.js'
import { toBytes } from '../calls/selection.js'

/** Null stands for a missing key. */
export type Effect = (value: Uint8Array | null) => Uint8Array | null

const UNCHANGED: Effect = (value) => value

/** For a write that changes or reads the key. Returns null if more than the value decides, or if the write attaches the key to a lease. */
export function effectOn(key: ByteString, write: Draft): Effect | null {
  switch (write.type) {
    case 'put':
      return () => write.value
    case 'append':
      return appending(write.value)
    case 'delete':
      return () => null
    case 'increment':
      return adding(write.by)
    case 'txn':
      return effectOfTxn(key, write.txn)
    default:
      return null
  }
}

const appending =
  (end: Uint8Array): Effect =>
  (value) => {
    const whole = new Uint8Array((value?.length ?? 0) + end.length)
    whole.set(value ?? [])
    whole.set(end, value?.length)
    return whole
  }

const adding =
  (by: number): Effect =>
  (value) => {
    const count = value === null ? 0 : parseCounter(value)
    return count === null || !Number.isSafeInteger(count + by) ? value : toBytes(String(count + by), 'value')
  }

function effectOfTxn(key: ByteString, { compares, success, failure }: Txn): Effect | null {
  const [ifHolds, otherwise] = [effectOfAll(key, success), effectOfAll(key, failure)]
  if (compares.length === 0 || (ifHolds === UNCHANGED && otherwise === UNCHANGED)) return ifHolds
  if (ifHolds === null || otherwise === null || !compares.every((compare) => asksForAbsence(key, compare))) return null
  return (value) => (value === null ? ifHolds : otherwise)(value)
}

const asksForAbsence = (key: ByteString, compare: Compare): boolean =>
  compare.result === 'equal' && compare.operand === 0 && compare.rangeEnd.length === 0 && keyToString(compare.key) === key

function effectOfAll(key: ByteString, operations: readonly TxnOperation[]): Effect | null {
  const [first = UNCHANGED, ...others] = operations.map((one) => effectOfOperation(key, one)).filter((effect) => effect !== UNCHANGED)
  return others.length === 0 ? first : null
}

function effectOfOperation(key: ByteString, operation: TxnOperation): Effect | null {
  if (operation.type === 'txn') return effectOfTxn(key, operation.txn)
  if (operation.type === 'delete') {
    if (!isIn(boundsOf(operation), key)) return UNCHANGED
    return operation.viewBytes === undefined ? () => null : null
  }
  if (operation.type === 'range' || keyToString(operation.key) !== key) return UNCHANGED
  if (operation.type === 'append') return appending(operation.value)
  const { lease, value } = operation
  if (lease !== null && lease !== 0n) return null
  // The cluster refuses to keep the value or the lease of a missing key.
  return (old) => (old === null && (lease === null || value === null) ? null : (value ?? old))
}
