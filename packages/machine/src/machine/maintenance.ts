import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import { TIME_OFFSET } from '@balsa/raft/internal'
import { type AdvanceCommand, type AlarmCommand, encodeCommand, type SpaceCommand } from '../model/command.js'
import type { RaisedAlarm } from '../model/alarms.js'

/** What {@link Upkeep} needs from the local state machine. Implemented by `KvStateMachine`. */
export interface UpkeepMachine {
  /** The cluster time at which an `advance` will have work to do: 0 for now, null for never. */
  readonly advanceAtMs: number | null
  /** Cluster time of the newest command that was applied. */
  readonly timeMs: number
  /** The local clock's time when the newest command was applied. */
  readonly timeSeenAtMs: number
  readonly usedBytes: number
  readonly noSpace: boolean
  readonly alarms: readonly RaisedAlarm[]
}

export interface UpkeepCluster {
  readonly id: number
  members(): readonly number[]
  /** Proposes the command through the current leader. */
  execute(command: AlarmCommand): Promise<unknown>
}

export interface UpkeepReplica {
  propose(command: Uint8Array, options: { readonly timeoutMs: number; readonly forward?: boolean }): Promise<unknown>
  readonly role: string
  readonly [TIME_OFFSET]?: number | null
}

/** The idle polling interval. It is shorter than the minimum lease TTL, so every lease is noticed before it is due. */
const TICK_MS = 500
/** The polling interval while an expiry is scheduled. */
const BUSY_TICK_MS = 100
const SHORTEST_WAIT_MS = 5
const TIMEOUT_MS = 2000
/** The maximum number of `advance` commands that are proposed at once. */
const MAX_COMMANDS = 32
/** The batch size grows only if the last batch was at most this much slower than the fastest one, since client writes wait behind it. */
const ROUND_GROWS_BY_MS = 10

/** A batch of `advance` commands that are proposed together. */
interface Round {
  readonly commands: number
  /** The duration of the fastest batch so far. It estimates the network and disk latency, which does not depend on the batch size. */
  readonly quickestMs: number
}

const FIRST_ROUND: Round = { commands: 1, quickestMs: Number.POSITIVE_INFINITY }

/**
 * Sizes the next batch: doubles it if the last one was fast, and otherwise halves it. Each command expires only a few leases, so without
 * batching, a mass expiry could take half a minute and delay the expiry of locks just as long.
 */
function roundAfter({ commands, quickestMs }: Round, tookMs: number): Round {
  const isShort = tookMs <= quickestMs + ROUND_GROWS_BY_MS
  return {
    commands: isShort ? Math.min(MAX_COMMANDS, 2 * commands) : Math.ceil(commands / 2),
    quickestMs: Math.min(quickestMs, tookMs),
  }
}

/**
 * Background maintenance: expires leases and sessions, removes compacted versions and enforces the quota. Every command does some of this
 * work, and the leader proposes empty `advance` commands when clients do not write. Only the log decides expiry, so a premature proposal,
 * or one from a stale leader, never expires anything early.
 */
export class Upkeep {
  readonly #clock: Clock
  readonly #machine: UpkeepMachine
  readonly #replica: UpkeepReplica
  readonly #quotaBytes: number
  readonly #cluster: UpkeepCluster | null
  #timer: Timer | null = null
  #stopped = false

  private constructor(clock: Clock, machine: UpkeepMachine, replica: UpkeepReplica, quotaBytes: number, cluster: UpkeepCluster | null) {
    this.#quotaBytes = quotaBytes
    this.#cluster = cluster
    this.#clock = clock
    this.#machine = machine
    this.#replica = replica
  }

  /**
   * Starts the maintenance timer. `quotaBytes` limits the size of the state on this member. That size can differ between members, so a
   * follower that is given `cluster` raises its own alarm when it exceeds the quota.
   */
  static begin(
    clock: Clock,
    machine: UpkeepMachine,
    replica: UpkeepReplica,
    quotaBytes: number = Number.POSITIVE_INFINITY,
    cluster: UpkeepCluster | null = null,
  ): Upkeep {
    const upkeep = new Upkeep(clock, machine, replica, quotaBytes, cluster)
    upkeep.#schedulePoll(TICK_MS)
    return upkeep
  }

  /** Cancels the timer. Not needed if the clock stops with the member. */
  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  #schedulePoll(delayMs: number, round = FIRST_ROUND): void {
    if (!this.#stopped) this.#timer = this.#clock.setTimer(delayMs, () => this.#runOrStop(() => this.#poll(round)))
  }

  #runOrStop(step: () => void): void {
    try {
      step()
    } catch {
      // The store is unreadable. Its owner stops the member and reports the error.
      this.stop()
    }
  }

  #poll(round: Round): void {
    const leads = this.#replica.role === 'leader'
    const { noSpace } = this.#machine
    const full = leads ? this.#isOver : noSpace
    if (full !== noSpace) return this.#propose({ type: 'space', full }, FIRST_ROUND)
    const alarm = this.#alarmDue(leads)
    if (alarm !== null) return this.#execute(alarm)
    const waitMs = leads ? this.#waitMs() : TICK_MS
    if (waitMs > 0) return this.#schedulePoll(waitMs)
    this.#propose({ type: 'advance' }, round)
  }

  get #isOver(): boolean {
    return this.#machine.usedBytes > this.#quotaBytes
  }

  /**
   * Returns the command that raises or clears a `full` alarm, or null if none is due. A follower raises its own alarm while it exceeds its
   * quota. A leader reports its quota with a `SpaceCommand` instead, so it only clears alarms: its own and those of removed members.
   */
  #alarmDue(leads: boolean): AlarmCommand | null {
    if (this.#cluster === null) return null
    const own = BigInt(this.#cluster.id)
    const raised = this.#machine.alarms.filter(({ kind }) => kind === 'full')
    const isRaised = raised.some(({ member }) => member === own)
    const isWanted = !leads && this.#isOver
    if (isRaised !== isWanted) return { type: 'alarm', raise: isWanted, alarm: { kind: 'full', member: own } }
    if (!leads || raised.length === 0) return null
    const members = new Set(this.#cluster.members().map(BigInt))
    const left = raised.find(({ member }) => !members.has(member))
    return left === undefined ? null : { type: 'alarm', raise: false, alarm: left }
  }

  #execute(alarm: AlarmCommand): void {
    const again = (): void => this.#schedulePoll(TICK_MS)
    this.#cluster?.execute(alarm).then(again, again)
  }

  #propose(command: AdvanceCommand | SpaceCommand, round: Round): void {
    const startMs = this.#clock.now()
    const propose = (): Promise<unknown> => this.#replica.propose(encodeCommand(command), { timeoutMs: TIMEOUT_MS })
    Promise.all(Array.from({ length: round.commands }, propose)).then(
      () => this.#runOrStop(() => this.#continueAfter(round, this.#clock.now() - startMs)),
      (error: unknown) => {
        if (!(error instanceof BalsaError && error.code === 'STOPPED')) this.#schedulePoll(TICK_MS)
      },
    )
  }

  /** Schedules the next poll. If work remains, it waits as long as the last batch took, which leaves half of the time to clients. */
  #continueAfter(round: Round, tookMs: number): void {
    if (this.#waitMs() === 0) this.#schedulePoll(Math.max(SHORTEST_WAIT_MS, tookMs), roundAfter(round, tookMs))
    else this.#schedulePoll(BUSY_TICK_MS)
  }

  /** Returns the delay before the next check, or 0 if an `advance` is due now. */
  #waitMs(): number {
    const { advanceAtMs, timeMs, timeSeenAtMs } = this.#machine
    if (advanceAtMs === null) return TICK_MS
    // Assume that cluster time has kept pace with the local clock. If it has not, the proposal is merely early. That estimate is low if the
    // last entry took long to commit, which the leader's own offset corrects.
    const offsetMs = Math.max(timeMs - timeSeenAtMs, this.#replica[TIME_OFFSET] ?? Number.NEGATIVE_INFINITY)
    const leftMs = advanceAtMs - offsetMs - this.#clock.now()
    return leftMs <= 0 ? 0 : Math.min(BUSY_TICK_MS, Math.max(SHORTEST_WAIT_MS, leftMs))
  }
}
