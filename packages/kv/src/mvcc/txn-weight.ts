/** How much work a transaction would be. Estimates: they decide when and in how many turns it is done, never what it does. */
import { countOf } from '../backend/all-of.js'
import type { TableReader } from '../backend/backend.js'
import { type ByteString, keyToString } from '../backend/byte-string.js'
import { valueLengthIn } from '../backend/sharing-batch.js'
import { type StepTimer, UNTIMED } from '../scheduling/step-timer.js'
import { boundsOf, isFiltered, type KeyRange, type RangeRequest } from '../model/key-range.js'
import { keyRefusal, operationsIn, type Txn, type TxnOperation, txnRefusal } from '../model/txn.js'
import { MAX_TXN_OPERATIONS } from '../model/limits.js'

/** So many bytes of values are as much work as a key. */
export const BYTES_OF_KEY = 4096
/** So many bytes of a key are as much work as another key. */
const KEY_BYTES_OF_KEY = 256
/** Of so many keys one is read to learn how large their values are: to read all would be much of what the transaction costs. */
const KEYS_PER_SAMPLE = 8
/** Its multiples spread evenly behind the point, and never repeat: no pattern of small and large values stays unseen. */
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2

/** Without a look at the state. */
export const mayBeHeavy = (txn: Txn): boolean => isRanged(txn) || operationsIn(txn) >= KEYS_PER_SAMPLE

/**
 * Whether its ranges have more than `mostKeys` keys, or the values that it reads are more work than so many, or a sample of them takes
 * a whole step to read. Not when it is refused.
 */
export function isHeavy(tables: TableReader, txn: Txn, mostKeys: number, clusterVersion = 1, timer: StepTimer = UNTIMED): boolean {
  if (operationsIn(txn) > MAX_TXN_OPERATIONS) return txnRefusal(txn, clusterVersion) === null
  // To check many writes for duplicates takes long: it is left to the end, unless the tables are asked about ranges that may be none.
  if (!isRanged(txn)) return readsMore(tables, txn, mostKeys, timer) && txnRefusal(txn, clusterVersion) === null
  if (txnRefusal(txn, clusterVersion) !== null) return false
  const keys = keysInRanges(tables, txn, mostKeys)
  return keys > mostKeys || (keys + operationsIn(txn) >= KEYS_PER_SAMPLE && readsMore(tables, txn, mostKeys, timer))
}

function readsMore(tables: TableReader, txn: Txn, mostKeys: number, timer: StepTimer): boolean {
  let [seen, bytes] = [0, 0]
  timer.start()
  for (const key of keysRead(tables, txn, mostKeys + 1)) {
    seen += 1
    if ((seen * GOLDEN_RATIO) % 1 >= 1 / KEYS_PER_SAMPLE) continue
    bytes += KEYS_PER_SAMPLE * valueLengthIn(tables, 'current', nameOf(key))
    if (bytes > mostKeys * BYTES_OF_KEY) return true
    // Only reading a value shows whether the disk has it in its cache.
    if (timer !== UNTIMED) tables.get('current', nameOf(key))
    if (timer.isUp()) return true
  }
  return false
}

const nameOf = (key: ByteString | Uint8Array): ByteString => (typeof key === 'string' ? key : keyToString(key))

/** Those whose values it may read, in either branch; `most` of each range. */
function keysRead(
  tables: TableReader,
  txn: Txn,
  most: number,
  keys: (ByteString | Uint8Array)[] = [],
): readonly (ByteString | Uint8Array)[] {
  const addKey = (key: Uint8Array): void => {
    if (keyRefusal(key) === null) keys.push(key)
  }
  const add = (range: KeyRange, limit = most, reverse = false): void => {
    if (range.rangeEnd.length > 0) keys.push(...tables.keys('current', { ...boundsOf(range), reverse }, limit))
    else addKey(range.key)
  }
  for (const compare of txn.compares) add(compare)
  for (const operation of [...txn.success, ...txn.failure]) {
    if (operation.type === 'txn') keysRead(tables, operation.txn, most, keys)
    else if (operation.type === 'delete') add(operation)
    else if (operation.type !== 'range') addKey(operation.key)
    else if (!operation.request.countOnly) add(operation.request, readAtMost(operation.request, most), operation.request.descending)
  }
  return keys
}

const readAtMost = (request: RangeRequest, most: number): number =>
  request.limit > 0 && request.sortTarget === 'key' && !isFiltered(request) ? Math.min(most, request.limit) : most

/**
 * How many keys it looks at, or changes, by its ranges in either branch; `most` + 1 = more than `most`, which bounds the work. An estimate
 * that is too high for what is not taken, and never much too low.
 */
export const keysInRanges = (tables: TableReader, txn: Txn, most: number): number => most - leftOf(tables, txn, most)

const weightOf = (key: ByteString): number => Math.ceil(key.length / KEY_BYTES_OF_KEY)

/** What is left of so many keys. */
function leftOf(tables: TableReader, { compares, success, failure }: Txn, most: number): number {
  let left = most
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
      // How many keys of the past there are is not known before somebody has looked.
      if (operation.request.revision !== 0 && operation.request.rangeEnd.length > 0) left = -1
      take(operation.request)
    }
    if (left < 0) return left
  }
  return left
}

/** Whether any compare or operation of it is about a range. */
export const isRanged = ({ compares, success, failure }: Txn): boolean =>
  compares.some(({ rangeEnd }) => rangeEnd.length > 0) || success.some(hasRange) || failure.some(hasRange)

function hasRange(operation: TxnOperation): boolean {
  if (operation.type === 'txn') return isRanged(operation.txn)
  if (operation.type === 'range') return operation.request.rangeEnd.length > 0
  return operation.type === 'delete' && operation.rangeEnd.length > 0
}
