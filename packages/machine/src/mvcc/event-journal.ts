/** Records the changes of a write batch for watchers. */
import { type ByteString, keyFromString } from '../backend/byte-string.js'
import type { Bounds } from '../model/key-range.js'
import type { KeyRecord, StoreEvent } from '../model/key-record.js'
import { KeyChanges } from './key-changes.js'
import { decodeRecord } from './record.js'

/** The memory overhead of an event, besides its keys and values. */
const EVENT_OVERHEAD_BYTES = 200

/** One change of one key, shared by all its watchers and decoded on first use. */
export class SharedEvent {
  readonly revision: number
  readonly place: number
  readonly name: ByteString
  readonly isDelete: boolean
  /** An upper bound on the memory that it holds. */
  readonly heldBytes: number
  readonly #record: Lazy
  readonly #previous: Lazy
  readonly #holdsPrevious: boolean
  #plain: StoreEvent | null = null
  #full: StoreEvent | null = null

  constructor(place: number, parts: EventParts) {
    this.revision = parts.revision
    this.place = place
    this.name = parts.name
    this.isDelete = parts.isDelete
    this.heldBytes = parts.heldBytes + EVENT_OVERHEAD_BYTES
    this.#record = parts.record
    this.#previous = parts.previous
    this.#holdsPrevious = parts.holdsPrevious
  }

  view(withPrevious: boolean): StoreEvent {
    this.#plain ??= {
      type: this.isDelete ? 'delete' : 'put',
      key: keyFromString(this.name),
      record: this.#record(),
      previous: null,
      revision: this.revision,
    }
    if (!withPrevious) return this.#plain
    if (this.#full !== null) return this.#full
    const full = { ...this.#plain, previous: this.#previous() }
    if (this.#holdsPrevious) this.#full = full
    return full
  }
}

interface EventParts {
  readonly revision: number
  readonly name: ByteString
  readonly isDelete: boolean
  /** The size of the key and the versions that the event holds. */
  readonly heldBytes: number
  readonly record: Lazy
  readonly previous: Lazy
  /** If false, the previous version is not counted in `heldBytes`, and is read again for each watcher. */
  readonly holdsPrevious: boolean
}

type Lazy = () => KeyRecord | null

export const shown = ({ createRevision, modRevision, version, lease, value }: KeyRecord): KeyRecord => ({
  createRevision,
  modRevision,
  version,
  lease,
  value,
})

/**
 * Records the writes of a batch, so that caught-up watchers need not read them from the tables, and get them even if the same batch
 * compacts them.
 */
export class EventJournal {
  /** Whether writes are recorded. Changes only between batches. */
  isOpen = false
  /** Learns of each changed key, even while the journal is closed. */
  readonly changes: KeyChanges = new KeyChanges()
  #events: SharedEvent[] = []
  #revision = 0
  #place = 0

  /** `stored` is the complete new record, or null for a deletion. `previous` is the complete old one, or undefined for a new key. */
  record(revision: number, name: ByteString, stored: Uint8Array | null, previous: Uint8Array | undefined): void {
    this.#place = revision === this.#revision ? this.#place + 1 : 0
    this.#revision = revision
    this.#events.push(
      new SharedEvent(this.#place, {
        revision,
        name,
        isDelete: stored === null,
        heldBytes: name.length + (stored?.length ?? 0) + (previous?.length ?? 0),
        record: () => (stored === null ? null : shown(decodeRecord(stored))),
        previous: () => (previous === undefined ? null : shown(decodeRecord(previous))),
        holdsPrevious: true,
      }),
    )
  }

  take(): readonly SharedEvent[] {
    const events = this.#events
    if (events.length > 0) this.#events = []
    return events
  }
}

/** Replaces the journal for a batch that is too large to record: it tracks only the lowest and highest changed key. */
export class ChangedKeys {
  readonly isOpen = true
  #first: ByteString | null = null
  #last: ByteString = ''

  record(_revision: number, name: ByteString): void {
    if (this.#first === null || name < this.#first) this.#first = name
    if (name > this.#last) this.#last = name
  }

  /** Whether a key in the range may have changed. */
  isIn({ from, to }: Bounds): boolean {
    return this.#first !== null && from <= this.#last && (to === null || to > this.#first)
  }
}
