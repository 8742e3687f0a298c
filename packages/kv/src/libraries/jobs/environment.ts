import { drawWorkerLease } from '@balsa/machine/internal'
import { BalsaError, type Clock, type Random, type Timer } from '@balsa/raft'
import { Waiting } from '../../api/calls/waiting.js'
import { hasCode } from '../../api/calls/budget.js'
import type { KeyValueStore } from '../../api/key-value-store.js'
import type { GrantOptions } from '../../api/store-types.js'
import { Batcher } from './batcher.js'
import { SharedLeases } from './leases.js'
import type { TickRound } from './tick-round.js'
import type { JobPorts } from './types.js'

/** The maximum timer delay while waiting for a wall-clock time, because the clock may jump. Rechecking makes no store call. */
const CLOCK_CHECK_MS = 60_000
export const MAX_BACKOFF_MS = 5000
const ID_SEQUENCES = 36 ** 3

/** What all queues and schedules of one store share. */
export class JobEnvironment {
  readonly store: KeyValueStore
  readonly clock: Clock
  readonly random: Random
  readonly ports: JobPorts
  readonly defaultDeadlineMs: number
  readonly writes: Batcher
  readonly reads: Batcher
  readonly leases: SharedLeases
  /** Aborted when the closing store has handed its jobs back. */
  readonly closed: AbortController = new AbortController()
  /** Whether this process is running a suspect (see picker.ts). Only one suspect runs at a time. */
  hasSuspect = false
  /** Callbacks to run when the suspect job has ended. */
  readonly onSuspectEnd: Set<() => void> = new Set()
  /** The rounds that have members, by key. */
  readonly rounds: Map<string, TickRound> = new Map()
  #idTimeMs = 0
  #idSequence = 0
  #idSuffix: string

  constructor(parts: { store: KeyValueStore; clock: Clock; random: Random; defaultDeadlineMs: number }, ports: JobPorts) {
    this.store = parts.store
    this.clock = parts.clock
    this.random = parts.random
    this.ports = ports
    this.#idSuffix = ports.incarnation?.token ?? ''
    this.defaultDeadlineMs = parts.defaultDeadlineMs
    const grantOptions = (): GrantOptions => ({ id: drawWorkerLease(parts.random), signal: this.closed.signal })
    this.leases = new SharedLeases((ttlMs) => parts.store.lease(ttlMs, grantOptions()), parts.clock)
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

  newWorkerId(): string {
    return this.newId() + this.#seat
  }

  /** Whether the worker belongs to another opening of this store's embedded member. Unless the store is shared, it is dead. */
  isPredecessor(worker: string): boolean {
    const seat = this.#seat
    return seat !== '' && worker.endsWith(seat) && !worker.endsWith(this.#idSuffix + seat)
  }

  get #seat(): string {
    return this.ports.member === undefined ? '' : `@${encodeURIComponent(this.ports.member)}`
  }

  /** Sets a timer, or returns null for an infinite delay. The timer may fire early, so the callback must check the time. */
  wakeIn(delayMs: number, callback: () => void): Timer | null {
    if (delayMs === Infinity) return null
    return this.clock.setTimer(Math.max(1, this.isTest ? delayMs : Math.min(delayMs, CLOCK_CHECK_MS)), callback)
  }

  /** Waits before the next try, for about 100 ms at first and five seconds at most. */
  async backOff(failures: number, signal: AbortSignal): Promise<void> {
    const waiting = new Waiting(this.clock, 'backing off', { signal })
    await waiting.pause(Math.min(MAX_BACKOFF_MS, 100 * 2 ** failures) * (0.5 + this.random.next() / 2))
    waiting.close()
  }
}

/** Returns the part of an id from `newId` that identifies its store. */
export const storeOf = (id: string): string => id.slice(-10)

/** Whether the error is permanent: no later call on this store can succeed. */
export const isFinal = (error: unknown): error is BalsaError =>
  error instanceof BalsaError && (error.family === 'fatal' || hasCode(error, 'STOPPED', 'CLUSTER_MISMATCH'))

/** Whether the error is transient, so that a retry may succeed without an operator's help. */
export const isTransient = (error: unknown): boolean =>
  error instanceof BalsaError &&
  (error.family === 'unknown' ||
    hasCode(error, 'DEADLINE', 'ABORTED', 'OVERLOADED', 'UNAVAILABLE', 'NO_LEADER', 'COMPACTED', 'LEASE_NOT_FOUND', 'SESSION_EXPIRED'))
