/**
 * Decides when a write is *stuck* behind the updates of a busy key, so that writes to other keys may pass it.
 *
 * Ann calls `update('a')`, Bob `put('a')` and Cy `put('b')`. Bob's put is stuck once Ann's update has lost twice or waits for another
 * process's reservation, or once three rounds on `a` have ended since his call. Only rounds that the cluster has responded to count, and
 * never time, so an outage alone makes no write stuck.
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
   * Whether the write has waited through three rounds, or waits for an update that keeps losing. `update` is the one that it waits for.
   *
   * Say that Bob's put of `a` has been set aside, and Di now puts `a` too. Hers has waited through no round yet, but `a` is known to be
   * busy. So it is stuck at once if an update ahead of it has waited through three. Otherwise each new put of `a` would hold up all other
   * keys for three more rounds.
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
