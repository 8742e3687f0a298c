/**
 * Decides when a write is *stuck* behind the updates of a busy key. It counts rounds that the cluster has responded to, and never time,
 * so an outage alone makes no write stuck.
 */
import type { Span } from './footprint.js'
import type { PendingUpdates } from './pending-updates.js'
import type { Ticket } from './ticket.js'
import type { UnsentWrites } from './unsent-writes.js'

/** For each of a key's last three rounds, oldest first: the id of the store's latest call when that round ended. */
export type RoundEnds = readonly [number, number, number]

const NO_ROUNDS: RoundEnds = [0, 0, 0]

export class StuckWrites {
  readonly #updates: PendingUpdates
  readonly #unsent: UnsentWrites
  /** By a key's list of updates, which lasts as long as the key has any. */
  readonly #ends = new WeakMap<readonly Ticket[], RoundEnds>()
  readonly #losing = new WeakSet<Ticket>()

  constructor(updates: PendingUpdates, unsent: UnsentWrites) {
    this.#updates = updates
    this.#unsent = unsent
  }

  /** An update of several keys has waited through the rounds of each. */
  roundsOf(keys: readonly Span[]): RoundEnds {
    let latest = NO_ROUNDS
    for (const key of keys) {
      const ends = this.#ends.get(this.#updates.of(key))
      if (ends !== undefined) latest = [Math.max(latest[0], ends[0]), Math.max(latest[1], ends[1]), Math.max(latest[2], ends[2])]
    }
    return latest
  }

  /** Records the end of the round after `before`. */
  roundEnded(keys: readonly Span[], before: RoundEnds, lastId: number): RoundEnds {
    const ends = [before[1], before[2], lastId] as const
    for (const key of keys) {
      const updates = this.#updates.of(key)
      if (updates.length > 0) this.#ends.set(updates, ends)
    }
    return ends
  }

  keepsLosing(update: Ticket): void {
    this.#losing.add(update)
  }

  /**
   * Whether the write has waited through three rounds, or waits for an update that keeps losing. Behind a write that was set aside, the
   * rounds of the key's oldest update count instead. `update` is the one that the write waits for.
   */
  isStuck(write: Ticket, update: Ticket | undefined): boolean {
    const aside = this.#unsent.asideBefore(write)
    let ahead = update ?? aside ?? null
    while (ahead?.kind === 'update') {
      const [threeRoundsAgo] = this.roundsOf(ahead.footprint.writes)
      if (this.#losing.has(ahead) || (aside === undefined ? write : ahead).id <= threeRoundsAgo) return true
      const firsts = this.#updates.firstOnKeysOf(ahead)
      if (firsts.some((first) => this.#losing.has(first))) return true
      const oldest = firsts.reduce((a, b) => (b.id < a.id ? b : a), ahead)
      ahead = oldest === ahead ? ahead.blocker : oldest
    }
    return ahead?.phase === 'blocked' && this.#unsent.isAside(ahead)
  }
}
