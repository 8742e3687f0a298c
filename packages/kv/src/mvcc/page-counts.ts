import type { RangeScan } from './range.js'
import { boundsOf, type RangeRequest } from '../model/key-range.js'

/** Long keys are rare in ranges, and would take much room here. */
const LONGEST_KEY = 512
const MOST_COUNTS = 1024

const isPlain = ({ sortTarget, descending, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision }: RangeRequest): boolean =>
  sortTarget === 'key' && !descending && minModRevision + maxModRevision + minCreateRevision + maxCreateRevision === 0

/**
 * How many keys there were in ranges at a revision. Clients read a long range page by page at one revision, and etcd's interface tells with
 * each page how many keys there are from there on: to count them every time would take longer than all the rest. What was counted once is
 * known for the next page, too.
 */
export class PageCounts {
  /** The newest last. */
  readonly #counts = new Map<string, number>()

  /** Null = has to be counted. */
  find(revision: number, request: RangeRequest): number | null {
    if (request.rangeEnd.length === 0) return null
    const { from, to } = boundsOf(request)
    return this.#counts.get(nameOf(revision, from, to)) ?? null
  }

  /** `scan` has come to its result at `revision`. */
  note(revision: number, request: RangeRequest, scan: RangeScan): void {
    const { more, count } = scan.result()
    if (count === null || request.rangeEnd.length === 0 || scan.dependsOnTime) return
    const { from, to } = boundsOf(request)
    this.#set(revision, from, to, count)
    const { keys, lastKey } = scan.extent
    if (more && lastKey !== null && isPlain(request)) this.#set(revision, `${lastKey}\0`, to, count - keys)
  }

  #set(revision: number, from: string, to: string | null, count: number): void {
    if (from.length > LONGEST_KEY || (to?.length ?? 0) > LONGEST_KEY) return
    const name = nameOf(revision, from, to)
    this.#counts.delete(name)
    this.#counts.set(name, count)
    if (this.#counts.size <= MOST_COUNTS) return
    for (const oldest of this.#counts.keys()) return void this.#counts.delete(oldest)
  }
}

const nameOf = (revision: number, from: string, to: string | null): string =>
  `${revision} ${from.length} ${to === null ? '' : '-'}${from}${to ?? ''}`
