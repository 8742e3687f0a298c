/** The plain writes of a `CallOrder`, by the keys that they may change and by those that they read. */
import { CallMap } from '@balsa/util/internal'
import { type Footprint, revokedKeys, type Span } from './footprint.js'
import { KeyIndex, latestOf, type Numbered } from './key-index.js'
import type { Ticket } from './ticket.js'

export class PendingWrites {
  readonly #written = new KeyIndex<Ticket>()
  readonly #compared = new KeyIndex<Ticket>()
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

  /** Returns the latest earlier revocation that may delete one of these keys. */
  revoking(before: Numbered, spans: readonly Span[]): Ticket | undefined {
    return this.#find(this.#revocations, before, spans)
  }

  /** Returns the latest earlier write that shares a key with the footprint, unless both only read it. */
  conflicting(before: Numbered, footprint: Footprint): Ticket | undefined {
    const changed = [...footprint.writes, ...revokedKeys(footprint)]
    const all = [...footprint.reads, ...changed]
    return latestOf([this.changing(before, all), this.revoking(before, all), this.comparing(before, changed)])
  }

  /** Returns the writes between two calls that change a key, or those that read it, in call order. */
  between(after: Numbered | undefined, before: Numbered, key: Span, use: 'changing' | 'comparing'): Ticket[] {
    const found: Ticket[] = []
    const previous = (next: Numbered): Ticket | undefined => this[use](next, [key])
    for (let write = previous(before); write !== undefined && write.id > (after?.id ?? 0); write = previous(write)) found.push(write)
    return found.reverse()
  }

  #find(index: KeyIndex<Ticket>, before: Numbered, spans: readonly Span[]): Ticket | undefined {
    for (let next = this.#unindexed.first; next !== null; next = this.#unindexed.first) {
      this.#unindexed.remove(next.key)
      this.#index('add', next.key)
    }
    return index.findBefore(before, spans)
  }

  #index(action: 'add' | 'remove', write: Ticket): void {
    const { reads, writes } = write.footprint
    this.#written[action](write, writes)
    this.#compared[action](write, reads)
    this.#revocations[action](write, revokedKeys(write.footprint))
  }
}
