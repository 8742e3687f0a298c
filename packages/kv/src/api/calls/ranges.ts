import { type ClientQueryAnswer, MAX_PAGE_BYTES, PLAIN_RANGE, type RangeQuery, refusalError } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import type { EntriesOptions, KeyValue, RangePage, RangeSelection, Selection } from '../store-types.js'
import { checkCall } from './call-options.js'
import { cutOf, restOf, toKeyRange, toNumber, toRangeRequest } from './selection.js'
import { toKeyValue } from './transactions.js'

const PAGE_ENTRIES = 1000

export const rangeQuery = (selection: Selection, options: RangeSelection, counted: boolean): RangeQuery => ({
  type: 'range',
  request: toRangeRequest(selection, options, counted),
  maxBytes: MAX_PAGE_BYTES,
})

/** Converts a range response to a page, or throws its refusal. */
export function pageOf(answer: ClientQueryAnswer, ageMs: number | null): RangePage {
  if (answer.type !== 'range') throw new BalsaError('INVALID', `unexpected response to a range: ${answer.type}`)
  const { refusal, result, revision } = answer
  if (refusal === 'TOO_LARGE') {
    throw new BalsaError('TOO_LARGE', `a range that is not sorted by key is limited to ${MAX_PAGE_BYTES} bytes`, {
      hint: 'Set a limit, or sort by key.',
    })
  }
  if (refusal !== null || result === null) {
    const code = refusal ?? 'INVALID'
    throw refusalError(code, `${refusalError(code).message}, the newest is ${revision}`)
  }
  const entries = result.entries.map((entry) => toKeyValue(entry, revision, ageMs))
  return { entries, more: result.more, count: result.count ?? entries.length, revision }
}

/** Yields the entries page by page, all at the revision of the first page. */
export async function* entriesOf(
  selection: Selection,
  options: EntriesOptions,
  runQuery: (query: RangeQuery) => Promise<RangePage>,
): AsyncGenerator<KeyValue, void, undefined> {
  checkCall('entries', options)
  const cut = cutOf(options)
  let left = options.limit === undefined ? Number.POSITIVE_INFINITY : toNumber(options.limit, 'limit', 1)
  let revision = options.revision ?? 0
  for (let range = toKeyRange(selection); left > 0;) {
    const request = { ...PLAIN_RANGE, ...cut, ...range, revision, counted: false, limit: Math.min(left, PAGE_ENTRIES) }
    const page = await runQuery({ type: 'range', request, maxBytes: MAX_PAGE_BYTES })
    if (revision === 0) revision = page.revision
    yield* page.entries
    left -= page.entries.length
    const last = page.entries.at(-1)
    const rest = page.more && last !== undefined ? restOf(range, last.key, options.order === 'descending') : null
    if (rest === null) return
    range = rest
  }
}
