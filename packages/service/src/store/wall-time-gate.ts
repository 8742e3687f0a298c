/**
 * Holds requests while the log's wall time may be out of date: after an election, and after this member's wall clock has jumped, as when
 * its machine wakes. A read could otherwise see a key that has ended, and a write would count its TTL from a time that is long past.
 *
 * The peer call "checkClock" asks the leader to bring the log up to date, from cluster version 8. Its request is empty, and its response
 * is a u8 that says whether the leader has done so.
 */
import { type Command, isKeyLease, requiredVersion } from '@balsa/machine/internal'
import { hasRule } from '@balsa/raft/internal'
import { ownOffsetMs } from '../background/majority-clock.js'
import { WallTimeLog } from '../background/wall-time-log.js'
import type { ServiceSettings } from '../service-options.js'

const METHOD = 'checkClock'
/** Rounding and slewing move a wall clock by less than this between two requests. A key can end this much early or late. */
const MIN_JUMP_MS = 100
const MAX_DRIFT_MS = 1000
const CATCH_UP_MS = 5000
const RETRY_MS = 4
/** Requests wait for an attempt to log the time however long it takes, but attempts that fail are repeated only for this long. */
const RETRIES_MS = 1000

export class WallTimeGate {
  readonly #settings: ServiceSettings
  readonly #log: WallTimeLog
  readonly #handler: Disposable
  #isStopped = false
  /** The offset of this member's wall clock minus the log's, when the log was last brought up to date. */
  #checkedGapMs: number
  /** Whether the log had no wall time yet at that point. Its first one is no jump. */
  #awaitsFirstTime: boolean
  /** The latest term in which the time could not be logged, so that requests go on without it. */
  #failedTerm = 0
  #updating: Promise<void> | null = null

  /** Returns null if the member has no wall clock or runs no background duties. */
  static start(settings: ServiceSettings): WallTimeGate | null {
    const { background, clock } = settings
    return background && clock.wallMs !== undefined ? new WallTimeGate(settings) : null
  }

  private constructor(settings: ServiceSettings) {
    const { replica, clock } = settings
    this.#settings = settings
    this.#log = new WallTimeLog(settings)
    this.#awaitsFirstTime = settings.machine.wallOffsetMs === null
    this.#checkedGapMs = ownOffsetMs(clock) - (settings.machine.wallOffsetMs ?? 0)
    this.#handler = replica.handlePeerCalls(METHOD, async () => Uint8Array.of(Number(await this.#log.check(MIN_JUMP_MS))))
    void replica.closed.then(() => this.stop())
  }

  stop(): void {
    this.#isStopped = true
    this.#log.stop()
    this.#handler[Symbol.dispose]()
  }

  /** Whether this member has applied a reading of the wall clock in the current term. */
  get isCounted(): boolean {
    return this.#settings.machine.hasCountedDowntime(this.#settings.replica.term)
  }

  /** Whether this member's wall clock has jumped and the log's has not, or the reverse. It reads the clocks, and needs no timer. */
  get hasJumped(): boolean {
    const gapMs = this.#gapMs(ownOffsetMs(this.#settings.clock))
    return Math.abs(gapMs - this.#checkedGapMs) > MIN_JUMP_MS
  }

  #gapMs(offsetMs: number): number {
    const loggedMs = this.#settings.machine.wallOffsetMs
    if (this.#awaitsFirstTime && loggedMs !== null) {
      this.#awaitsFirstTime = false
      this.#checkedGapMs -= loggedMs
    }
    return offsetMs - (loggedMs ?? 0)
  }

  get unloggedMs(): number {
    return this.#log.unloggedMs
  }

  /** Returns a promise to wait for if the request depends on a wall time that the log lacks, or else null. `command` is null for a read. */
  hold(command: Command | null): Promise<void> | null {
    const { replica } = this.#settings
    // Nothing may delay the renewal of a lock.
    if (renewsOnlyLocks(command)) return null
    // Later requests wait too, so that they stay in order.
    if (this.#updating !== null) return this.#updating
    const { hasJumped } = this
    if (!hasJumped && (this.isCounted || this.#failedTerm === replica.term)) return null
    if (this.#isStopped || replica.leaderId === null) return null
    // After a jump, this member's state does not decide: it may lack an expiring key that another member has just acknowledged.
    if (!hasJumped && !this.#dependsOnTime(command)) return null
    // A witness has no state, and the leader holds the writes that it relays.
    if (!replica.status().configuration.witnesses.includes(replica.id)) this.#updating = this.#update()
    return this.#updating
  }

  #dependsOnTime(command: Command | null): boolean {
    try {
      return setsTtl(command) || this.#settings.machine.hasExpiringKeys
    } catch {
      // The tables cannot be read. Do not hold the request: the replica handles that error.
      return false
    }
  }

  async #update(): Promise<void> {
    const { clock, replica, machine } = this.#settings
    const { term } = replica
    const { hasJumped } = this
    const [startMs, offsetMs] = [clock.now(), ownOffsetMs(clock)]
    const isLed = (): boolean => !this.#isStopped && replica.term === term && replica.leaderId !== null
    let attempt: Promise<boolean> | null = null
    let isDone = false
    do {
      attempt ??= this.#askLeader().catch(() => false)
      const outcome = await this.#outcomeSoon(attempt)
      if (outcome === false) {
        attempt = null
        await new Promise<void>((resolve) => void clock.setTimer(RETRY_MS, resolve))
      }
      isDone = outcome === true || (!hasJumped && this.isCounted)
    } while (!isDone && isLed() && (attempt !== null || clock.now() < startMs + RETRIES_MS || machine.isCountingDowntime))
    // A member that is still replaying its log has not failed. Its requests could not have finished either.
    const hasFailed = !isDone && isLed() && machine.epoch?.term === term
    if (hasFailed) this.#failedTerm = term
    // A jump during the update needs another one. Drift must not, or a slow update would never release its requests.
    const lastOffsetMs = ownOffsetMs(clock)
    if (isDone || hasFailed) this.#checkedGapMs = this.#gapMs(Math.abs(lastOffsetMs - offsetMs) > MAX_DRIFT_MS ? offsetMs : lastOffsetMs)
    this.#updating = null
  }

  /** Resolves to null if the attempt is still running. Its success needs no timer, which a user's test may have replaced with the date. */
  #outcomeSoon(attempt: Promise<boolean>): Promise<boolean | null> {
    return new Promise((resolve) => {
      const timer = this.#settings.clock.setTimer(RETRY_MS, () => resolve(null))
      void attempt.then(resolve).finally(() => timer.cancel())
    })
  }

  /** Resolves to whether the log is up to date, and this member has applied it. */
  async #askLeader(): Promise<boolean> {
    const { replica } = this.#settings
    const { leaderId } = replica
    if (leaderId === replica.id) return this.#log.check(MIN_JUMP_MS)
    if (leaderId === null) return false
    const [isLogged] = await replica.callPeer(leaderId, METHOD, new Uint8Array(0))
    if (isLogged !== 1) return false
    await replica.readWithAge({ type: 'stats' }, { timeoutMs: CATCH_UP_MS })
    return true
  }
}

function renewsOnlyLocks(command: Command | null): boolean {
  if (command?.type === 'leaseRenewals') return !command.leases.some(isKeyLease)
  return command?.type === 'leaseKeepAlive' && !isKeyLease(command.lease)
}

/** Whether the command sets a TTL. It waits even if no key has a TTL yet, so that the wall time is logged before the process exits. */
function setsTtl(command: Command | null): boolean {
  if (command?.type === 'batch') return command.writes.some(setsTtl)
  if (command?.type === 'putSeries') return true
  if (command?.type === 'increment') return command.ttlMs > 0
  if (command?.type === 'leaseGrant') return isKeyLease(command.lease)
  return (command?.type === 'put' || command?.type === 'txn') && hasRule(requiredVersion({ ...command, stamp: null }), 'keyExpiry')
}
