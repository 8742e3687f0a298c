import type { TableReader } from '../backend/backend.js'
import { walkHistory } from '../mvcc/history.js'
import type { StepTimer } from '../scheduling/step-timer.js'
import { RangeIndex } from './range-index.js'
import type { WatcherState } from './watcher-state.js'

const PAGE_EVENTS = 128
/** A superseded value is read with its event. This many bytes of it count as one more event. */
const BYTES_PER_EVENT = 1024

/** The readable part of the history. */
export interface HistoryBounds {
  readonly tables: TableReader
  readonly compactedRevision: number
  /** The last revision to read. */
  readonly revision: number
}

export interface SliceOutcome {
  /** The watchers to notify, because they have events to pull or their position was compacted. */
  readonly ready: readonly WatcherState[]
  /** Watchers that have seen everything up to the present. */
  readonly caughtUp: readonly WatcherState[]
}

/**
 * One time-sliced pass through the history for all lagging watchers, from the oldest of their positions to the present. Each event is read
 * once, and matched against an index of the watchers. A new watcher whose position the pass has already passed waits for the next pass.
 */
export class HistoryPass {
  readonly #index = new RangeIndex<WatcherState>()
  readonly #members = new Set<WatcherState>()
  readonly #waiting = new Set<WatcherState>()
  /** Watchers to notify once the current revision is complete. */
  readonly #touched = new Set<WatcherState>()
  #revision = 0
  #place = 0

  get isEmpty(): boolean {
    return this.#members.size === 0 && this.#waiting.size === 0
  }

  add(state: WatcherState): void {
    const { nextRevision } = state
    const isAhead = nextRevision > this.#revision || (nextRevision === this.#revision && this.#place === 0)
    if (this.#members.size > 0 && isAhead) this.#join(state)
    else {
      state.phase = 'waiting'
      this.#waiting.add(state)
    }
  }

  remove(state: WatcherState): void {
    this.#waiting.delete(state)
    this.#touched.delete(state)
    if (this.#members.delete(state)) this.#index.remove(state.bounds, state)
  }

  clear(): void {
    this.#waiting.clear()
    this.#touched.clear()
    this.#members.clear()
    this.#index.clear()
  }

  /** Returns the revision below which all events have been matched for this watcher. */
  completeBelow(state: WatcherState): number {
    return state.phase === 'behind' ? this.#revision : Number.POSITIVE_INFINITY
  }

  /** Returns the revision up to which every event has been matched, or precedes the watcher's start. */
  positionOf(state: WatcherState): number {
    return (state.phase === 'behind' ? Math.max(state.nextRevision, this.#revision) : state.nextRevision) - 1
  }

  /** Matches up to `limit` events, or fewer if time is up. */
  slice(history: HistoryBounds, limit: number, timer: StepTimer): SliceOutcome {
    if (this.#members.size === 0) this.#begin()
    const ready: WatcherState[] = []
    if (this.#revision < history.compactedRevision) this.#skipCompacted(history.compactedRevision, ready)
    let finished = false
    // Stop early if no watchers remain, which happens when all of them reach their limit of pending revisions.
    for (let left = limit; left > 0 && !finished && this.#members.size > 0;) {
      const visited = this.#page(history, Math.min(left, PAGE_EVENTS), timer)
      finished = visited === null
      left = timer.isUp() ? 0 : left - (visited ?? 0)
    }
    this.#collectReady(ready)
    if (!finished) return { ready, caughtUp: [] }
    const caughtUp = [...this.#members]
    this.#members.clear()
    this.#index.clear()
    return { ready, caughtUp }
  }

  /** Matches about `limit` events. Returns the work done, counted in events, or null at the end of the history. */
  #page(history: HistoryBounds, limit: number, timer: StepTimer): number | null {
    let left = limit
    walkHistory(history.tables, this.#revision, this.#place, ({ revision, place, name, isDeletion, supersededBytes }) => {
      if (revision > history.revision) return false
      this.#match(revision, place, name, isDeletion)
      this.#revision = revision
      this.#place = place + 1
      left -= 1 + Math.floor(supersededBytes / BYTES_PER_EVENT)
      if (timer.isUp()) left = Math.min(left, 0)
      return left > 0
    })
    if (left <= 0) return limit - left
    this.#revision = history.revision + 1
    this.#place = 0
    return null
  }

  #begin(): void {
    this.#revision = Number.POSITIVE_INFINITY
    this.#place = 0
    for (const state of this.#waiting) if (state.nextRevision < this.#revision) this.#revision = state.nextRevision
    for (const state of this.#waiting) this.#join(state)
    this.#waiting.clear()
  }

  #join(state: WatcherState): void {
    state.phase = 'behind'
    this.#members.add(state)
    this.#index.add(state.bounds, state)
    // Mark it for notification: its pending revisions are withheld until the pass is beyond them, and no new event may come to wake it.
    if (state.pending.length > 0) this.#touched.add(state)
  }

  #skipCompacted(compactedRevision: number, ready: WatcherState[]): void {
    for (const state of [...this.#members]) {
      if (state.nextRevision >= compactedRevision) continue
      this.remove(state)
      // Drop the current revision, which is only partly matched and must not be delivered as if it were complete.
      if (state.nextRevision <= this.#revision) state.forgetRevision(this.#revision)
      state.phase = 'compacted'
      ready.push(state)
    }
    this.#revision = compactedRevision
    this.#place = 0
  }

  #match(revision: number, place: number, name: string, isDelete: boolean): void {
    for (const state of this.#index.find(name)) {
      if (!state.wants(isDelete)) continue
      if (!state.recordMatch(revision, place)) {
        this.remove(state)
        state.phase = 'stalled'
        this.#touched.add(state)
      } else if (state.pending.length > 0) this.#touched.add(state)
    }
  }

  #collectReady(ready: WatcherState[]): void {
    for (const state of this.#touched) {
      const isComplete = (revision: number | undefined): boolean =>
        state.phase !== 'behind' || revision === undefined || revision < this.#revision
      if (isComplete(state.pending[0]?.revision)) ready.push(state)
      // Keep the watcher in `#touched` until its last pending revision is complete, even if no further event matches it.
      if (isComplete(state.pending.at(-1)?.revision)) this.#touched.delete(state)
    }
  }
}
