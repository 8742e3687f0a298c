/**
 * A view's deletion of a range on etcd and at cluster version 8, which have no command for it.
 *
 * The range has `ann`, `cy/_jobs/1/mail/job/7` and `dan`. One transaction deletes all that comes before `cy/_jobs/1/`, and all that comes
 * after it. Its condition is that no key has been created there since the listing, because that could be a new lock.
 *
 * A cache that is being filled never meets that condition. So a repeated attempt spares the view's own queues and channels in any case, and
 * asks only that the new keys have the same kind of lease as the listed ones, which rules out a lock. It cannot see the very first key of a
 * nested namespace's queues, if that is created between the listing and the transaction.
 */
import {
  boundsOf,
  type ByteString,
  CHANNELS_ROOT,
  type Compare,
  FIRST_KEY_LEASE,
  isIn,
  isKeyLease,
  isOwnByMetadata,
  isOwnKey,
  JOBS_ROOT,
  keyFromString,
  type KeyRange,
  keyToString,
  libraryKeyOf,
} from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { type Budget, hasCode, type MultiStepEnvironment } from '../calls/budget.js'
import { prefixRange, toKeyRange } from '../calls/selection.js'
import { guardedResult, guardedTxn, toKeyValue, unexpectedResponse } from '../calls/transactions.js'
import type { DeleteOptions, DeleteResult, Selection } from '../store-types.js'

interface Deletion {
  readonly selection: Selection
  /** The length of the view's namespace. */
  readonly viewBytes: number
  readonly options: DeleteOptions
}

/** The ranges that hold only Balsa's own keys: the end of each, by its start. */
type Spared = Map<ByteString, ByteString>

interface Listing {
  readonly revision: number
  readonly spared: Spared
  /** The lease of each of the application's keys. */
  readonly leases: Map<ByteString, bigint>
}

const HINT = 'Delete smaller ranges, or call `delete` on the store or the namespace, which spares no key.'

export async function deleteListed(environment: MultiStepEnvironment, budget: Budget, deletion: Deletion): Promise<DeleteResult> {
  const whole = toKeyRange(deletion.selection)
  const namespace = keyToString(whole.key).slice(0, deletion.viewBytes)
  let isRepeated = false
  try {
    for (; ; await budget.backOff()) {
      const listing = await list(environment, budget, deletion)
      if (isRepeated) for (const root of [JOBS_ROOT, CHANNELS_ROOT]) spareRoot(listing.spared, namespace + root)
      const ranges = rangesAround(whole, listing.spared)
      const compares = ranges.map((range) => (isRepeated ? sameLeases(range, listing) : null) ?? noNewKey(range, listing))
      const result = await send(environment, budget, ranges, compares, deletion.options)
      if (result !== null) return result
      isRepeated = true
    }
  } catch (cause) {
    if (!isRepeated || !hasCode(cause, 'DEADLINE')) throw cause
    throw new BalsaError('DEADLINE', 'delete: other clients kept creating keys in the range', { cause, hint: HINT })
  }
}

async function list({ store, commands }: MultiStepEnvironment, budget: Budget, { selection, viewBytes }: Deletion): Promise<Listing> {
  // Read the revision first, because a listing without entries would not tell it.
  const { revision } = await store.transaction({}, budget.inTurn())
  const listing: Listing = { revision, spared: new Map(), leases: new Map() }
  const isOwnByValue = async (key: Uint8Array, inView: ByteString): Promise<boolean> => {
    const entry = await store.get(key, budget.inTurn())
    return entry !== null && isOwnKey(inView, entry.lease, () => entry.value)
  }
  // etcd 3.7 leaves the leases out of a listing of keys.
  for await (const entry of store.entries(selection, { keysOnly: !commands.isEtcd, ...budget.inTurn() })) {
    const key = keyToString(entry.key)
    const inView = key.slice(viewBytes)
    const library = libraryKeyOf(inView)
    if (library !== null) spareRoot(listing.spared, key.slice(0, viewBytes) + library.namespace + library.root)
    else if (isOwnByMetadata(inView, entry.lease) ?? (await isOwnByValue(entry.key, inView))) listing.spared.set(key, `${key}\0`)
    else listing.leases.set(key, entry.lease)
  }
  return listing
}

function spareRoot(spared: Spared, root: ByteString): void {
  spared.set(root, keyToString(prefixRange(keyFromString(root)).rangeEnd))
}

const noNewKey = (range: KeyRange, { revision }: Listing): Compare => ({
  ...range,
  target: 'createRevision',
  result: 'less',
  operand: revision + 1,
})

/** Returns a condition that no key in the range has a lease, or that all expire by a TTL. Null unless the listed keys meet it. */
function sameLeases(range: KeyRange, listing: Listing): Compare | null {
  const bounds = boundsOf(range)
  const leases = [...listing.leases].filter(([key]) => isIn(bounds, key)).map(([, lease]) => lease)
  if (leases.every((lease) => lease === 0n)) return { ...range, target: 'lease', result: 'equal', operand: 0n }
  return leases.every(isKeyLease) ? { ...range, target: 'lease', result: 'greater', operand: FIRST_KEY_LEASE - 1n } : null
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
    if (to !== null && first >= to) break
    add(first)
    if (end > from) from = end
  }
  add(to)
  return parts
}

/** Returns null if a condition has failed. */
async function send(
  { commands }: MultiStepEnvironment,
  budget: Budget,
  ranges: readonly KeyRange[],
  compares: readonly Compare[],
  options: DeleteOptions,
): Promise<DeleteResult | null> {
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
