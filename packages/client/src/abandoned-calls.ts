/**
 * Adds up how long abandoned calls have waited at each endpoint since its last response. A call with a short deadline ends before its
 * attempt times out, so a client that makes only such calls would otherwise stay with a silent server forever.
 */
export class AbandonedCalls {
  readonly #limitMs: number
  readonly #waits = new Map<string, { readonly totalMs: number; readonly untilMs: number }>()

  constructor(limitMs: number) {
    this.#limitMs = limitMs
  }

  answered(endpoint: string): void {
    this.#waits.delete(endpoint)
  }

  /** Records an abandoned call. Returns true and resets the total when the total wait reaches the limit. Overlaps count once. */
  add(endpoint: string, beganMs: number, nowMs: number): boolean {
    const before = this.#waits.get(endpoint) ?? { totalMs: 0, untilMs: beganMs }
    const totalMs = before.totalMs + nowMs - Math.max(beganMs, before.untilMs)
    const isSilent = totalMs >= this.#limitMs
    this.#waits.set(endpoint, { totalMs: isSilent ? 0 : totalMs, untilMs: nowMs })
    return isSilent
  }
}
