/**
 * Tells a slow member from a dead one, by asking for its status when a connection is quiet. A slow member still has the client's writes,
 * and repeating them would only slow it further. A frozen member keeps its connections open, and its watches would stay silent.
 */
import type { MemberStatus } from '@balsa/kv'
import type { Clock, Timer } from '@balsa/raft'
import type { ServerConnection } from './connection.js'

/** The slowest link on which a command is not given up while it is being sent: 4 Mbit/s. */
export const MIN_BYTES_PER_MS = 512
/** The response must arrive before the attempt times out, so that leaving a dead member takes no longer. */
const PINGS_PER_TIMEOUT = 3
const MIN_WATCH_CHECK_MS = 1000
/** Counting checks instead of elapsed time keeps a blocked application from blaming the member. */
const MAX_UNANSWERED_CHECKS = 2

export class MemberPinger {
  readonly #connection: ServerConnection
  readonly #clock: Clock
  readonly #attemptTimeoutMs: number
  #writeTimer: Timer | null = null
  #watchTimer: Timer | null = null
  #respondedMs = -Infinity
  #status: MemberStatus | null = null

  constructor(connection: ServerConnection, clock: Clock, attemptTimeoutMs: number) {
    this.#connection = connection
    this.#clock = clock
    this.#attemptTimeoutMs = attemptTimeoutMs
  }

  /** The member has just responded, and has not said that it lacks a leader. */
  get isWorking(): boolean {
    return !this.#connection.closed && this.#clock.now() - this.#respondedMs < this.#attemptTimeoutMs && this.#status?.leaderId !== null
  }

  get isLeading(): boolean {
    return this.isWorking && this.#status?.role === 'leader'
  }

  writeSent(): void {
    this.#writeTimer ??= this.#clock.setTimer(this.#attemptTimeoutMs / PINGS_PER_TIMEOUT, this.#checkWrites)
  }

  watchOpened(): void {
    if (this.#watchTimer === null) this.#scheduleWatchCheck(0)
  }

  close(): void {
    this.#writeTimer?.cancel()
    this.#watchTimer?.cancel()
  }

  readonly #checkWrites = (): void => {
    const { commandBytes, lastProgressMs } = this.#connection
    this.#writeTimer = null
    if (commandBytes === 0) return
    if (this.#clock.now() - lastProgressMs >= this.#attemptTimeoutMs / (PINGS_PER_TIMEOUT + 1)) this.#ping()
    this.writeSent()
  }

  #scheduleWatchCheck(unanswered: number): void {
    const connection = this.#connection
    const heardMs = connection.lastHeardMs
    const intervalMs = Math.max(MIN_WATCH_CHECK_MS, 2 * this.#attemptTimeoutMs)
    this.#watchTimer = this.#clock.setTimer(intervalMs, () => {
      this.#watchTimer = null
      if (!connection.hasWatches) return
      if (connection.lastHeardMs > heardMs || !this.#ping()) return this.#scheduleWatchCheck(0)
      // The ping may be queued behind large commands.
      const sendingChecks = Math.floor(connection.commandBytes / MIN_BYTES_PER_MS / intervalMs)
      if (unanswered < MAX_UNANSWERED_CHECKS + sendingChecks) this.#scheduleWatchCheck(unanswered + 1)
      else connection.close('the member does not respond')
    })
  }

  #ping(): boolean {
    return this.#connection.ping((status) => {
      this.#respondedMs = this.#clock.now()
      this.#status = status
    })
  }
}
