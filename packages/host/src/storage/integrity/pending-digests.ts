import type { EngineTable } from '../lmdb/engine.js'
import { addTo, checksumOf, type Digests, encodeDigests, readDigests } from './digests.js'

/** A put or, if `stored` is null, a removal. */
export interface Operation {
  readonly database: EngineTable
  readonly key: string
  readonly stored: Uint8Array | null
}

/** Digests for writes queued with LMDB's own writer. Reads do not see those until they commit, so they are tracked here meanwhile. */
export class PendingDigests {
  readonly #databases: readonly EngineTable[]
  readonly #state: EngineTable
  /** The newest uncommitted operation on each key, per database. */
  readonly #pending: readonly Map<string, Operation>[]
  #digests: Digests | null = null

  /** `databases` is in the order of DATABASES. */
  constructor(databases: readonly EngineTable[], state: EngineTable) {
    this.#databases = databases
    this.#state = state
    this.#pending = databases.map(() => new Map())
  }

  /** Null reloads the digests from the file on next use, as is needed after the writer thread has run. */
  reset(digests: Digests | null): void {
    this.#digests = digests
  }

  /** `areNew`: none of the keys has a value, or is written again before it commits. */
  add(operations: readonly Operation[], areNew = false): void {
    const { sums } = this.#current()
    for (const operation of operations) {
      const { database, key, stored } = operation
      const number = this.#databases.indexOf(database)
      addTo(sums, number, checksumOf(stored))
      if (areNew) continue
      const previous = this.#pending[number]?.get(key)
      addTo(sums, number, -checksumOf(previous === undefined ? database.getBinaryFast(key) : previous.stored))
      this.#pending[number]?.set(key, operation)
    }
  }

  /** Reads now see these operations. */
  committed(operations: readonly Operation[]): void {
    for (const operation of operations) {
      const pending = this.#pending[this.#databases.indexOf(operation.database)]
      if (pending?.get(operation.key) === operation) pending.delete(operation.key)
    }
  }

  /** The record that covers everything added so far. */
  encode(unit: number): Uint8Array {
    return encodeDigests({ ...this.#current(), unit })
  }

  #current(): Digests {
    return (this.#digests ??= readDigests(this.#state))
  }
}
