import type { Bounds } from '../model/key-range.js'

/** A revision with undelivered events for a watcher. Their indexes within the revision lie between `first` and `last`. */
export interface PendingRevision {
  readonly revision: number
  first: number
  last: number
}

/**
 * The states of a watcher:
 *
 * - `live`: caught up; new events are matched as they are applied.
 * - `behind`: part of the current pass through the history. `waiting`: waits for the next pass.
 * - `stalled`: at its limit of pending revisions; matching resumes after it has pulled them.
 * - `compacted`: its next events are gone.
 * - `closed`: ended.
 */
export type WatcherPhase = 'live' | 'behind' | 'waiting' | 'stalled' | 'compacted' | 'closed'

/** Every watcher may queue this many pending revisions, regardless of the shared budget. */
const FEW_PENDING_REVISIONS = 64
/** A watcher may queue up to this many pending revisions while the shared budget lasts. */
const MANY_PENDING_REVISIONS = 2048

/** The pending revisions that all watchers together may still add. */
export interface PendingBudget {
  left: number
}

export class WatcherState {
  readonly bounds: Bounds
  readonly previous: boolean
  readonly noPut: boolean
  readonly noDelete: boolean
  readonly onReady: () => void
  onCompaction: (() => void) | undefined
  readonly #budget: PendingBudget
  phase: WatcherPhase = 'waiting'
  /** Events before this position are pending, delivered or unwanted. */
  nextRevision: number
  nextPlace = 0
  readonly pending: PendingRevision[] = []
  /** Whether the owner waits for `onReady`, because its last pull returned null. */
  armed = true
  queued = false

  constructor(
    bounds: Bounds,
    nextRevision: number,
    request: Pick<WatcherState, 'previous' | 'noPut' | 'noDelete' | 'onReady'>,
    budget: PendingBudget,
  ) {
    this.#budget = budget
    this.bounds = bounds
    this.nextRevision = nextRevision
    this.previous = request.previous
    this.noPut = request.noPut
    this.noDelete = request.noDelete
    this.onReady = request.onReady
  }

  wants(isDelete: boolean): boolean {
    return isDelete ? !this.noDelete : !this.noPut
  }

  covers(name: string): boolean {
    return name >= this.bounds.from && (this.bounds.to === null || name < this.bounds.to)
  }

  /** Records a matching event. Returns false if the watcher cannot have another pending revision. */
  recordMatch(revision: number, place: number): boolean {
    if (revision < this.nextRevision || (revision === this.nextRevision && place < this.nextPlace)) return true
    const last = this.pending.at(-1)
    if (last?.revision === revision) last.last = place
    else if (this.#isFull()) {
      this.nextRevision = revision
      this.nextPlace = 0
      return false
    } else {
      this.#budget.left -= 1
      this.pending.push({ revision, first: place, last: place })
    }
    return true
  }

  #isFull(): boolean {
    const { length } = this.pending
    return length >= MANY_PENDING_REVISIONS || (length >= FEW_PENDING_REVISIONS && this.#budget.left <= 0)
  }

  /** Removes the first pending revision, after its delivery. */
  shift(): void {
    if (this.pending.shift() !== undefined) this.#budget.left += 1
  }

  /** Drops the revision, if it is the last pending one. */
  forgetRevision(revision: number): void {
    if (this.pending.at(-1)?.revision !== revision) return
    this.pending.pop()
    this.#budget.left += 1
  }

  clear(): void {
    this.#budget.left += this.pending.length
    this.pending.length = 0
  }

  /** Drops the pending revisions, and rewinds so that they are matched again. */
  forgetPending(): void {
    const [first] = this.pending
    if (first === undefined) return
    this.nextRevision = first.revision
    this.nextPlace = first.first
    this.clear()
  }
}
