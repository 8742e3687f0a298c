import type { Table, TableEntry } from '../backend/backend.js'
import { type ByteString, keyToString } from '../backend/byte-string.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { HistoryEnd } from '../mvcc/history.js'
import { EventFlag, HistoryBlock } from '../mvcc/history-block.js'
import { decodeHead } from '../mvcc/record.js'
import { u32At, versionOf } from '../mvcc/table-keys.js'

const DELETION = EventFlag.deletion | EventFlag.forgotten

/** Rebuilds the newest revision's events from the other tables, because a watch may start at that revision even after a full compaction. */
export class LastRevision {
  revision = 0
  readonly #events = new Map<number, { readonly key: ByteString; readonly flags: number }>()

  /** Inspects one table entry. Pass the entries of `current` first: `past` also lists some puts, which would be taken for deletions. */
  see(table: Table, { key, value }: TableEntry): void {
    if (table === 'current') {
      const { modRevision, place, version } = decodeHead(value)
      this.#add(modRevision, place, key, version > 1 ? EventFlag.forgotten : 0)
    } else if (table === 'past') {
      const version = versionOf(key)
      this.#add(version.revision, u32At(keyToString(value), 0), version.key, DELETION)
    } else if (table === 'history') {
      for (const event = new HistoryBlock(key, value); event.next();)
        if (event.isDeletion) this.#add(event.revision, event.place, event.name, DELETION)
    }
  }

  #add(revision: number, place: number, key: ByteString, flags: number): void {
    if (revision < this.revision) return
    if (revision > this.revision) this.#events.clear()
    this.revision = revision
    if (!this.#events.has(place)) this.#events.set(place, { key, flags })
  }

  /** Returns the entries of a `history` table that holds only the rebuilt events. */
  blocks(): readonly TableEntry[] {
    const scratch = new MemoryBackend()
    const history = new HistoryEnd(scratch)
    scratch.write(0, (batch) => {
      for (const [place, { key, flags }] of [...this.#events].sort(([a], [b]) => a - b))
        history.add(batch, this.revision, place, flags, key, undefined)
      history.flush(batch)
    })
    return scratch.page('history', { from: '', to: null }, this.#events.size + 1)
  }
}
