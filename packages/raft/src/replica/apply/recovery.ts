/**
 * Keeps a restarted member from showing a state that is older than one it has shown before. The commit index is not in the log, so a member
 * starts at its snapshot or checkpoint. It hides its state until one of these holds:
 *
 *  - It has replayed its log up to the entry in an exact `AppliedRecord`. This needs no other member.
 *  - It has applied everything that a leader had committed at some time after the start.
 *
 * A member that joins hides its state in the same way, because that state starts empty however long the cluster has had data.
 */
import { BalsaError } from '@balsa/util/internal'
import type { Storage } from '../../log/storage.js'
import type { Clock } from '../../ports/clock.js'
import { asIndex, type Entry, EntryType, type LogIndex } from '../../base/types.js'
import type { AppliedPoint, AppliedRecord } from './applied-record.js'
import type { LogPosition } from './apply-loop.js'
import type { CallOptions } from '../calls/calls.js'
import type { Driver } from '../driver.js'
import type { ResolvedReplicaOptions } from '../options.js'
import { TIMEOUTS } from '../../core/timers.js'

/** The key of a replica's `Recovery`. It is a symbol so that it stays out of the public API. */
export const RECOVERY: unique symbol = Symbol('recovery')
/** A replica option with the location of the `AppliedRecord`. Without it, a replica serves its state immediately on startup. */
export const APPLIED_RECORD: unique symbol = Symbol('applied record')
/** A read option: the stale read is for diagnostics, and need not wait for the recovery. */
export const DURING_RECOVERY: unique symbol = Symbol('during recovery')

const REPLAY_PROGRESS_MS = 1000
const READ_BYTES = 1024 * 1024

export interface RecoveryPlan {
  readonly record: AppliedRecord | null
  readonly start: LogPosition
  /** An entry of the log that is known to be committed. */
  readonly committed: AppliedPoint | null
  /** The highest index whose state the member may have exposed before the restart. Infinity if unknown. */
  readonly shownIndex: number
  /** Whether this is the first start of a member that joins a running cluster. */
  readonly isJoining: boolean
}

export async function planRecovery(record: AppliedRecord | null, storage: Storage, start: LogPosition): Promise<RecoveryPlan> {
  const { lastIndex, baseConfiguration } = storage.recovered
  const point = record?.recovered ?? null
  const isJoining = record !== null && point === null && lastIndex === 0 && baseConfiguration.members.length === 0
  const plan = { record, start, committed: null, shownIndex: point?.isExact === true ? point.index : Infinity, isJoining }
  if (isJoining) return plan
  if (point === null) return { ...plan, shownIndex: record === null ? 0 : await lastChangeAfter(storage, start.index) }
  // The record is older than the snapshot. An earlier release, which keeps no record, may have run since and applied the whole log.
  if (point.index < start.index) return { ...plan, shownIndex: Math.max(plan.shownIndex, await lastChangeAfter(storage, start.index)) }
  if (point.index === start.index) return plan
  // Check that the entry is in the log, because a member may apply an entry that only its peers have synced.
  const [entry] = point.index <= lastIndex ? await storage.readEntries(point.index, point.index, 1) : []
  return entry?.term === point.term ? { ...plan, committed: point } : { ...plan, shownIndex: Infinity }
}

/** Returns `index` if no later entry is a command, such as after a final snapshot and a leadership transfer. Otherwise the last index. */
async function lastChangeAfter(storage: Storage, index: LogIndex): Promise<LogIndex> {
  const { lastIndex } = storage.recovered
  const entries = index < lastIndex ? await storage.readEntries(asIndex(index + 1), lastIndex, READ_BYTES) : []
  return entries.length === lastIndex - index && entries.every(({ type }) => type !== EntryType.command) ? index : lastIndex
}

interface Parts {
  readonly driver: Pick<Driver, 'core' | 'applyLoop' | 'health' | 'input' | 'running' | 'fail'>
  readonly clock: Clock
  readonly storage: Storage
  readonly options: ResolvedReplicaOptions
  until(condition: () => boolean, options: CallOptions): Promise<void>
  untilCaughtUp(options: CallOptions): Promise<void>
}

export class Recovery {
  readonly #plan: RecoveryPlan
  readonly #parts: Parts
  readonly #graceEndMs: number
  #isComplete = false
  /** The last entry that the state machine has been given. */
  #applying: LogPosition

  constructor(plan: RecoveryPlan, parts: Parts) {
    const { clock, driver, options } = parts
    const { record } = plan
    this.#plan = plan
    this.#parts = parts
    this.#applying = plan.start
    this.#graceEndMs = clock.now() + options.core.aloneAfterMs + TIMEOUTS.startGrace * options.core.electionTimeoutMs
    if (record !== null) driver.applyLoop.beforeApply = (last) => this.#beforeApply(record, last)
  }

  /** Starts the recovery. Call it once the driver is running. */
  begin(): void {
    const { driver } = this.#parts
    const { committed, shownIndex, start } = this.#plan
    if (committed !== null)
      driver.input({ type: 'commitHint', index: committed.index, term: committed.term, senderTerm: committed.memberTerm })
    if (shownIndex <= start.index) this.complete()
  }

  /** Whether the member may show its state. */
  get isComplete(): boolean {
    if (this.#isComplete) return true
    const { driver, clock } = this.#parts
    const { appliedIndex } = driver.applyLoop
    if (appliedIndex >= this.#plan.shownIndex || driver.core.freshAsOfMs(appliedIndex, clock.now()) > -Infinity) this.complete()
    return this.#isComplete
  }

  /** Whether the state may be older than one that this member has shown before. */
  get mayHaveRegressed(): boolean {
    return !this.#plan.isJoining && !this.isComplete
  }

  /** Ends the recovery. Call it when the member has applied a read index, or a command that it proposed. */
  readonly complete = (): void => {
    if (this.#isComplete) return
    this.#isComplete = true
    const { record } = this.#plan
    try {
      if (record !== null && !record.last.isExact && this.#parts.driver.running) this.#record(record, true)
    } catch (error) {
      this.#parts.driver.fail(error)
    }
  }

  /** Resolves when the entries that are known to be committed are applied, the replay makes no progress, or the replica stops. */
  async replay(options: Pick<CallOptions, 'signal'>): Promise<void> {
    const { applyLoop } = this.#parts.driver
    const isDone = (): boolean => applyLoop.appliedIndex >= (this.#plan.committed?.index ?? 0)
    for (let index = -1; !isDone() && applyLoop.appliedIndex > index;) {
      index = applyLoop.appliedIndex
      await this.#parts.until(isDone, { ...options, timeoutMs: REPLAY_PROGRESS_MS }).catch(() => undefined)
    }
  }

  /** Resolves when the recovery is complete. Refused: TOO_STALE without a leader or at the deadline, ABORTED, STOPPED. */
  async wait({ timeoutMs = Infinity, untilMs = Infinity, signal }: CallOptions): Promise<void> {
    const { driver, clock, options } = this.#parts
    const endMs = Math.min(untilMs, clock.now() + timeoutMs)
    while (!this.isComplete) {
      const nowMs = clock.now()
      const mayComplete = driver.core.leaderId !== null || driver.core.commitIndex >= this.#plan.shownIndex || nowMs < this.#graceEndMs
      if (!mayComplete || nowMs >= endMs) throw notRecovered()
      try {
        await this.#parts.untilCaughtUp({ ...(signal && { signal }), untilMs: Math.min(endMs, nowMs + options.core.electionTimeoutMs) })
      } catch (error) {
        if (!(error instanceof BalsaError) || error.code !== 'DEADLINE') throw error
      }
    }
  }

  async close(): Promise<void> {
    await this.#plan.record?.close(this.#parts.driver.core.lastIndex)
  }

  /** Reads log entries from `from` on, whether or not they are committed. Empty if they have been compacted. */
  readLog(from: LogIndex, to: LogIndex): Promise<readonly Entry[]> {
    return this.#parts.storage.readEntries(from, to, READ_BYTES)
  }

  #beforeApply(record: AppliedRecord, last: LogPosition): void {
    this.#applying = last
    this.#record(record, this.isComplete)
  }

  #record(record: AppliedRecord, isExact: boolean): void {
    const { core, health } = this.#parts.driver
    const { index, term } = this.#applying
    if (health.stalls.current !== null) {
      // A write to a stalled disk may block the event loop. So write only once more, to mark the record as inexact.
      if (record.last.isExact) record.write({ ...record.last, isExact: false })
    } else if (index >= (this.#plan.committed?.index ?? 0)) {
      record.write({ index, term, memberTerm: core.term, isExact: isExact || index >= this.#plan.shownIndex })
    }
  }
}

export const notRecovered = (): BalsaError =>
  new BalsaError('TOO_STALE', 'this member has restarted or joined, and has not caught up yet', {
    hint: 'Ask another member, or start a majority. If the majority is lost, run balsactl recover on a stopped member that has data.',
  })
