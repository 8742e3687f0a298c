import { setTimeout as sleep } from 'node:timers/promises'
import { BalsaError } from '@balsa/raft'
import { eventOf, type Logger, type Obstacle, SILENT_LOGGER, StorageEvent } from '@balsa/raft/internal'

/** The caller's abort signal and log outputs, used while a member opens. */
export interface OpenContext {
  readonly signal: AbortSignal
  readonly logger: Logger | undefined
  /** Shows a warning to the user, even if there is no logger. */
  readonly warn: (message: string) => void
  /** Called each time that the host of a shared store finds the directory locked by a process that does not share. */
  readonly onLocked?: (error: BalsaError) => void
}

const SHOWN_BY_SINGLE_NODE: ReadonlySet<unknown> = new Set([StorageEvent.repair, StorageEvent.touchedFile, StorageEvent.earlyCompaction])

/** The default logger of a single node. It shows repairs as warnings, because a repair may drop history and suggests a failing disk. */
export const repairsAsWarnings = (warn: (message: string) => void): Logger => ({
  ...SILENT_LOGGER,
  warn: (fields, message) => {
    if (SHOWN_BY_SINGLE_NODE.has(eventOf(fields))) warn(message)
  },
})

/** The default logger of a cluster member. It shows errors as warnings, so that a long wait for peers or disk space is not silent. */
export const errorsAsWarnings = (warn: (message: string) => void): Logger => ({
  ...SILENT_LOGGER,
  warn: (fields, message) => {
    if (eventOf(fields) === StorageEvent.earlyCompaction) warn(message)
  },
  error: (fields, message) => warn(`${message} ${JSON.stringify({ ...fields, event: undefined })}`),
})

export const DEFAULT_OPEN_TIMEOUT_MS = 30_000
const POLL_MS = 50
export const WARN_AFTER_MS = 5000
/** The least time between two warnings, because the errors of unreachable peers may alternate. */
const WARN_GAP_MS = 2000
const HINT =
  'Start the missing members with the same secret or certificates, and check that they reach each other. openTimeoutMs sets the wait.'

/** The error with which a wait ends. */
interface Timeout {
  readonly code: 'DEADLINE' | 'NO_SPACE'
  readonly hint: string
}

/** Warns of the reason for a wait whenever it differs from the last one that was shown. */
export class ReasonLog {
  readonly #call: string
  readonly #warn: OpenContext['warn']
  #shown = { reason: '', atMs: -Infinity }

  constructor(call: string, warn: OpenContext['warn']) {
    this.#call = call
    this.#warn = warn
  }

  report(reason: string): void {
    const nowMs = performance.now()
    if (reason === this.#shown.reason || nowMs - this.#shown.atMs < WARN_GAP_MS) return
    this.#shown = { reason, atMs: nowMs }
    this.#warn(`${this.#call} is waiting: ${reason}`)
  }
}

/** Tracks what an opening member is waiting for, so that a timeout or abort error can name it. */
export class Opening {
  readonly #call: string
  readonly #context: OpenContext
  readonly timeoutMs: number
  #blockedSinceMs: number | null = null
  readonly #log: ReasonLog
  /** A cause that the member's start has found. It keeps the member from every peer, so it replaces the usual reason and hint. */
  obstacle: Obstacle | null = null

  constructor(call: string, context: OpenContext, timeoutMs: number) {
    this.#call = call
    this.#context = context
    this.timeoutMs = timeoutMs
    this.#log = new ReasonLog(call, context.warn)
  }

  /** Pauses briefly while other members or disk space are missing. Throws the errors of `check`. */
  async blocked(reason: string, timeout?: Timeout): Promise<void> {
    this.check(reason, timeout)
    await this.#pause(reason)
  }

  /** Throws ABORTED if the signal has aborted, or `timeout` if opening has been blocked for longer than `timeoutMs`. */
  check(reason: string, timeout: Timeout = { code: 'DEADLINE', hint: this.obstacle?.hint ?? HINT }): void {
    this.#throwIfAborted(reason)
    this.#blockedSinceMs ??= performance.now()
    const waitedMs = performance.now() - this.#blockedSinceMs
    if (waitedMs >= this.timeoutMs)
      throw new BalsaError(timeout.code, `${this.#call} timed out after ${this.timeoutMs} ms: ${reason}`, { hint: timeout.hint })
    this.report(reason)
  }

  /** Warns if opening has been blocked for long, and again whenever the reason changes. */
  report(reason: string): void {
    this.#blockedSinceMs ??= performance.now()
    if (performance.now() - this.#blockedSinceMs >= WARN_AFTER_MS) this.#log.report(reason)
  }

  /** Pauses briefly, or until `done`, while work such as catching up makes progress. Resets the timeout. Throws ABORTED. */
  progressing(reason: string, done?: Promise<void>): Promise<void> {
    this.resetTimeout()
    return this.#pause(reason, done)
  }

  readonly resetTimeout = (): void => {
    this.#blockedSinceMs = null
  }

  async #pause(reason: string, done?: Promise<void>): Promise<void> {
    const { signal } = this.#context
    if (!signal.aborted) await Promise.race(done === undefined ? [sleep(POLL_MS)] : [sleep(POLL_MS), done])
    this.#throwIfAborted(reason)
  }

  #throwIfAborted(reason: string): void {
    const { signal } = this.#context
    if (signal.aborted) throw new BalsaError('ABORTED', `${this.#call} was aborted: ${reason}`, { cause: signal.reason })
  }
}
