/** Read-only transactions, which run on one state without going through the log. */
import { invariant } from '@balsa/util/internal'
import type { RefusalCode } from '../model/result.js'
import type { Counters } from './counters.js'
import { choosePath, type Path, revisionRefusal } from './execute-txn.js'
import { canWrite, type OperationOutcome, type Txn, type TxnOutcome } from '../model/txn.js'
import type { Steps } from '../scheduling/steps.js'
import type { Expiry } from './expiry.js'
import { RangeScan, revisionToScan } from './range.js'
import type { VersionReader } from './reader.js'

/**
 * Returns the outcome or a refusal; only the branches that are taken can cause one. Yields about every `stepKeys` keys. The tables must not
 * change until it has finished.
 */
export function* readTxn(
  reader: VersionReader,
  counters: Readonly<Pick<Counters, 'revision' | 'compactedRevision'>>,
  txn: Txn,
  stepKeys: number,
  maxHeldBytes: number = Number.POSITIVE_INFINITY,
  found: (bytes: number) => void = () => undefined,
  hold: (memoryBytes: number) => boolean = () => true,
  expiry: Expiry | null = null,
): Steps<TxnOutcome | RefusalCode> {
  invariant(!canWrite(txn), 'a query has no writes')
  const path = yield* choosePath(reader, txn, stepKeys, { bytes: Number.POSITIVE_INFINITY, spareBytes: 0, expiry })
  const reading = {
    reader,
    revision: counters.revision,
    keys: stepKeys,
    maxHeldBytes,
    found,
    hold,
    memoryBytes: 0,
  }
  return pathRefusal(counters, path) ?? (yield* readPath(reading, path))
}

function pathRefusal(counters: Readonly<Pick<Counters, 'revision' | 'compactedRevision'>>, path: Path): RefusalCode | null {
  for (const step of path.steps) {
    let refusal: RefusalCode | null = null
    if (step.type === 'txn') refusal = pathRefusal(counters, step.path)
    else if (step.type === 'range') refusal = revisionRefusal(counters, step.request.revision)
    if (refusal !== null) return refusal
  }
  return null
}

interface Reading {
  readonly reader: VersionReader
  readonly revision: number
  readonly keys: number
  readonly maxHeldBytes: number
  readonly found: (bytes: number) => void
  /** Called with the memory that the response takes so far. If it returns false, the read is refused. */
  readonly hold: (memoryBytes: number) => boolean
  /** The memory that the finished ranges hold. */
  memoryBytes: number
}

function* readPath(reading: Reading, path: Path): Steps<TxnOutcome | 'TOO_LARGE'> {
  const { reader, revision, keys, maxHeldBytes, found } = reading
  const responses: OperationOutcome[] = []
  for (const step of path.steps) {
    if (step.type === 'txn') {
      const outcome = yield* readPath(reading, step.path)
      if (outcome === 'TOO_LARGE') return outcome
      responses.push({ type: 'txn', outcome })
    }
    if (step.type !== 'range') continue
    const { request } = step
    const scan = new RangeScan(reader, request, revisionToScan(request.revision, revision), Number.POSITIVE_INFINITY, maxHeldBytes, {
      expiry: path.expiry,
    })
    for (let isOver = false, reportedBytes = 0; !isOver; reportedBytes = scan.bytes) {
      isOver = scan.step(keys)
      found(scan.bytes - reportedBytes)
      if (!reading.hold(reading.memoryBytes + scan.memoryBytes)) return 'TOO_LARGE'
      if (!isOver || responses.length % keys === keys - 1 || reader.timer.isUp()) yield
    }
    reading.memoryBytes += scan.memoryBytes
    if (scan.isTooLarge) return 'TOO_LARGE'
    responses.push({ type: 'range', ...scan.result() })
  }
  return { succeeded: path.succeeded, responses }
}
