import type { RangePage } from '../../api/store-types.js'
import { endOf, hashOf, type Layout, timeOf, type TokenEntry } from './layout.js'

/** A token that a worker could claim. */
export interface Candidate extends TokenEntry {
  readonly priority: number
  /** The wall-clock time by which candidates of one priority are ordered. */
  readonly timeMs: number
  /** Whether the token may be claimed only once `timeMs` is reached. */
  readonly isTimed: boolean
  /** The hash of the token's name. It decides which worker may claim the token first. */
  readonly hash: number
  /** The monotonic time at which this worker first saw that the token was due. */
  seenMs: number | null
}

const candidateOf = (entry: TokenEntry): Candidate => ({
  path: entry.path,
  name: entry.name,
  revision: entry.revision,
  token: entry.token,
  priority: entry.token.priority ?? 0,
  timeMs: timeOf(entry.path),
  isTimed: entry.path.startsWith('todo/at/'),
  hash: hashOf(entry.name),
  seenMs: null,
})

export const PAGE_TOKENS = 256

/**
 * The first few hundred waiting tokens under one prefix, read in pages and kept current by a watch. A page may be newer than the watch.
 * The window then shows outdated tokens until the watch catches up, and claims on them fail. Of many overdue delayed jobs, only those in
 * the window compete by priority.
 */
export class Window {
  readonly prefix: string
  /** The tokens in the window, sorted by path. */
  readonly candidates: Candidate[] = []
  readonly #layout: Layout
  /** The exclusive upper bound of the paths in the window, or null if the window holds all waiting tokens. */
  #end: string | null
  /** Changes beyond `#end` that arrived while a page read is in flight, to be applied after it. Null if no read is in flight. */
  #missed: Map<string, TokenEntry | null> | null = null

  constructor(layout: Layout, prefix: string) {
    this.#layout = layout
    this.prefix = prefix
    this.#end = prefix
  }

  get isComplete(): boolean {
    return this.#end === null
  }

  /**
   * Reads the next page if less than one is left, and otherwise returns null. Only a share of the tokens is assigned to this worker, and
   * once those run out it competes for the others.
   */
  refill(read: (from: string, to: string) => Promise<Pick<RangePage, 'entries' | 'more'>>): Promise<void> | null {
    if (this.#end === null || this.#missed !== null || this.candidates.length >= PAGE_TOKENS) return null
    const missed = (this.#missed = new Map<string, TokenEntry | null>())
    return read(this.#end, endOf(this.prefix)).then(({ entries, more }) => {
      for (const entry of entries) this.candidates.push(candidateOf(this.#layout.tokenOf(entry)))
      this.#end = more ? `${this.candidates.at(-1)?.path}\0` : null
      this.#missed = null
      for (const [path, entry] of missed) this.apply(path, entry)
    })
  }

  /** Applies a put of the token at `path`, or a delete if `entry` is null. */
  apply(path: string, entry: TokenEntry | null): void {
    if (this.#end !== null && path >= this.#end) return void this.#missed?.set(path, entry)
    const { candidates } = this
    let [low, high] = [0, candidates.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((candidates[middle] as Candidate).path < path) low = middle + 1
      else high = middle
    }
    const found = candidates[low]?.path === path ? 1 : 0
    if (entry === null) candidates.splice(low, found)
    else candidates.splice(low, found, candidateOf(entry))
    if (candidates.length > 2 * PAGE_TOKENS && this.#missed === null) this.#end = candidates.splice(PAGE_TOKENS)[0]?.path ?? null
  }
}
