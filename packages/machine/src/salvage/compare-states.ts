import { allOf } from '../backend/all-of.js'
import type { Backend } from '../backend/backend.js'
import { decodeHead } from '../mvcc/record.js'
import type { LostRange } from './damaged-tables.js'

const PAGE_ENTRIES = 64

/**
 * Counts what going back to an earlier state would gain and cost. `regained` are its keys in the ranges that the newest state has `lost`,
 * which are in key order. `outdated` are the keys that the newest state shows to have been written or deleted since.
 */
export function compareStates(newest: Backend, lost: readonly LostRange[], earlier: Backend): { regained: number; outdated: number } {
  const counts = { regained: 0, outdated: 0 }
  for (const { key, value } of allOf(newest, 'current', PAGE_ENTRIES)) {
    const old = earlier.get('current', key)
    if (old === undefined || decodeHead(old).modRevision !== decodeHead(value).modRevision) counts.outdated++
  }
  const ranges = lost.map(({ from, to, keys }) => ({ from, to, keysLeft: keys })).values()
  let range = ranges.next().value
  for (const { key } of allOf(earlier, 'current', PAGE_ENTRIES)) {
    if (newest.get('current', key) !== undefined) continue
    while (range !== undefined && range.to !== null && range.to <= key) range = ranges.next().value
    // Keys beyond the number that the range held have been deleted.
    if (range !== undefined && range.from <= key && range.keysLeft-- > 0) counts.regained++
    else counts.outdated++
  }
  return counts
}
