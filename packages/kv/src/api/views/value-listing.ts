/** The listings of a JSON view, which leave out Balsa's own keys. */
import { compareBytes } from '@balsa/machine/internal'
import { checkCall } from '../calls/call-options.js'
import { isSingle, restOf, toKey, toKeyRange, toNumber } from '../calls/selection.js'
import type { EntriesOptions, KeyValue, Selection } from '../store-types.js'
import { isInternal } from './internal-keys.js'
import type { Namespace, PageOptions } from '../store.js'

const DEFAULT_PAGE_ENTRIES = 100

/** Yields the application's entries. Internal keys do not count towards `limit`. */
export async function* valueEntries(store: Namespace, selection: Selection, options: EntriesOptions): AsyncGenerator<KeyValue, void> {
  let [seen, shown, revision] = [0, 0, options?.revision ?? 0]
  let last: Uint8Array | null = null
  for await (const entry of store.entries(selection, options)) {
    revision ||= entry.revision
    last = entry.key
    seen += 1
    if (isInternal(entry)) continue
    shown += 1
    yield entry
  }
  const { limit, ...unlimited } = options
  if (last === null || seen !== limit || shown === limit) return
  const direction = options.order === 'descending' ? -1 : 1
  for await (const entry of store.entries(selection, { ...unlimited, revision })) {
    if (direction * compareBytes(entry.key, last) <= 0 || isInternal(entry)) continue
    yield entry
    if (++shown === limit) return
  }
}

export async function pageOfValues(
  store: Namespace,
  selection: Selection,
  given: PageOptions,
): Promise<{ readonly entries: KeyValue[]; readonly next: string | undefined; readonly revision: number }> {
  // `URLSearchParams.get` returns null for a request without a cursor.
  const options = given?.after === null ? { ...given, after: '' } : given
  checkCall('page', options)
  const { limit = DEFAULT_PAGE_ENTRIES, after, order = 'ascending', revision = 0, ...call } = options
  toNumber(limit, 'limit', 1)
  const rest =
    after === undefined || after === null || after === '' ? selection : selectionAfter(selection, toKey(after), order === 'descending')
  const found: KeyValue[] = []
  // One entry more than the limit tells whether there is a next page.
  if (rest !== null) for await (const entry of valueEntries(store, rest, { ...call, order, revision, limit: limit + 1 })) found.push(entry)
  const readAt = revision || found[0]?.revision
  // Without an entry the revision is unknown, so read again at a known one.
  if (readAt === undefined) return pageOfValues(store, selection, { ...options, revision: (await store.transaction({}, call)).revision })
  const entries = found.slice(0, limit)
  return { entries, next: found.length > limit ? entries.at(-1)?.keyText() : undefined, revision: readAt }
}

/** The part of the selection that follows `after`, or null if it is empty. `after` may come from a user, and lie outside the selection. */
function selectionAfter(selection: Selection, after: Uint8Array, descending: boolean): Selection | null {
  const range = toKeyRange(selection)
  if (isSingle(selection)) return compareBytes(range.key, after) * (descending ? -1 : 1) > 0 ? selection : null
  const isOpen = range.rangeEnd.length === 1 && range.rangeEnd[0] === 0
  const isBeforeEnd = (key: Uint8Array): boolean => isOpen || compareBytes(key, range.rangeEnd) < 0
  if (descending ? !isBeforeEnd(after) : compareBytes(after, range.key) < 0) return selection
  const rest = restOf(range, after, descending)
  if (rest === null || !isBeforeEnd(rest.key)) return null
  return { from: rest.key, to: isOpen && !descending ? null : rest.rangeEnd }
}
