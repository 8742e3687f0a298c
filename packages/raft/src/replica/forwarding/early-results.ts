import { Fifo, NumberMap } from '@balsa/util/internal'
import type { Entry, LogIndex } from '../../base/types.js'

export const MAX_EARLY_RESULTS = 8192
const MAX_EARLY_BYTES = 16 * 1024 * 1024

interface EarlyResult<Result> {
  readonly entry: Entry
  readonly result: Result
  /** The next unused sequence number when the entry was applied. The entry can belong only to a command with a lower number. */
  readonly nextSequence: number
}

/**
 * Applied entries that may belong to forwarded commands which the leader has not acknowledged yet. A late acknowledgement finds its result
 * here. If none ever comes, the absence of a matching entry proves that the command was not applied.
 */
export class EarlyResults<Result> {
  readonly #order = new Fifo<EarlyResult<Result>>()
  readonly #byIndex = new NumberMap<EarlyResult<Result>>()
  /** The number of unacknowledged commands per payload length. An entry of any other length is not one of them, and is not recorded. */
  readonly #lengths = new NumberMap<number>()
  #bytes = 0
  /** Commands with a lower sequence number may have been applied without being recorded. */
  #completeFrom = 0

  /** Notes that a command was sent, so that entries of its length are recorded. */
  expect({ length }: Uint8Array): void {
    this.#lengths.set(length, (this.#lengths.get(length) ?? 0) + 1)
  }

  /** Notes that this command, and every command below sequence number `floor`, no longer waits for its acknowledgement. */
  release({ length }: Uint8Array, floor: number): void {
    const left = (this.#lengths.get(length) ?? 0) - 1
    if (left > 0) this.#lengths.set(length, left)
    else this.#lengths.delete(length)
    while ((this.#order.first?.nextSequence ?? Infinity) <= floor) this.#evict()
  }

  record(entry: Entry, result: Result, nextSequence: number): void {
    if (this.#lengths.get(entry.payload.length) === undefined) return
    const early = { entry, result, nextSequence }
    this.#order.push(early)
    this.#byIndex.set(entry.index, early)
    this.#bytes += entry.payload.length
    while (this.#order.length > MAX_EARLY_RESULTS || this.#bytes > MAX_EARLY_BYTES) this.#evict()
  }

  /** Notes that some applied entries are not recorded, and may belong to any command below `nextSequence`. */
  missed(nextSequence: number): void {
    this.#completeFrom = Math.max(this.#completeFrom, nextSequence)
  }

  at(index: LogIndex): { readonly result: Result } | undefined {
    return this.#byIndex.get(index)
  }

  /** Returns a function that tells whether a command is certainly still unapplied. On a hash collision it safely returns false. */
  absenceTest(): (sequence: number, payload: Uint8Array) => boolean {
    const hashes = new Set(this.#byIndex.values().map(({ entry }) => hashOf(entry.payload)))
    const completeFrom = this.#completeFrom
    return (sequence, payload) => sequence >= completeFrom && (hashes.size === 0 || !hashes.has(hashOf(payload)))
  }

  #evict(): void {
    const oldest = this.#order.shift()
    if (oldest === undefined) return
    this.#byIndex.delete(oldest.entry.index)
    this.#bytes -= oldest.entry.payload.length
    this.missed(oldest.nextSequence)
  }
}

function hashOf(bytes: Uint8Array): number {
  let hash = bytes.length
  for (const byte of bytes) hash = (Math.imul(hash, 16_777_619) + byte) | 0
  return hash
}
