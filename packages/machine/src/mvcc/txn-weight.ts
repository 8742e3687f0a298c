/** Estimates the work of a transaction. The estimates affect only scheduling, never results. */
import { countOf } from '../backend/all-of.js'
import type { TableReader } from '../backend/backend.js'
import { type ByteString, keyToString } from '../backend/byte-string.js'
import { valueLengthIn } from '../backend/sharing-batch.js'
import { type StepTimer, UNTIMED } from '../scheduling/step-timer.js'
import { touchIn } from '../model/command-traits.js'
import type { BatchCommand } from '../model/command-types.js'
import { boundsOf, isFiltered, type KeyRange, type RangeRequest } from '../model/key-range.js'
import { keyRefusal, operationsIn, type Txn, type TxnOperation, txnRefusal } from '../model/txn.js'
import { MAX_TXN_OPERATIONS } from '../model/limits.js'

/** This many bytes of values cost as much as one key. */
export const VALUE_BYTES_PER_UNIT = 4096
/** This many bytes of a key cost as much as one more key. */
const KEY_BYTES_PER_UNIT = 256
/** One value in this many is sampled, because reading all of them would be much of the transaction's cost. */
const KEYS_PER_SAMPLE = 8
/** Chooses the samples. The fractional parts of its multiples are evenly spread, so no periodic pattern of value sizes is missed. */
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2
/**
 * The disk counts as slow once the samples have used up this many steps. One proves nothing, since the collector or another process may
 * have paused the thread. A mistake is costly: after a sliced command, the backend copies each changed node again.
 */
const SLOW_STEPS = 2

/** A cheap pre-check for `isHeavy` that reads no state. */
export const mayBeHeavy = (txn: Txn): boolean => isRanged(txn) || operationsIn(txn) >= KEYS_PER_SAMPLE

/**
 * Whether the transaction should run in time slices: its ranges have more than `maxKeys` keys, its values cost as much as that, or reading
 * a sample of them is repeatedly slow. False if the transaction will be refused. With `needsOldValues`, every put reads one.
 */
export function isHeavy(
  tables: TableReader,
  txn: Txn,
  maxKeys: number,
  clusterVersion = 1,
  timer: StepTimer = UNTIMED,
  needsOldValues = false,
): boolean {
  if (operationsIn(txn) > MAX_TXN_OPERATIONS) return txnRefusal(txn, clusterVersion) === null
  // Validation is slow (it looks for duplicate keys), so do it last if there are no ranges. With ranges, it must come before any read.
  if (!isRanged(txn)) {
    const readsValues = needsOldValues || operationsIn(txn) - blindPutsIn(txn) >= KEYS_PER_SAMPLE
    return readsMore(tables, txn, maxKeys, timer, readsValues) && txnRefusal(txn, clusterVersion) === null
  }
  if (txnRefusal(txn, clusterVersion) !== null) return false
  const keys = keysInRanges(tables, txn, maxKeys)
  return keys > maxKeys || (keys + operationsIn(txn) >= KEYS_PER_SAMPLE && readsMore(tables, txn, maxKeys, timer, true))
}

/** Whether the values that a batch deletes or touches cost as much as `maxKeys` keys. Other writes do not read the old value. */
export function isHeavyBatch(tables: TableReader, { writes }: BatchCommand, maxKeys: number): boolean {
  let bytes = 0
  for (const write of writes) {
    const key = write.type === 'delete' ? write.key : write.type === 'txn' ? touchIn(write.txn)?.key : undefined
    if (key !== undefined && keyRefusal(key) === null) bytes += valueLengthIn(tables, 'current', keyToString(key))
  }
  return bytes > maxKeys * VALUE_BYTES_PER_UNIT
}

/** Counts the puts that move the old value to the history without reading it. A leased key's head may be too long for that. */
const blindPutsIn = ({ success, failure }: Txn): number =>
  [...success, ...failure].filter(
    (each) => each.type === 'put' && !each.previous && each.value !== null && each.lease === 0n && each.ttlMs === undefined,
  ).length

function readsMore(tables: TableReader, txn: Txn, maxKeys: number, timer: StepTimer, readsValues: boolean): boolean {
  let [seen, bytes, steps] = [0, 0, 0]
  timer.start()
  for (const key of keysRead(tables, txn, maxKeys + 1)) {
    seen += 1
    if ((seen * GOLDEN_RATIO) % 1 >= 1 / KEYS_PER_SAMPLE) continue
    bytes += KEYS_PER_SAMPLE * valueLengthIn(tables, 'current', nameOf(key))
    if (bytes > maxKeys * VALUE_BYTES_PER_UNIT) return true
    // Read the value to measure whether the disk is slow, which its length does not show.
    if (readsValues && timer !== UNTIMED) tables.get('current', nameOf(key))
    if (!timer.isUp()) continue
    if (++steps === SLOW_STEPS) return true
    timer.start()
  }
  return false
}

const nameOf = (key: ByteString | Uint8Array): ByteString => (typeof key === 'string' ? key : keyToString(key))

/** Returns the keys whose values either branch may read, up to `maxKeys` per range. */
function keysRead(
  tables: TableReader,
  txn: Txn,
  maxKeys: number,
  keys: (ByteString | Uint8Array)[] = [],
): readonly (ByteString | Uint8Array)[] {
  const addKey = (key: Uint8Array): void => {
    if (keyRefusal(key) === null) keys.push(key)
  }
  const add = (range: KeyRange, limit = maxKeys, reverse = false): void => {
    if (range.rangeEnd.length > 0) keys.push(...tables.keys('current', { ...boundsOf(range), reverse }, limit))
    else addKey(range.key)
  }
  for (const compare of txn.compares) add(compare)
  for (const operation of [...txn.success, ...txn.failure]) {
    if (operation.type === 'txn') keysRead(tables, operation.txn, maxKeys, keys)
    else if (operation.type === 'delete') add(operation)
    else if (operation.type !== 'range') addKey(operation.key)
    else if (!operation.request.countOnly) add(operation.request, readAtMost(operation.request, maxKeys), operation.request.descending)
  }
  return keys
}

const readAtMost = (request: RangeRequest, limit: number): number =>
  request.limit > 0 && request.sortTarget === 'key' && !isFiltered(request) ? Math.min(limit, request.limit) : limit

/**
 * Estimates how many keys the transaction's ranges read or change, counting up to `limit` + 1 to bound the work. It counts both branches,
 * although only one runs, so the estimate can be too high. It is never much too low.
 */
export const keysInRanges = (tables: TableReader, txn: Txn, limit: number): number => limit - leftOf(tables, txn, limit)

const weightOf = (key: ByteString): number => Math.ceil(key.length / KEY_BYTES_PER_UNIT)

/** Returns `limit` minus the number of keys in the ranges, or -1 if they have more than `limit` keys. */
function leftOf(tables: TableReader, { compares, success, failure }: Txn, limit: number): number {
  let left = limit
  const take = (range: KeyRange): void => {
    if (left < 0 || range.rangeEnd.length === 0) return
    const keys = countOf(tables, 'current', boundsOf(range), left + 1)
    const sample = keys < KEYS_PER_SAMPLE ? [] : tables.keys('current', boundsOf(range), KEYS_PER_SAMPLE)
    left = Math.max(-1, left - keys * Math.max(1, ...sample.map(weightOf)))
  }
  for (const compare of compares) take(compare)
  for (const operation of [...success, ...failure]) {
    if (operation.type === 'txn') left = leftOf(tables, operation.txn, left)
    else if (operation.type === 'delete') take(operation)
    else if (operation.type === 'range') {
      // Assume the worst for a range at an old revision, whose number of keys is unknown until they are read.
      if (operation.request.revision !== 0 && operation.request.rangeEnd.length > 0) left = -1
      take(operation.request)
    }
    if (left < 0) return left
  }
  return left
}

/** Whether any compare or operation has a key range. */
export const isRanged = ({ compares, success, failure }: Txn): boolean =>
  compares.some(({ rangeEnd }) => rangeEnd.length > 0) || success.some(hasRange) || failure.some(hasRange)

function hasRange(operation: TxnOperation): boolean {
  if (operation.type === 'txn') return isRanged(operation.txn)
  if (operation.type === 'range') return operation.request.rangeEnd.length > 0
  return operation.type === 'delete' && operation.rangeEnd.length > 0
}
