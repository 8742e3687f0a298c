import { BalsaError, type Clock, messageOf, type Random, type Timer } from '@balsa/raft'
import { Waiting } from '../../api/calls/waiting.js'
import { hasCode } from '../../api/convenience/budget.js'
import type { KeyValueStore } from '../../api/key-value-store.js'
import { Batcher } from './batcher.js'
import type { JobPorts, WorkOptions } from './types.js'

/** The maximum timer delay while waiting for a wall-clock time, because the clock may jump. Rechecking makes no store call. */
const CLOCK_CHECK_MS = 60_000
const ID_SEQUENCES = 36 ** 3

/** What all queues and schedules of one store share. */
export class JobEnvironment {
  readonly store: KeyValueStore
  readonly clock: Clock
  readonly random: Random
  readonly ports: JobPorts
  readonly writes: Batcher
  readonly reads: Batcher
  /** Whether this process is running a suspect: a job that may have crashed a worker before. Only one suspect runs at a time. */
  hasSuspect = false
  /** Callbacks to run when the suspect job has ended. */
  readonly onSuspectEnd: Set<() => void> = new Set()
  #idTimeMs = 0
  #idSequence = 0
  #idSuffix = ''

  constructor(parts: { store: KeyValueStore; clock: Clock; random: Random; defaultDeadlineMs: number }, ports: JobPorts) {
    this.store = parts.store
    this.clock = parts.clock
    this.random = parts.random
    this.ports = ports
    this.writes = new Batcher(parts.store, parts.clock, parts.defaultDeadlineMs)
    this.reads = new Batcher(parts.store, parts.clock, parts.defaultDeadlineMs)
  }

  get isTest(): boolean {
    return this.ports.trackForTest !== undefined
  }

  wallMs(): number {
    return Math.floor(this.clock.wallMs?.() ?? this.clock.now())
  }

  /** Returns a unique id. The ids of one store ascend, which orders the jobs that one transaction adds to a group. */
  newId(): string {
    const digits = (value: number, length: number): string => Math.floor(value).toString(36).padStart(length, '0')
    this.#idSuffix ||= digits(this.random.next() * 36 ** 5, 5) + digits(this.random.next() * 36 ** 5, 5)
    this.#idSequence = (this.#idSequence + 1) % ID_SEQUENCES
    this.#idTimeMs = Math.max(this.#idTimeMs + (this.#idSequence === 0 ? 1 : 0), this.wallMs())
    return digits(this.#idTimeMs, 9) + digits(this.#idSequence, 3) + this.#idSuffix
  }

  /** Sets a timer, or returns null for an infinite delay. The timer may fire early, so the callback must check the time. */
  wakeIn(delayMs: number, callback: () => void): Timer | null {
    if (delayMs === Infinity) return null
    return this.clock.setTimer(Math.max(1, this.isTest ? delayMs : Math.min(delayMs, CLOCK_CHECK_MS)), callback)
  }

  /** Waits before the next try, for about 100 ms at first and five seconds at most. */
  async backOff(failures: number, signal: AbortSignal): Promise<void> {
    const waiting = new Waiting(this.clock, 'backing off', { signal })
    await waiting.pause(Math.min(5000, 100 * 2 ** failures) * (0.5 + this.random.next() / 2))
    waiting.close()
  }
}

/** Whether the error is permanent: no later call on this store can succeed. */
export const isFinal = (error: unknown): error is BalsaError =>
  error instanceof BalsaError && (error.family === 'fatal' || hasCode(error, 'STOPPED', 'CLUSTER_MISMATCH'))

/** Whether the error is transient, so that a retry may succeed without an operator's help. */
export const isTransient = (error: unknown): boolean =>
  error instanceof BalsaError &&
  (error.family === 'unknown' ||
    hasCode(error, 'DEADLINE', 'ABORTED', 'OVERLOADED', 'UNAVAILABLE', 'NO_LEADER', 'COMPACTED', 'LEASE_NOT_FOUND', 'SESSION_EXPIRED'))

/** Passes a worker's errors to `onError`, or warns about those that need attention. */
export class Reporter {
  readonly #ports: JobPorts
  readonly #queue: string
  readonly #onError: WorkOptions['onError']
  #lastWarning = ''

  constructor(ports: JobPorts, queue: string, onError: WorkOptions['onError']) {
    this.#ports = ports
    this.#queue = queue
    this.#onError = onError
  }

  storeError(error: unknown): void {
    if (this.#onError !== undefined) this.#call(error, null)
    else if (!isTransient(error)) this.#warn(messageOf(error))
  }

  jobError(error: unknown, id: string, isDead: boolean): void {
    if (this.#onError !== undefined) this.#call(error, id)
    else if (isDead) this.#warn(`job ${id} has failed for the last time: ${describe(error).split('\n')[0]}`)
  }

  #call(error: unknown, id: string | null): void {
    const call = async (): Promise<void> => this.#onError?.(error, id)
    call().catch((thrown: unknown) => this.#warn(`onError threw: ${describe(thrown)}`))
  }

  #warn(message: string): void {
    if (message !== this.#lastWarning) this.#ports.warn?.(`queue ${this.#queue}: ${message}`)
    this.#lastWarning = message
  }
}

const MAX_ERROR_LENGTH = 2000

/** Formats any value that a handler threw as text of limited length. Never throws. */
export function describe(error: unknown): string {
  try {
    const { stack, message } = Object(error) as Partial<Error>
    const summary = typeof error === 'object' ? (message ?? JSON.stringify(error)) : messageOf(error)
    return (typeof stack === 'string' && stack.includes(message ?? '') ? stack : summary).slice(0, MAX_ERROR_LENGTH)
  } catch {
    return 'an error that cannot be printed'
  }
}
