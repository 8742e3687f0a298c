/**
 * The first result of each request id. It is part of the replicated state.
 *
 * Ids age by the times of the log entries, which follow the leaders' monotonic clocks. So a wrong wall clock cannot make the table forget
 * an id, and neither can an outage, during which no client could retry.
 */
import { hash } from 'node:crypto'
import type { CommandResult } from './results.js'

/** What a record says about its call's request id. */
export type NewRequest = readonly [id: string, fingerprint: string, keepMs: number]

/** The result is in base64, because a string takes far less memory than a small Uint8Array. */
type Kept = readonly [untilMs: number, fingerprint: string, ok: boolean, result: string]

export interface StoredRequests {
  /** The table's own time. It continues in a restored cluster, whose log begins at another time. */
  readonly nowMs: number
  /** The time of the last entry that has advanced `nowMs`. */
  readonly logTimeMs: number
  /** By id, the oldest first. */
  readonly kept: Map<string, Kept>
}

export interface KnownRequest {
  readonly fingerprint: string
  readonly result: CommandResult
}

/** About what an id takes in memory, besides its text and its result. */
const OVERHEAD_BYTES = 200
/** The most ids that one entry forgets, so that the first one after a long pause does not block the event loop. */
const MAX_FORGOTTEN = 10_000
const FINGERPRINT_LENGTH = 22

const bytesOf = (id: string, [, , , result]: Kept): number => OVERHEAD_BYTES + id.length + result.length

/** Returns 132 bits of a hash of the command's name and arguments. */
export const fingerprintOf = (command: Uint8Array): string => hash('sha256', command, 'base64').slice(0, FINGERPRINT_LENGTH)

export const bytesOfRequest = ([id]: NewRequest, { value }: CommandResult): number => OVERHEAD_BYTES + id.length + value.length

export class RequestTable {
  /** The size of all ids and their results. */
  bytes = 0
  readonly #kept: Map<string, Kept>
  readonly #beforeChange: (object: object) => void
  #nowMs: number
  #logTimeMs: number
  /** Stays at the oldest id. A new iterator would first pass all the deleted ones again. */
  #ids: Iterator<[string, Kept], undefined> | null = null
  #oldest: [string, Kept] | undefined

  /** `beforeChange` lets a snapshot in progress keep the ids as they were. */
  constructor(stored: StoredRequests | undefined, beforeChange: (object: object) => void) {
    this.#kept = stored?.kept ?? new Map<string, Kept>()
    this.#nowMs = stored?.nowMs ?? 0
    this.#logTimeMs = stored?.logTimeMs ?? 0
    this.#beforeChange = beforeChange
    for (const [id, kept] of this.#kept) this.bytes += bytesOf(id, kept)
  }

  get stored(): StoredRequests {
    return { nowMs: this.#nowMs, logTimeMs: this.#logTimeMs, kept: this.#kept }
  }

  /** How long the oldest id is still promised, from the last entry. */
  get oldestLeftMs(): number {
    return (this.#findOldest()?.[1][0] ?? Infinity) - this.#nowMs
  }

  find(id: string): KnownRequest | undefined {
    const kept = this.#kept.get(id)
    if (kept === undefined) return undefined
    const [, fingerprint, ok, result] = kept
    return { fingerprint, result: { ok, value: Buffer.from(result, 'base64') } }
  }

  /** Lets the time of a log entry pass, and forgets the ids that are no longer promised. */
  advance(logTimeMs: number): void {
    if (this.#kept.size === 0) return
    this.#nowMs += Math.max(0, logTimeMs - this.#logTimeMs)
    this.#logTimeMs = logTimeMs
    for (let count = 0; count < MAX_FORGOTTEN && this.oldestLeftMs < 0; count++) this.#forgetOldest()
  }

  add([id, fingerprint, keepMs]: NewRequest, { ok, value }: CommandResult, logTimeMs: number): void {
    const result = Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64')
    const kept: Kept = [this.#nowMs + keepMs, fingerprint, ok, result]
    this.#logTimeMs = logTimeMs
    this.#beforeChange(this.#kept)
    this.#kept.set(id, kept)
    this.bytes += bytesOf(id, kept)
  }

  #findOldest(): [string, Kept] | undefined {
    if (this.#oldest === undefined && this.#kept.size > 0) this.#oldest = (this.#ids ??= this.#kept.entries()).next().value
    return this.#oldest
  }

  #forgetOldest(): void {
    const [id, kept] = this.#oldest as [string, Kept]
    this.#beforeChange(this.#kept)
    this.#kept.delete(id)
    this.bytes -= bytesOf(id, kept)
    this.#oldest = undefined
  }
}
