/**
 * Runs the timers that are due, in one batch. A timer's record removes it, or gives it a later time if its command has failed. So a timer
 * takes effect once, as any record does. Nobody waits for it and could give up, so its command always has a time limit.
 */
import { messageOf } from '@balsa/util/internal'
import type { Batch } from '../batch.js'
import { decodeCall } from '../call-entry.js'
import type { MemberContext } from '../member-context.js'
import { errorOf } from '../results.js'
import { NO_CHANGES } from '../state/changes.js'
import { SUSPECT_LIMIT_MS } from '../suspects.js'
import type { QueuedTimer, StoredTimer } from './timer-table.js'

export interface TimerOrder {
  /** The leader's Unix time. */
  readonly nowMs: number
  /** Whether to run a batch of timers or only the first one, or to record that the first one may have ended the former leader. */
  readonly step: 'batch' | 'first' | 'suspect'
}

/** `refused`: this member may not run timers, or the log has refused the batch. `outdated`: another batch came first. */
export type TimerOutcome = 'ran' | 'outdated' | 'interrupted' | 'refused'

export const MAX_TIMERS = 256
const FIRST_RETRY_MS = 1000
const MAX_RETRY_MS = 300_000
const MAX_SUSPICIONS = 2
const MAX_MESSAGE_LENGTH = 1000
const INTERRUPTED = `the command was interrupted after ${SUSPECT_LIMIT_MS} ms`

const withSuspicions = (queued: QueuedTimer, suspicions: number): QueuedTimer => ({ ...queued, timer: { ...queued.timer, suspicions } })
/** A timer that has failed in another way has not ended its process. */
const cleared = (queued: QueuedTimer): QueuedTimer => withSuspicions(queued, 0)

export class TimerRun {
  readonly #context: MemberContext
  readonly #nowMs: number
  readonly #step: TimerOrder['step']
  readonly #due: readonly QueuedTimer[]
  #failed: (readonly [key: string, timer: StoredTimer])[] = []
  /** The timer that has begun last. */
  #current: QueuedTimer | undefined

  constructor(context: MemberContext, { nowMs, step }: TimerOrder) {
    this.#context = context
    this.#nowMs = nowMs
    this.#step = step
    this.#due = context.machine().timers.dueBy(nowMs, step === 'batch' ? MAX_TIMERS : 1)
  }

  get isEmpty(): boolean {
    return this.#due.length === 0
  }

  /** After an interruption, call it again with a new batch. That has the earlier timers, and ends with the interrupted one's failure. */
  writeRecords(batch: Batch): void {
    const interrupted = this.#current
    this.#failed = []
    /** The keys that an earlier timer of this batch has set or cancelled. */
    const changed = new Set<string>()
    for (const queued of this.#due) {
      if (this.#step === 'suspect') return this.#writeSuspicion(batch, queued)
      if (changed.has(queued.key)) continue
      if (queued === interrupted) return void this.#writeFailure(batch, cleared(queued), INTERRUPTED)
      this.#current = queued
      const { result, changes } = batch.run(queued.timer)
      for (const [key] of changes.timers ?? []) changed.add(key)
      const hasRoom = result.ok
        ? batch.write({ changes: { ...changes, timers: [[queued.key, null], ...(changes.timers ?? [])] } })
        : this.#writeFailure(batch, cleared(queued), messageOf(errorOf(result)))
      if (!hasRoom) return
    }
  }

  /** Call it once the batch has taken effect. */
  report(): void {
    for (const [key, timer] of this.#failed) {
      const [, command] = decodeCall(timer)
      const fields = { key, command, attempts: timer.failure?.attempts, error: timer.failure?.message }
      this.#context.ports.logger.error(fields, "a timer's command failed, and will be retried")
    }
  }

  /** Most leaders end for other reasons, so the first suspicions are only recorded. A timer that is postponed gets another run. */
  #writeSuspicion(batch: Batch, queued: QueuedTimer): void {
    const { suspicions = 0 } = queued.timer
    const postponed = withSuspicions(queued, MAX_SUSPICIONS - 1)
    if (suspicions < MAX_SUSPICIONS) batch.write({ changes: { ...NO_CHANGES, timers: [[queued.key, suspicions + 1]] } })
    else this.#writeFailure(batch, postponed, 'the command may have ended the processes that ran it', MAX_RETRY_MS)
  }

  #writeFailure(batch: Batch, { key, timer }: QueuedTimer, message: string, leastMs = FIRST_RETRY_MS): boolean {
    const earlier = timer.failure?.attempts ?? 0
    const retryAtMs = this.#nowMs + Math.min(leastMs * 2 ** earlier, MAX_RETRY_MS)
    const failed = { ...timer, failure: { attempts: earlier + 1, retryAtMs, message: message.slice(0, MAX_MESSAGE_LENGTH) } }
    this.#failed.push([key, failed])
    return batch.write({ changes: { ...NO_CHANGES, timers: [[key, failed]] } })
  }
}
