/**
 * Lets a round win against processes that make the same change to a key, such as adding one to a counter.
 *
 * A round is lost whenever another process writes between its read and its first write, so a distant process can lose nearly always. Its
 * later writes may fit the value that the rival has left, but must not pass the first. So a lost round records the rivals' *lead*: which of
 * its own predicted values the key had reached. The next round begins that many steps after the value that it reads. Like any predicted
 * value, that one counts only if the write's condition confirms it.
 */

export interface Lead {
  /** The keys that the rivals have changed. */
  readonly names: readonly string[]
  /** 0 if they have written the same value again. */
  readonly steps: number
}

/** The lead varies, so the most frequent of this many rounds counts. */
const ROUNDS = 8

export class RivalLead {
  /** Null stands for a round in which the keys had not changed, or not to a value that it had predicted. */
  #recent: (Lead | null)[] = []

  /** Whether a round has been lost, so that the next ones should ask what they find. */
  get hasRival(): boolean {
    return this.#recent.length > 0
  }

  get isKnown(): boolean {
    return this.#recent.some((lead) => lead !== null)
  }

  /** The most frequent lead. A tie goes to the shorter one, so a single conflict changes nothing. */
  get usual(): Lead | null {
    const countOf = (lead: Lead | null): number => this.#recent.filter((other) => other?.steps === lead?.steps).length
    return this.#recent.toSorted((a, b) => countOf(b) - countOf(a) || (a?.steps ?? -1) - (b?.steps ?? -1))[0] ?? null
  }

  record(lead: Lead | null): void {
    this.#recent = [...this.#recent, lead].slice(-ROUNDS)
  }

  forget(): void {
    this.#recent = []
  }
}
