/** Each tick is assigned to one instance. The others enqueue it once the round has made no progress for at least this long. */
const BACKUP_MS = 250

/**
 * The schedules of one store that are due at the same time and run on the same instances. Their votes would be equal, so only the first
 * member starts one, and all use its result. A member is the callback that runs its schedule's next step.
 */
export class TickRound {
  readonly key: string
  /** The time on which the instances have agreed, or null while they vote. */
  agreedMs: number | null = null
  /** The members' writes in flight. */
  writes = 0
  readonly #members = new Set<() => void>()
  #startMs = 0
  #progressMs = 0
  #isTakenOver = false

  constructor(key: string) {
    this.key = key
  }

  get first(): (() => void) | undefined {
    return this.#members.values().next().value
  }

  join(member: () => void): void {
    this.#members.add(member)
  }

  leave(member: () => void, nowMs: number): void {
    this.#members.delete(member)
    this.#progressMs = nowMs
    if (this.agreedMs === null) void Promise.resolve().then(this.first)
  }

  /** With `areOthersSilent`, this instance enqueues all ticks at once. */
  agree(timeMs: number, nowMs: number, areOthersSilent: boolean): void {
    if (this.agreedMs !== null) return
    this.agreedMs = timeMs
    this.#startMs = this.#progressMs = nowMs
    this.#isTakenOver = areOthersSilent
    for (const member of this.#members) void Promise.resolve().then(member)
  }

  /**
   * How much longer to leave a tick to its assigned instance. A slow round waits longer, because competing writes would slow it further.
   */
  backupDelayMs(nowMs: number): number {
    if (this.writes > 0) this.#progressMs = nowMs
    const delayMs = this.#progressMs + BACKUP_MS + (this.#progressMs - this.#startMs) / 2 - nowMs
    this.#isTakenOver ||= delayMs <= 0
    return this.#isTakenOver ? 0 : delayMs
  }
}
