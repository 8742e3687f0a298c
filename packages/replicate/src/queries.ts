/** Answers the reads that have a name, and can therefore come from another host: the program's queries, and the list of timers. */
import { hash } from 'node:crypto'
import { outsideContext } from '@balsa/host/internal'
import { decodeValue, encodeWith, requirePassable } from '@balsa/node/internal'
import { BalsaError, type CallOptions, type ReadOptions } from '@balsa/raft'
import { decodeCall } from './call-entry.js'
import type { MemberContext } from './member-context.js'
import { type CommandResult, failure } from './results.js'
import type { Code } from './state/transaction.js'
import { SUSPECT_LIMIT_MS } from './suspects.js'
import type { StoredTimer } from './timers/timer-table.js'

/** A timer that has not taken effect yet. */
export interface TimerInfo {
  /** The key that it was set under. */
  readonly key: string
  /** The time that it was set for. */
  readonly at: Date
  /** The name of its command. */
  readonly command: string
  /** The arguments of its command. */
  readonly args: readonly unknown[]
  /** Null unless the command has failed: how often, the last error's message, and when it is tried again. */
  readonly failure: { readonly attempts: number; readonly message: string; readonly retryAt: Date } | null
}

export type Reading = readonly ['query', name: string, args: readonly unknown[]] | readonly ['timers', onlyFailing: boolean, limit: number]

export interface Answer {
  /** What the query has returned or thrown. */
  readonly result: CommandResult
  /** The state version that it has seen. */
  readonly version: number
}

/** A subscriber's last answer. */
export interface Seen {
  readonly digest: string
  /** -1 if it came from a group that has since been restored. */
  readonly version: number
}

type Read = (reader: Code, options: ReadOptions) => Promise<Uint8Array>

/** Throws INVALID. */
export const encodeReading = (reading: Reading): Uint8Array => encodeWith(reading, { check: requirePassable })

export const digestOf = (bytes: Uint8Array): string => hash('sha256', bytes, 'base64')

function describe(key: string, timer: StoredTimer): TimerInfo {
  const [, command, args] = decodeCall(timer)
  const { failure: failed } = timer
  const shown = failed && { attempts: failed.attempts, message: failed.message, retryAt: new Date(failed.retryAtMs) }
  return { key, at: new Date(timer.atMs), command, args, failure: shown ?? null }
}

export class QueryServer {
  readonly #context: MemberContext
  readonly #read: Read
  /** The functions that end the waits for a change. */
  readonly #waiting = new Set<() => void>()

  constructor(context: MemberContext, read: Read) {
    this.#context = context
    this.#read = read
    void context.replica.closed.then(() => this.onApplied())
  }

  get isWatched(): boolean {
    return this.#waiting.size > 0
  }

  onApplied(): void {
    for (const wake of this.#waiting) wake()
  }

  /**
   * Throws only if the state cannot be read. What the query throws is its result.
   * @param isLimited whether to interrupt the query if it does not return soon, because it may have hung another host
   */
  async answer(reading: Uint8Array, options: ReadOptions, isLimited = false): Promise<Answer> {
    let version = 0
    let hasThrown = false
    const reader: Code = (state) => {
      version = this.#context.machine().data.version
      hasThrown = true
      const evaluate = (): unknown => this.#evaluate(decodeValue(reading) as Reading, state)
      const value = isLimited ? this.#withLimit(evaluate) : evaluate()
      hasThrown = false
      return value
    }
    try {
      const value = await this.#read(reader, options)
      return { result: { ok: true, value }, version }
    } catch (error) {
      if (!hasThrown) throw error
      return { result: failure(error), version }
    }
  }

  /**
   * Returns the first answer with another value, or null at `untilMs`. It is at least as new as the call. Only a change of the state
   * counts, because a query that reads the clock has another value each time.
   */
  async nextAnswer(reading: Uint8Array, seen: Seen, limit: { readonly untilMs: number }, isLimited = false): Promise<Answer | null> {
    const isSeen = ({ result, version }: Answer): boolean =>
      result.ok && (version === seen.version || digestOf(result.value) === seen.digest)
    let answer = await this.answer(reading, limit, isLimited)
    while (isSeen(answer)) {
      if (!(await this.#untilChanged(answer.version, limit))) return null
      answer = await this.answer(reading, { ...limit, consistency: 'stale' }, isLimited)
    }
    return answer
  }

  /** Returns false if the time is up first. It also returns when the member stops. */
  async #untilChanged(version: number, { untilMs }: Required<Pick<CallOptions, 'untilMs'>>): Promise<boolean> {
    const context = this.#context
    const { clock } = context.ports
    while (context.machine().data.version === version && !context.isClosed && clock.now() < untilMs) {
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          timer.cancel()
          this.#waiting.delete(wake)
          resolve()
        }
        const timer = clock.setTimer(untilMs - clock.now(), wake)
        this.#waiting.add(wake)
      })
    }
    return clock.now() < untilMs
  }

  #withLimit(evaluate: () => unknown): unknown {
    const { supervisor } = this.#context.ports
    let value: unknown
    if (supervisor === undefined) return evaluate()
    if (supervisor.runLimited(() => (value = evaluate()), SUSPECT_LIMIT_MS)) return value
    throw new BalsaError('ABORTED', `the query may have hung another host, and was interrupted after ${SUSPECT_LIMIT_MS} ms`)
  }

  #evaluate(reading: Reading, state: never): unknown {
    if (reading[0] === 'timers') return this.#listTimers(reading[1], reading[2])
    const [, name, args] = reading
    const { queries } = this.#context.program
    if (!Object.hasOwn(queries, name)) throw new BalsaError('FEATURE_UNAVAILABLE', `the member that was asked has no query "${name}"`)
    return outsideContext(() => queries[name]?.(state, ...(args as never[])))
  }

  #listTimers(onlyFailing: boolean, limit: number): TimerInfo[] {
    const { timers } = this.#context.machine()
    if (onlyFailing) return Array.from(timers.failing().take(limit), ([key, timer]) => describe(key, timer))
    return timers.dueBy(Infinity, limit).map(({ key, timer }) => describe(key, timer))
  }
}
