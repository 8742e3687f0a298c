import { BalsaError } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import type { TableReader } from '../backend/backend.js'
import { boundsOf } from '../model/key-range.js'
import { STEP_BYTES, VersionReader } from '../mvcc/reader.js'
import { type StepTimer, UNTIMED } from '../scheduling/step-timer.js'
import { deliveredBytes, EventReader } from './events.js'
import type { ChangedKeys, EventJournal, SharedEvent } from '../mvcc/event-journal.js'
import { HistoryPass } from './history-pass.js'
import { unpackEvent } from './legacy/message-pack.js'
import { RangeIndex } from './range-index.js'
import type { WatchDelivery, Watcher, WatchRequest } from './types.js'
import type { StoreEvent } from '../model/key-record.js'
import { type PendingBudget, type PendingRevision, WatcherState } from './watcher-state.js'

export interface WatchSource {
  readonly tables: TableReader
  revision(): number
  compactedRevision(): number
}

export interface WatchLimits {
  /** The cache for recent events, so that watchers that are nearly caught up need not read the tables. Default 8 MiB. */
  readonly maxRecentBytes?: number
  /** The history events matched per time slice. Default 1000, about a millisecond. */
  readonly sliceEvents?: number
  /**
   * The limit on revisions that are queued for all watchers together, at about 40 bytes each. Beyond it, each watcher may queue only 64,
   * and finds the rest in the history later. Default 262,144.
   */
  readonly maxPendingRevisions?: number
  /** The limit on open watchers. Each takes up to 3 KiB with its stream; one with long key bounds counts as several. Default 500,000. */
  readonly maxWatchers?: number
}

export interface WatchHubOptions extends WatchLimits {
  /** The store records its changes here while any watcher is caught up. */
  readonly journal: EventJournal
  /** Runs a callback in a later event-loop iteration. If null, lagging watchers search the history synchronously, however long it takes. */
  readonly defer: ((callback: () => void) => void) | null
  /** Bounds a slice of the history, and a delivery, by time. Default: only by events and bytes. */
  readonly timer?: StepTimer
}

const DEFAULT_RECENT_BYTES = 8 * 1024 * 1024
const DEFAULT_SLICE_EVENTS = 1000
const DEFAULT_PENDING_REVISIONS = 262_144
const DEFAULT_WATCHERS = 500_000

/** A watcher with long bounds counts as several, because its bounds are stored more than once. */
const weightOf = ({ key, rangeEnd }: WatchRequest): number => 1 + Math.floor((key.length + rangeEnd.length) / 512)
/** The most watchers, and bytes of events, notified per event-loop iteration. Each watcher may then write a whole value to its client. */
const MAX_NOTIFIED_WATCHERS = 16
const MAX_NOTIFIED_BYTES = 256 * 1024
/** A delivery of several revisions ends at this size, because this much is buffered for each slow client. */
const ENOUGH_BYTES = 64 * 1024
/** The cost, in bytes read, of skipping an event that a watcher does not want. */
const PASSED_EVENT_BYTES = 256

interface Taken {
  readonly events: StoreEvent[]
  readonly bytes: number
  /** The place at which to resume, or null if the revision is complete. */
  readonly nextPlace: number | null
}

/**
 * Delivers the changes of one member's applied state to watchers: in log order, without gaps or duplicates, grouped by revision.
 *
 * Watchers have no event queues. Each event is matched against an index of the caught-up watchers, which record only its revision. Lagging
 * watchers share a sliced pass through the history. A watcher that is not pulled therefore costs only its position, and resumes from there
 * unless the history has been compacted.
 */
export class WatchHub {
  readonly #journal: EventJournal
  readonly #source: WatchSource
  readonly #defer: ((callback: () => void) => void) | null
  readonly #events: EventReader
  readonly #timer: StepTimer
  readonly #sliceEvents: number
  readonly #maxWatchers: number
  /** The total weight of the open watchers. */
  #weight = 0
  readonly #budget: PendingBudget
  /** The open watchers and their weights. */
  readonly #watchers = new Map<WatcherState, number>()
  readonly #live = new RangeIndex<WatcherState>()
  readonly #history = new HistoryPass()
  #revision: number
  /** The revision at the last calls of `onCompaction`. */
  #announcedRevision = 0
  #paused = false
  #sliceDue = false
  #failure: Error | null = null
  #ready: WatcherState[] = []
  #notifying = false
  /** Whether a deferred callback is scheduled to notify the remaining ready watchers. */
  #notificationDue = false

  constructor(source: WatchSource, options: WatchHubOptions) {
    this.#source = source
    this.#defer = options.defer
    this.#journal = options.journal
    this.#budget = { left: options.maxPendingRevisions ?? DEFAULT_PENDING_REVISIONS }
    this.#maxWatchers = options.maxWatchers ?? DEFAULT_WATCHERS
    this.#sliceEvents = options.sliceEvents ?? DEFAULT_SLICE_EVENTS
    this.#revision = source.revision()
    this.#timer = options.timer ?? UNTIMED
    const reader = new VersionReader(source.tables, this.#timer)
    this.#events = new EventReader(reader, () => source.compactedRevision(), options.maxRecentBytes ?? DEFAULT_RECENT_BYTES)
  }

  /** Revision of the newest write that watchers have been matched with. */
  get revision(): number {
    return this.#revision
  }

  get size(): number {
    return this.#watchers.size
  }

  /** The number of watchers that are not searching the history. They may still have events to pull. */
  get caughtUp(): number {
    return this.#live.size
  }

  /** Whether all watchers are caught up and have been notified. False during a restore, when every pull returns null. */
  get areCaughtUp(): boolean {
    return !this.#paused && this.#live.size === this.#watchers.size && this.#ready.length === 0
  }

  /**
   * Opens a watcher. An empty range is not an error, and a compacted start is reported by the first pull. Throws INVALID unless the start
   * revision is a safe integer >= 0, and OVERLOADED if there are too many watchers.
   */
  open(request: WatchRequest, onReady: () => void, onCompaction?: () => void): Watcher {
    const { startRevision, previous, noPut, noDelete } = request
    if (!Number.isSafeInteger(startRevision) || startRevision < 0)
      throw new BalsaError('INVALID', `a watch cannot start at revision ${startRevision}`)
    const weight = weightOf(request)
    if (this.#weight + weight > this.#maxWatchers)
      throw new BalsaError('OVERLOADED', `more than ${this.#maxWatchers} watches at this member`, { hint: 'Watch another member.' })
    const next = startRevision === 0 ? this.#revision + 1 : startRevision
    const state = new WatcherState(boundsOf(request), next, { previous, noPut, noDelete, onReady }, this.#budget)
    state.onCompaction = onCompaction
    this.#watchers.set(state, weight)
    this.#weight += weight
    this.#assign(state)
    if (state.phase === 'compacted' && this.#defer !== null) this.#deferReady(state)
    return new HubWatcher(
      state,
      (maxBytes) => this.#pull(state, maxBytes),
      () => this.#positionOf(state),
      () => this.#close(state),
    )
  }

  /** Whether any watcher is caught up and waiting for new events. */
  get isAwaited(): boolean {
    return this.#live.size > 0
  }

  /** Call after each applied batch. Costs nothing without watchers. */
  applied(): void {
    this.#matchJournal()
    this.#announceCompaction()
  }

  /**
   * A quiet watch's client may know only revision 5, while other keys have reached 90. After a compaction at 90 it could not resume at a
   * restarted member, although it has missed nothing. So its owner is told to report the position now.
   */
  #announceCompaction(): void {
    if (this.#source.compactedRevision() <= this.#announcedRevision + 1) return
    this.#announcedRevision = this.#revision
    for (const state of this.#watchers.keys()) if (state.phase === 'live') state.onCompaction?.()
  }

  #matchJournal(): void {
    const revision = this.#source.revision()
    if (revision === this.#revision) return
    this.#revision = revision
    if (!this.#journal.isOpen) return
    const events = this.#journal.take()
    for (let at = 0; at < events.length;) at = this.#matchRevision(events, at)
    this.#updateJournal()
    this.#scheduleSlice()
    this.#notifyReady()
  }

  /**
   * Call after a batch that was too large for the journal. Caught-up watchers whose range it may have changed search the history, in
   * slices. The others stay in the index, because moving tens of thousands of watchers would take longer than the batch.
   */
  appliedUnwritten(changed: ChangedKeys): void {
    const revision = this.#source.revision()
    if (revision === this.#revision) return
    const concerned: WatcherState[] = []
    for (const state of this.#watchers.keys()) if (state.phase === 'live' && changed.isIn(state.bounds)) concerned.push(state)
    for (const state of concerned) {
      this.#resumeAfter(state, this.#seen(state))
      this.#live.remove(state.bounds, state)
    }
    this.#revision = revision
    this.#updateJournal()
    for (const state of concerned) {
      this.#assign(state)
      if (state.phase === 'compacted') this.#addReady(state)
    }
    this.#catchUpAtOnce()
    this.#notifyReady()
    this.#announceCompaction()
  }

  /** Call before the state is replaced. Nothing is delivered until `restored`. */
  replacing(): void {
    this.#paused = true
  }

  /** Call after a restore, even a failed one. Each watcher resumes from its position, if the history still has it. */
  restored(): void {
    this.#paused = false
    for (const state of this.#watchers.keys()) {
      if (state.pending.length > 0) state.forgetPending()
      else this.#resumeAfter(state, this.#positionOf(state))
    }
    this.#revision = this.#source.revision()
    this.#events.clear()
    this.#journal.take()
    this.#live.clear()
    this.#history.clear()
    this.#updateJournal()
    for (const state of this.#watchers.keys()) {
      this.#assign(state)
      if (state.phase === 'compacted') this.#addReady(state)
    }
    this.#catchUpAtOnce()
    this.#notifyReady()
  }

  #catchUpAtOnce(): void {
    if (this.#defer === null) while (!this.#history.isEmpty) this.#slice()
  }

  #resumeAfter(state: WatcherState, position: number): void {
    if (position < state.nextRevision) return
    state.nextRevision = position + 1
    state.nextPlace = 0
  }

  #close(state: WatcherState): void {
    this.#leave(state)
    state.phase = 'closed'
    state.clear()
    this.#weight -= this.#watchers.get(state) ?? 0
    this.#watchers.delete(state)
  }

  #leave(state: WatcherState): void {
    if (state.phase === 'live') {
      this.#live.remove(state.bounds, state)
      this.#updateJournal()
    } else this.#history.remove(state)
  }

  #updateJournal(): void {
    this.#journal.isOpen = this.#live.size > 0
  }

  /** Chooses a watcher's phase from its position: caught up, compacted, or searching the history. */
  #assign(state: WatcherState): void {
    if (state.nextRevision > this.#revision) {
      state.phase = 'live'
      this.#live.add(state.bounds, state)
      this.#updateJournal()
    } else if (state.nextRevision < this.#source.compactedRevision()) {
      state.phase = 'compacted'
    } else {
      this.#history.add(state)
      this.#scheduleSlice()
    }
  }

  /** Matches the revision that starts at `events[at]`, and returns the index of the next one. */
  #matchRevision(events: readonly SharedEvent[], at: number): number {
    const revision = events[at]?.revision
    let wanted = false
    let next = at
    for (let event = events[next]; event !== undefined && event.revision === revision; event = events[++next]) {
      for (const state of this.#live.find(event.name)) wanted = this.#matchLive(state, event) || wanted
    }
    if (wanted) this.#events.keep(at === 0 && next === events.length ? events : events.slice(at, next))
    return next
  }

  #matchLive(state: WatcherState, { isDelete, revision, place }: SharedEvent): boolean {
    if (!state.wants(isDelete)) return false
    const fits = state.recordMatch(revision, place)
    if (!fits) {
      this.#live.remove(state.bounds, state)
      state.phase = 'stalled'
    }
    if (state.pending.length > 0) this.#addReady(state)
    return fits
  }

  #scheduleSlice(): void {
    if (this.#sliceDue || this.#defer === null || this.#paused || this.#history.isEmpty) return
    this.#sliceDue = true
    this.#defer(() => {
      this.#sliceDue = false
      if (this.#paused || this.#history.isEmpty) return
      try {
        this.#slice()
      } catch (error) {
        // The backend is closed or broken. Later pulls throw this error.
        this.#failure =
          error instanceof Error ? error : new BalsaError('STATE_MACHINE_FAILED', 'the history cannot be read', { cause: error })
        return
      }
      this.#notifyReady()
      this.#scheduleSlice()
    })
  }

  #slice(): void {
    const { tables } = this.#source
    const compactedRevision = this.#source.compactedRevision()
    this.#timer.start()
    const { ready, caughtUp } = this.#history.slice({ tables, compactedRevision, revision: this.#revision }, this.#sliceEvents, this.#timer)
    for (const state of caughtUp) {
      state.phase = 'live'
      state.nextRevision = this.#revision + 1
      state.nextPlace = 0
      this.#live.add(state.bounds, state)
    }
    if (caughtUp.length > 0) this.#updateJournal()
    for (const state of ready) this.#addReady(state)
  }

  #addReady(state: WatcherState): void {
    if (!state.armed || state.queued) return
    state.queued = true
    this.#ready.push(state)
  }

  #deferReady(state: WatcherState): void {
    this.#defer?.(() => {
      this.#addReady(state)
      this.#notifyReady()
    })
  }

  /** Notifies a few watchers per iteration. One key can have ten thousand, and the next write must not wait for all of them. */
  #notifyReady(): void {
    if (this.#notifying || this.#notificationDue) return
    this.#notifySome()
    if (this.#defer === null) while (this.#ready.length > 0) this.#notifySome()
    if (this.#ready.length === 0) return
    this.#notificationDue = true
    this.#defer?.(() => {
      this.#notificationDue = false
      this.#notifyReady()
    })
  }

  #notifySome(): void {
    this.#notifying = true
    try {
      let notified = 0
      for (let bytes = 0; notified < MAX_NOTIFIED_WATCHERS && bytes < MAX_NOTIFIED_BYTES; notified++) {
        const state = this.#ready[notified]
        if (state === undefined) break
        if (!state.queued) continue
        state.queued = false
        if (!state.armed || state.phase === 'closed') continue
        state.armed = false
        bytes += this.#bytesFor(state)
        state.onReady()
      }
      this.#ready.splice(0, notified)
    } finally {
      this.#notifying = false
    }
  }

  /** Estimates the size of the watcher's next delivery. */
  #bytesFor({ pending }: WatcherState): number {
    let bytes = 0
    for (let at = 0; at < pending.length && bytes < ENOUGH_BYTES; at++)
      bytes += this.#events.keptBytes(pending[at]?.revision ?? 0) ?? ENOUGH_BYTES
    return bytes
  }

  #seen(state: WatcherState): number {
    return Math.max(this.#revision, state.nextRevision - 1)
  }

  #positionOf(state: WatcherState): number {
    const [first] = state.pending
    if (first !== undefined) return first.revision - 1
    return state.phase === 'live' ? this.#seen(state) : this.#history.positionOf(state)
  }

  #pull(state: WatcherState, maxBytes: number): WatchDelivery | null {
    invariant(maxBytes > 0, 'maxBytes is positive')
    const delivery = this.#find(state, maxBytes)
    state.armed = delivery === null
    // Cancel any queued notification, which this pull makes unnecessary.
    state.queued = false
    this.#notifyReady()
    return delivery
  }

  #find(state: WatcherState, maxBytes: number): WatchDelivery | null {
    while (state.phase !== 'closed' && !this.#paused) {
      if (this.#failure !== null) throw this.#failure
      const delivery = this.#take(state, maxBytes)
      if (delivery === 'later') {
        if (this.#defer === null) continue
        this.#deferReady(state)
        break
      }
      if (delivery !== null) return delivery
      if (state.phase === 'compacted') {
        this.#close(state)
        return { type: 'compacted', compactedRevision: this.#source.compactedRevision() }
      }
      if (state.phase === 'stalled') this.#assign(state)
      else if (state.phase === 'live' || this.#defer !== null) break
      else this.#slice()
    }
    return null
  }

  /** Returns the next delivery, or null if there is none. 'later' means that the step was used up by skipping unwanted events. */
  #take(state: WatcherState, maxBytes: number): WatchDelivery | 'later' | null {
    if (state.pending.length === 0) return null
    this.#timer.start()
    const below = this.#history.completeBelow(state)
    let events: StoreEvent[] = []
    let bytes = 0
    let more = false
    const passedBefore = this.#events.passedBytes
    const hasPassedMuch = (): boolean => this.#events.passedBytes - passedBefore >= STEP_BYTES || this.#timer.isUp()
    for (let next = state.pending[0]; next !== undefined && next.revision < below && bytes < ENOUGH_BYTES; next = state.pending[0]) {
      const taken = this.#collect(state, next, maxBytes - bytes, hasPassedMuch)
      if (taken === null) {
        if (events.length > 0) break
        this.#leave(state)
        state.clear()
        state.phase = 'compacted'
        return null
      }
      if (events.length > 0 && (taken.nextPlace !== null || bytes + taken.bytes > maxBytes)) break
      events = events.length === 0 ? taken.events : events.concat(taken.events)
      bytes += taken.bytes
      if (taken.nextPlace !== null) {
        next.first = taken.nextPlace
        more = true
        break
      }
      state.shift()
      if (events.length > 0 && hasPassedMuch()) break
    }
    if (events.length === 0) return more ? 'later' : null
    // The caller measures work in bytes, not time. So if the timer ran out, report at least STEP_BYTES.
    const passedBytes = Math.max(this.#events.passedBytes - passedBefore, this.#timer.isUp() ? STEP_BYTES : 0)
    return { type: 'events', revision: this.#revision, events, bytes, passedBytes, more }
  }

  /**
   * Collects the watcher's events of one revision: at least one, and then up to `budget` bytes or until `isEnough`. Returns null if the
   * revision is compacted.
   */
  #collect(state: WatcherState, { revision, first, last }: PendingRevision, budget: number, isEnough: () => boolean): Taken | null {
    const events: StoreEvent[] = []
    let bytes = 0
    for (let place = first; place <= last;) {
      // Stopping here is safe: the event at `last` always matches the watcher, so another delivery will follow.
      if (place > first && isEnough()) return { events, bytes, nextPlace: place }
      const page = this.#events.page(revision, place, last)
      if (page === null) return null
      for (const event of page) {
        place = event.place + 1
        if (!state.wants(event.isDelete) || !state.covers(event.name)) {
          this.#events.passedBytes += PASSED_EVENT_BYTES
          continue
        }
        // Check the time first, because the event's previous value may have to be read from disk.
        if (state.previous && events.length > 0 && this.#timer.isUp()) return { events, bytes, nextPlace: event.place }
        const view = event.view(state.previous)
        const messages = unpackEvent(view, state.previous)
        const size = messages?.reduce((sum, message) => sum + deliveredBytes(message), 0) ?? deliveredBytes(view)
        if (bytes + size > budget && events.length > 0) return { events, bytes, nextPlace: event.place }
        if (messages === null) events.push(view)
        else for (const message of messages) events.push(message)
        bytes += size
      }
      invariant(page.length > 0, 'a pending revision has the events that were found in it', { revision, place, last })
    }
    return { events, bytes, nextPlace: null }
  }
}

class HubWatcher implements Watcher {
  readonly pull: (maxBytes: number) => WatchDelivery | null
  readonly close: () => void
  readonly #state: WatcherState
  readonly #positionNow: () => number
  #position = 0

  constructor(state: WatcherState, pull: (maxBytes: number) => WatchDelivery | null, position: () => number, close: () => void) {
    this.#state = state
    this.pull = pull
    this.#positionNow = position
    this.close = close
  }

  get position(): number {
    if (this.#state.phase !== 'closed') this.#position = Math.max(this.#position, this.#positionNow())
    return this.#position
  }
}
