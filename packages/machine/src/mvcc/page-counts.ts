import type { RangeScan } from './range.js'
import { boundsOf, type RangeRequest } from '../model/key-range.js'

/** Counts are not cached for ranges whose bounds are longer than this. Such ranges are rare, and would take too much memory. */
const LONGEST_KEY = 512
const MAX_COUNTS = 1024

const isPlain = ({ sortTarget, descending, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision }: RangeRequest): boolean =>
  sortTarget === 'key' && !descending && minModRevision + maxModRevision + minCreateRevision + maxCreateRevision === 0

/**
 * Caches the number of keys in a range at a revision. etcd's API reports the remaining count with every page of a long range, and
 * recounting would cost more than the reads themselves. The count for the next page is derived from the previous one.
 */
export class PageCounts {
  /** The counts by revision and range, oldest entry first. */
  readonly #counts = new Map<string, number>()

  find(revision: number, request: RangeRequest): number | null {
    if (request.rangeEnd.length === 0) return null
    const { from, to } = boundsOf(request)
    return this.#counts.get(nameOf(revision, from, to)) ?? null
  }

  /** Caches the counts from a finished scan at `revision`. */
  record(revision: number, request: RangeRequest, scan: RangeScan): void {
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
    if (this.#counts.size <= MAX_COUNTS) return
    for (const oldest of this.#counts.keys()) return void this.#counts.delete(oldest)
  }
}

const nameOf = (revision: number, from: string, to: string | null): string =>
  `${revision} ${from.length} ${to === null ? '' : '-'}${from}${to ?? ''}`
