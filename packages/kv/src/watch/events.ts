import { STEP_BYTES, type VersionReader } from '../mvcc/reader.js'
import type { KeyValueRecord, StoreEvent } from '../model/key-record.js'
import { walkHistory } from '../mvcc/history.js'
import type { HistoryBlock } from '../mvcc/history-block.js'
import { SharedEvent, shown } from '../mvcc/event-journal.js'

/** What a delivery reckons for an event, and for a previous version, beside key and value. */
const DELIVERY_OVERHEAD_BYTES = 64
const PAGE_EVENTS = 256
/** Places of a revision that are kept in memory; larger revisions are rare, and read anew for each watcher. */
const MOST_KEPT_PLACES = 1024

/** Bytes that a delivery reckons for the event. */
export function deliveredBytes({ key, record, previous }: StoreEvent): number {
  const own = key.length + (record?.value.length ?? 0) + DELIVERY_OVERHEAD_BYTES
  return previous === null ? own : own + key.length + previous.value.length + DELIVERY_OVERHEAD_BYTES
}

interface KeptRevision {
  /** By place; those that nobody has read are missing. */
  readonly events: (SharedEvent | undefined)[]
  bytes: number
}

/** Events by revision and place: the latest that somebody wanted from memory, the others from the tables. */
export class EventReader {
  readonly #reader: VersionReader
  readonly #compactedRevision: () => number
  readonly #maxBytes: number
  readonly #kept = new Map<number, KeptRevision>()
  #bytes = 0
  /** Of the values that were read with the events that have superseded them, wanted or not, and of like work; only grows. */
  passedBytes = 0

  constructor(reader: VersionReader, compactedRevision: () => number, maxBytes: number) {
    this.#reader = reader
    this.#compactedRevision = compactedRevision
    this.#maxBytes = maxBytes
  }

  clear(): void {
    this.#reader.forget()
    this.#kept.clear()
    this.#bytes = 0
  }

  /** Events from the journal, a whole revision. */
  keep(events: readonly SharedEvent[]): void {
    for (const event of events) this.#keep(event)
    this.#forgetOldest()
  }

  /** From place to place, a page of them at least; null = they are compacted. The revision has events at both places. */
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

  /** Of what is in memory of a revision; undefined: nothing is. */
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
    // A copy: a small value must not hold a whole block.
    const record = written === undefined ? undefined : { ...written, value: written.value.slice() }
    const before = (): KeyValueRecord | null => {
      // What went before the compacted revision may or may not be there still: it counts as gone on every member.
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
    if (event.place >= MOST_KEPT_PLACES) return
    let revision = this.#kept.get(event.revision)
    if (revision === undefined) {
      revision = { events: [], bytes: 0 }
      this.#kept.set(event.revision, revision)
    }
    if (revision.events[event.place] !== undefined) return
    revision.events[event.place] = event
    revision.bytes += event.heldBytes
    this.#bytes += event.heldBytes
  }

  #forgetOldest(): void {
    if (this.#bytes <= this.#maxBytes) return
    for (const [revision, { bytes }] of this.#kept) {
      this.#kept.delete(revision)
      this.#bytes -= bytes
      if (this.#bytes <= this.#maxBytes) return
    }
  }
}
