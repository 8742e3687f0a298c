import { Fifo } from '@balsa/util/internal'
import { STEP_BYTES, type VersionReader } from '../mvcc/reader.js'
import type { KeyRecord, StoreEvent } from '../model/key-record.js'
import { walkHistory } from '../mvcc/history.js'
import type { HistoryBlock } from '../mvcc/history-block.js'
import { SharedEvent, shown } from '../mvcc/event-journal.js'

/** The overhead that a delivery counts for each event and each previous version. */
const DELIVERY_OVERHEAD_BYTES = 64
const PAGE_EVENTS = 256
/** Only this many events per revision are cached. Larger revisions are rare, and are read again for each watcher. */
const MAX_CACHED_PLACES = 1024

/** The size of an event for flow control. */
export function deliveredBytes({ key, record, previous }: StoreEvent): number {
  const own = key.length + (record?.value.length ?? 0) + DELIVERY_OVERHEAD_BYTES
  return previous === null ? own : own + key.length + previous.value.length + DELIVERY_OVERHEAD_BYTES
}

interface KeptRevision {
  readonly number: number
  /** The events by their index within the revision. Events that have not been read are missing. */
  readonly events: (SharedEvent | undefined)[]
  bytes: number
}

/** Reads events by revision and place, from a cache of recent ones or else from the tables. */
export class EventReader {
  readonly #reader: VersionReader
  readonly #compactedRevision: () => number
  readonly #maxBytes: number
  readonly #kept = new Map<number, KeptRevision>()
  /** The same, oldest first. To find the first entry of a Map, V8 steps over all that were deleted since it was last rebuilt. */
  readonly #byAge = new Fifo<KeptRevision>()
  #bytes = 0
  /** A running total of the bytes that were read but not delivered, such as the superseded values that are stored with events. */
  passedBytes = 0

  constructor(reader: VersionReader, compactedRevision: () => number, maxBytes: number) {
    this.#reader = reader
    this.#compactedRevision = compactedRevision
    this.#maxBytes = maxBytes
  }

  clear(): void {
    this.#reader.forget()
    this.#kept.clear()
    this.#byAge.clear()
    this.#bytes = 0
  }

  /** Caches one whole revision from the journal. */
  keep(events: readonly SharedEvent[]): void {
    for (const event of events) this.#keep(event)
    this.#forgetOldest()
  }

  /** Returns a revision's events at indexes `from` to `last`, or the first page of them; null if compacted. Both indexes must exist. */
  page(revision: number, from: number, last: number): readonly SharedEvent[] | null {
    const kept = this.#fromMemory(revision, from, last)
    if (kept !== null) return kept
    if (revision < this.#compactedRevision()) return null
    if (from === last) {
      const event = this.#reader.event(revision, from)
      return event === undefined ? [] : [this.#read(event)]
    }
    const found: SharedEvent[] = []
    const enough = this.passedBytes + STEP_BYTES
    walkHistory(this.#reader.tables, revision, from, (event) => {
      if (event.revision !== revision || event.place > last) return false
      found.push(this.#read(event))
      return found.length < PAGE_EVENTS && this.passedBytes < enough && !this.#reader.timer.isUp()
    })
    return found
  }

  /** The cached size of a revision, or undefined if it is not cached. */
  keptBytes(revision: number): number | undefined {
    return this.#kept.get(revision)?.bytes
  }

  #fromMemory(revision: number, from: number, last: number): readonly SharedEvent[] | null {
    const events = this.#kept.get(revision)?.events
    if (events === undefined) return null
    const found: SharedEvent[] = []
    for (let place = from; place <= last; place++) {
      const event = events[place]
      if (event === undefined) return null
      found.push(event)
    }
    return found
  }

  #read(found: HistoryBlock): SharedEvent {
    const { revision, place, name } = found
    this.passedBytes += found.supersededBytes
    const isDelete = found.isDeletion
    const written = this.#reader.writtenBy(found)
    // Copy the value, so that a small one does not keep a whole block in memory.
    const record = written === undefined ? undefined : { ...written, value: written.value.slice() }
    const before = (): KeyRecord | null => {
      // Versions before the compacted revision may not be swept yet. Treat them as gone, so that all members agree.
      const previous = revision <= this.#compactedRevision() ? undefined : this.#reader.at(name, revision - 1)
      return previous === undefined ? null : shown(previous)
    }
    const event = new SharedEvent(place, {
      revision,
      name,
      isDelete,
      heldBytes: name.length + (record?.value.length ?? 0),
      record: () => (record === undefined ? null : shown(record)),
      previous: before,
      holdsPrevious: false,
    })
    this.#keep(event)
    this.#forgetOldest()
    return event
  }

  #keep(event: SharedEvent): void {
    if (event.place >= MAX_CACHED_PLACES) return
    let revision = this.#kept.get(event.revision)
    if (revision === undefined) {
      revision = { number: event.revision, events: [], bytes: 0 }
      this.#kept.set(event.revision, revision)
      this.#byAge.push(revision)
    }
    if (revision.events[event.place] !== undefined) return
    revision.events[event.place] = event
    revision.bytes += event.heldBytes
    this.#bytes += event.heldBytes
  }

  #forgetOldest(): void {
    while (this.#bytes > this.#maxBytes) {
      const oldest = this.#byAge.shift()
      if (oldest === undefined) return
      this.#kept.delete(oldest.number)
      this.#bytes -= oldest.bytes
    }
  }
}
