/**
 * Distinguishes a slow member from a dead one by requesting its status when a connection is quiet. A slow member still has the client's
 * writes, and resending them would slow it further. A frozen member keeps its connections open, so its watches would stay silent.
 * A follower with a broken link to the leader responds to pings but serves nothing, so only results count as service.
 */
import type { MemberStatus } from '@balsa/kv'
import type { Clock, Timer } from '@balsa/raft'
import type { ServerConnection } from './connection.js'
import { WaitClock } from './wait-clock.js'

/** The assumed minimum link speed, 4 Mbit/s. A command does not time out while it could still be in transit at this speed. */
export const MIN_BYTES_PER_MS = 512
/** Pings per attempt timeout. With several, a reply can arrive before the attempt times out, so pinging does not delay a failover. */
const PINGS_PER_TIMEOUT = 3
/** After this many attempt timeouts without a result, the client asks the leader, and may leave after one more. A lock outlasts that. */
const UNSERVED_TIMEOUTS = 3
const MIN_WATCH_CHECK_MS = 1000
/** A connection with watches closes after this many checks without a ping reply. Unlike a time, a count tolerates a blocked event loop. */
const MAX_UNANSWERED_CHECKS = 2
/** A handshake takes several event-loop iterations. These checks take one each, and half an attempt timeout in all if the loop is free. */
const HANDSHAKE_CHECKS = 10

/** What a request waits for. Reads and writes are kept apart, because a follower whose forwarded writes are lost may still serve reads. */
type Awaited = 'response' | 'read' | 'write'

export class MemberPinger {
  readonly #connection: ServerConnection
  readonly #clock: Clock
  readonly #attemptTimeoutMs: number
  readonly #onStatus: (status: MemberStatus) => void
  #writeTimer: Timer | null = null
  #watchTimer: Timer | null = null
  #handshakeTimer: Timer | null = null
  #leaveTimer: Timer | null = null
  readonly #waits = new WaitClock<Awaited>()
  /** When the client last left this member for the leader. */
  leftMs = -Infinity
  #respondedMs = -Infinity
  #status: MemberStatus | null = null

  constructor(connection: ServerConnection, clock: Clock, attemptTimeoutMs: number, onStatus: (status: MemberStatus) => void) {
    this.#onStatus = onStatus
    this.#connection = connection
    this.#clock = clock
    this.#attemptTimeoutMs = attemptTimeoutMs
  }

  /** Whether the member has responded to a ping within the attempt timeout, without reporting that it has no leader. */
  get isWorking(): boolean {
    return !this.#connection.closed && this.#clock.now() - this.#respondedMs < this.#attemptTimeoutMs && this.#status?.leaderId !== null
  }

  get isLeading(): boolean {
    return this.isWorking && this.#status?.role === 'leader'
  }

  /** Whether this process may have been too busy to finish the handshake. Dialing another member would only make it busier. */
  get isHandshakeYoung(): boolean {
    return this.#handshakeTimer !== null && !this.#connection.closed
  }

  awaitHandshake(checks: number = HANDSHAKE_CHECKS): void {
    const intervalMs = this.#attemptTimeoutMs / (2 * HANDSHAKE_CHECKS)
    this.#handshakeTimer = checks === 0 ? null : this.#clock.setTimer(intervalMs, () => this.awaitHandshake(checks - 1))
  }

  /** Whether the member has long served no read, or no write, that needs a quorum. */
  get isUnserved(): boolean {
    return this.isUnservedFor(UNSERVED_TIMEOUTS)
  }

  isUnservedFor(timeouts: number): boolean {
    // A forwarded command travels to the leader, and back in the log.
    const limitMs = Math.max(timeouts * this.#attemptTimeoutMs, (2 * this.#connection.commandBytes) / MIN_BYTES_PER_MS)
    return Math.max(this.#waits.totalMs('read'), this.#waits.totalMs('write')) >= limitMs && !this.#connection.isReceiving
  }

  resetWait(kind: Awaited): void {
    this.#waits.reset(kind, this.#clock.now())
  }

  /** Records that a request has had no result since `sinceMs`, and returns the total wait. */
  waited(kind: Awaited, sinceMs: number): number {
    const totalMs = this.#waits.add(kind, sinceMs, this.#clock.now())
    if (this.isUnserved) this.#ping()
    return totalMs
  }

  /** Calls `leave` unless the member serves within an attempt timeout. After a stall, a follower's results trail the leader's recovery. */
  leaveUnlessServed(leave: () => void): void {
    if (this.#connection.closed) return
    this.#leaveTimer ??= this.#clock.setTimer(this.#attemptTimeoutMs, () => {
      this.#leaveTimer = null
      if (this.isUnserved) leave()
    })
  }

  left(): void {
    this.leftMs = this.#clock.now()
    this.resetWait('read')
    this.resetWait('write')
  }

  writeSent(): void {
    this.#writeTimer ??= this.#clock.setTimer(this.#attemptTimeoutMs / PINGS_PER_TIMEOUT, this.#checkWrites)
  }

  watchOpened(): void {
    if (this.#watchTimer === null) this.#scheduleWatchCheck(0)
  }

  close(): void {
    this.#handshakeTimer?.cancel()
    this.#leaveTimer?.cancel()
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
      // Allow extra checks, because the ping may be queued behind large commands.
      const sendingChecks = Math.floor(connection.commandBytes / MIN_BYTES_PER_MS / intervalMs)
      if (unanswered < MAX_UNANSWERED_CHECKS + sendingChecks) this.#scheduleWatchCheck(unanswered + 1)
      else connection.close('the member does not respond')
    })
  }

  #ping(): boolean {
    return this.#connection.ping((status) => {
      this.#respondedMs = this.#clock.now()
      this.#status = status
      if (status !== null) this.#onStatus(status)
    })
  }
}
