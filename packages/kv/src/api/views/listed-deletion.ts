/**
 * A view's deletion of a range on etcd and at cluster version 8, which have no command for it.
 *
 * The range has `ann`, `cy/_jobs/1/mail/job/7` and `dan`. One transaction deletes all that comes before `cy/_jobs/1/`, and all that comes
 * after it. Its condition is that no key has been created there since the listing, because that could be a new lock. If the condition
 * fails, the new keys are listed, and the transaction is tried again.
 */
import {
  boundsOf,
  type ByteString,
  type Compare,
  isOwnByMetadata,
  isOwnKey,
  keyFromString,
  type KeyRange,
  keyToString,
  libraryKeyOf,
} from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { type Budget, hasCode, type MultiStepEnvironment } from '../calls/budget.js'
import { prefixRange, toKeyRange } from '../calls/selection.js'
import { guardedResult, guardedTxn, toKeyValue, unexpectedResponse } from '../calls/transactions.js'
import type { DeleteOptions, DeleteResult, KeyValue, Selection } from '../store-types.js'

interface Deletion {
  readonly selection: Selection
  /** The length of the view's namespace. */
  readonly viewBytes: number
  readonly options: DeleteOptions
}

/** The ranges that hold only Balsa's own keys: the end of each, by its start. */
type Spared = Map<ByteString, ByteString>

const HINT = 'Delete smaller ranges, or call `delete` on the store or the namespace, which spares no key.'

export async function deleteListed(environment: MultiStepEnvironment, budget: Budget, deletion: Deletion): Promise<DeleteResult> {
  const { store, commands } = environment
  const spared: Spared = new Map()
  let hasConflicted = false
  try {
    for (let revision = 0; ; await budget.backOff()) {
      // etcd 3.7 leaves the leases out of a listing of keys.
      const unseen = { keysOnly: !commands.isEtcd, minCreateRevision: revision + 1 }
      // Read the revision first, because a listing without entries would not tell it.
      revision = (await store.transaction({}, budget.inTurn())).revision
      for await (const entry of store.entries(deletion.selection, { ...unseen, ...budget.inTurn() }))
        await spareIfOwn(environment, budget, entry, deletion.viewBytes, spared)
      const result = await send(environment, budget, rangesAround(toKeyRange(deletion.selection), spared), revision, deletion.options)
      if (result !== null) return result
      hasConflicted = true
    }
  } catch (cause) {
    if (!hasConflicted || !hasCode(cause, 'DEADLINE')) throw cause
    throw new BalsaError('DEADLINE', 'delete: other clients kept creating keys in the range', { cause, hint: HINT })
  }
}

async function spareIfOwn(
  { store }: MultiStepEnvironment,
  budget: Budget,
  entry: KeyValue,
  viewBytes: number,
  spared: Spared,
): Promise<void> {
  const key = keyToString(entry.key)
  const inView = key.slice(viewBytes)
  const library = libraryKeyOf(inView)
  if (library !== null) {
    const root = key.slice(0, viewBytes) + library.namespace + library.root
    spared.set(root, keyToString(prefixRange(keyFromString(root)).rangeEnd))
    return
  }
  if (isOwnByMetadata(inView, entry.lease) === false) return
  const whole = await store.get(entry.key, budget.inTurn())
  if (whole !== null && isOwnKey(inView, whole.lease, () => whole.value)) spared.set(key, `${key}\0`)
}

/** Returns the parts of the range that are not spared. */
function rangesAround(range: KeyRange, spared: Spared): KeyRange[] {
  const { to, ...start } = boundsOf(range)
  const parts: KeyRange[] = []
  let { from } = start
  const add = (end: ByteString | null): void => {
    if (end === null || from < end) parts.push({ key: keyFromString(from), rangeEnd: keyFromString(end ?? '\0') })
  }
  for (const [first, end] of [...spared].sort(([a], [b]) => (a < b ? -1 : 1))) {
    add(first)
    if (end > from) from = end
  }
  add(to)
  return parts
}

/** Returns null if a key has been created in the ranges after `listedRevision`. */
async function send(
  { commands }: MultiStepEnvironment,
  budget: Budget,
  ranges: readonly KeyRange[],
  listedRevision: number,
  options: DeleteOptions,
): Promise<DeleteResult | null> {
  const compares = ranges.map((range): Compare => ({ ...range, target: 'createRevision', result: 'less', operand: listedRevision + 1 }))
  const success = ranges.map((range) => ({ type: 'delete', ...range, previous: options.previous ?? false }) as const)
  const txn = guardedTxn(null, options, { type: 'txn', txn: { compares, success, failure: [] } })
  const { outcome, revision } = await commands
    .write(
      'delete',
      budget.inTurn(),
      (result) => guardedResult(result, options, false),
      () => ({ type: 'txn', stamp: null, txn }),
    )
    .catch((cause: unknown) => {
      if (!hasCode(cause, 'TOO_MANY_OPERATIONS')) throw cause
      const message = `delete: locks, queues and channels split the range into ${ranges.length} parts, too many for one transaction`
      throw new BalsaError('TOO_MANY_OPERATIONS', message, { cause, hint: HINT })
    })
  if (outcome.type !== 'txn') throw unexpectedResponse(outcome.type)
  if (!outcome.outcome.succeeded) return null
  const deletes = outcome.outcome.responses.filter((response) => response.type === 'delete')
  const count = deletes.reduce((sum, { deleted }) => sum + deleted, 0)
  const entries = deletes.flatMap(({ previous }) => previous.map((entry) => toKeyValue(entry, revision)))
  return { deleted: count > 0, count, revision, previous: null, entries }
}
