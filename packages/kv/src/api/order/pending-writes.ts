/** The plain writes of a `CallOrder`, by the keys that they may change and by those that they read. */
import { CallMap } from '@balsa/raft/internal'
import { ALL_KEYS, type Span } from './footprint.js'
import { KeyIndex, type Numbered } from './key-index.js'
import type { Ticket } from './ticket.js'

export class PendingWrites {
  readonly #written = new KeyIndex<Ticket>()
  readonly #compared = new KeyIndex<Ticket>()
  /** A revocation can delete any key, as far as the client knows. */
  readonly #revocations = new KeyIndex<Ticket>()
  /** The writes that enter those indexes when a call next searches them. Most end before that. */
  readonly #unindexed = new CallMap<Ticket, true>()

  add(write: Ticket): void {
    this.#unindexed.add(write, true)
  }

  remove(write: Ticket): void {
    if (this.#unindexed.remove(write) === undefined) this.#index('remove', write)
  }

  /** Returns the latest earlier write that may change one of these keys, apart from revocations. */
  changing(before: Numbered, spans: readonly Span[]): Ticket | undefined {
    return this.#find(this.#written, before, spans)
  }

  /** Returns the latest earlier write that reads one of these keys. */
  comparing(before: Numbered, spans: readonly Span[]): Ticket | undefined {
    return this.#find(this.#compared, before, spans)
  }

  /** Returns the latest earlier revocation, if the spans have any key. */
  revoking(before: Numbered, spans: readonly Span[]): Ticket | undefined {
    return this.#find(this.#revocations, before, spans)
  }

  /** Returns the writes between two calls that change or read a key, in call order. */
  between(after: Numbered | undefined, before: Numbered, key: Span): Ticket[] {
    const found = new Set<Ticket>()
    for (const index of [this.#written, this.#compared]) {
      const previous = (next: Numbered): Ticket | undefined => this.#find(index, next, [key])
      for (let write = previous(before); write !== undefined && write.id > (after?.id ?? 0); write = previous(write)) found.add(write)
    }
    return [...found].sort((a, b) => a.id - b.id)
  }

  #find(index: KeyIndex<Ticket>, before: Numbered, spans: readonly Span[]): Ticket | undefined {
    for (let next = this.#unindexed.first; next !== null; next = this.#unindexed.first) {
      this.#unindexed.remove(next.key)
      this.#index('add', next.key)
    }
    return index.findBefore(before, spans)
  }

  #index(action: 'add' | 'remove', write: Ticket): void {
    const { reads, writes, revokes } = write.footprint
    this.#written[action](write, writes)
    this.#compared[action](write, reads)
    if (revokes !== undefined) this.#revocations[action](write, ALL_KEYS)
  }
}
