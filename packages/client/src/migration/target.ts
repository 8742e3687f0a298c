/**
 * Writes changes to the target, each batch in one transaction with the progress record. A transaction succeeds only if the stored record
 * was written by the previous transaction. So pipelined transactions take effect in order and exactly once, even if responses are lost.
 */
import { bytesEqual, keyToString } from '@balsa/machine/internal'
import { type Compare_CompareResult, KVService, type CompareInit, type PutRequestInit, type RequestOpInit } from '@balsa/proto/etcdserverpb'
import { BalsaError } from '@balsa/raft'
import type { EtcdClient } from '../etcd/etcd-client.js'
import { explainDenial } from './denial.js'
import { decodeProgress, encodeProgress, type ProgressRecord, PROGRESS_KEY } from './progress-record.js'

const { DeleteRange, Put, Range, Txn } = KVService.methods

/** etcd's limit on operations per transaction, minus one for the progress record. */
const MAX_CHANGES = 127
/** The size limit of a transaction's changes, unless a single pair is larger. It leaves ample headroom below the servers' limit. */
const MAX_BYTES = 1024 * 1024
/** The maximum number of transactions in flight. */
const WINDOW = 32
const EQUAL: Compare_CompareResult = 0
/** The maximum number of bytes of a key that an error message shows. */
const SHOWN_KEY_BYTES = 100
const PROGRESS_KEY_TEXT = `the key ${keyToString(PROGRESS_KEY)}, which holds the migration's progress`

/** A put, or a deletion if `put` is null. */
export interface Change {
  readonly key: Uint8Array
  readonly put: Omit<PutRequestInit, 'key'> | null
}

/** The changes of one source revision. */
export interface Step {
  readonly revision: number
  readonly changes: readonly Change[]
  /** Set if no later step is available yet, so that this step is written without waiting for a full batch. */
  readonly urgent?: boolean
}

type Outcome = 'done' | 'notInOrder' | BalsaError

interface Batch {
  readonly changes: readonly Change[]
  readonly record: ProgressRecord
  readonly value: Uint8Array
  /** The progress record that the transaction expects, or null if it expects none. */
  readonly before: Uint8Array | null
  outcome: Promise<Outcome>
}

type Written = (changes: number) => void

export class Target {
  readonly #client: EtcdClient
  readonly #batch: number
  /** The latest progress record known to be in the target. */
  #record: ProgressRecord
  /** The stored bytes of the progress record, or null if there is none. */
  #present: Uint8Array | null
  /** The unconfirmed transactions, in the order sent. */
  #sent: Batch[] = []

  private constructor(client: EtcdClient, record: ProgressRecord, present: Uint8Array | null, batch: number) {
    this.#client = client
    this.#record = record
    this.#present = present
    this.#batch = batch
  }

  /** `batch` is how many source revisions may share one target revision. */
  static async open(
    client: EtcdClient,
    fresh: ProgressRecord,
    batch: number,
  ): Promise<{ readonly target: Target; readonly found: ProgressRecord | null }> {
    const { kvs } = await client.call(Range, { key: PROGRESS_KEY }).catch((error: unknown) => {
      throw explainDenial(error, 'target', `read and write ${PROGRESS_KEY_TEXT}`)
    })
    const [pair] = kvs
    if (pair === undefined) return { target: new Target(client, fresh, null, batch), found: null }
    const found = decodeProgress(pair.value)
    return { target: new Target(client, { ...fresh, step: found.step }, pair.value, batch), found }
  }

  get revision(): number {
    return this.#record.revision
  }

  /** Sets the source revision to resume from. The next transaction stores it. */
  startAt(revision: number): void {
    this.#record = { ...this.#record, revision }
  }

  /**
   * Writes the steps in order, each at its own revision unless `batch` allows sharing. Calls `written` for each confirmed transaction.
   * Throws INVALID if another migration is writing to the target.
   */
  async write(steps: AsyncIterable<Step> | Iterable<Step>, written: Written = () => undefined): Promise<void> {
    await this.recover()
    let waiting: Change[] = []
    let bytes = 0
    let revisions = 0
    let last = this.#record.revision
    const flush = async (): Promise<void> => {
      if (waiting.length > 0) await this.#send(waiting, last, written)
      waiting = []
      bytes = 0
      revisions = 0
    }
    for await (const { revision, changes, urgent = false } of steps) {
      for (const change of changes) {
        const size = change.key.length + (change.put?.value?.length ?? 0)
        // Split a revision that does not fit into one transaction. The progress record advances only with its last part.
        if (waiting.length >= MAX_CHANGES || bytes + size > MAX_BYTES || waiting.some(({ key }) => bytesEqual(key, change.key)))
          await flush()
        waiting.push(change)
        bytes += size
      }
      last = revision
      revisions += 1
      if (revisions >= this.#batch || urgent) await flush()
      if (urgent) await this.#settle(0, written)
    }
    await flush()
    await this.#settle(0, written)
  }

  /** Advances the progress record without changing any keys. */
  async recordProgress(revision: number): Promise<void> {
    if (revision <= this.#record.revision && this.#present !== null) return
    await this.#send([], revision, () => undefined)
    await this.#settle(0, () => undefined)
  }

  /** Deletes the progress record. */
  async finish(): Promise<void> {
    await this.#client.call(DeleteRange, { key: PROGRESS_KEY }, { repeatable: true })
    this.#present = null
  }

  /** After an error, finds out which pending transactions were applied, and discards the rest. */
  async recover(): Promise<void> {
    if (this.#sent.length === 0) return
    await this.#confirm()
    this.#sent = []
  }

  async #send(changes: readonly Change[], revision: number, written: Written): Promise<void> {
    const before = this.#sent.at(-1)
    const last = before?.record ?? this.#record
    const record: ProgressRecord = { ...last, revision: Math.max(revision, last.revision), step: last.step + 1 }
    const batch = { changes, record, value: encodeProgress(record), before: before?.value ?? this.#present }
    this.#sent.push({ ...batch, outcome: this.#try(batch) })
    await this.#settle(WINDOW - 1, written)
  }

  /** Waits until at most `maxInFlight` transactions are in flight. */
  async #settle(maxInFlight: number, written: Written): Promise<void> {
    while (this.#sent.length > maxInFlight) {
      const [oldest] = this.#sent
      if (oldest === undefined) return
      if ((await oldest.outcome) === 'done') this.#done(1, written)
      else await this.#retryInOrder(written)
    }
  }

  #done(count: number, written: Written): void {
    for (const { record, value, changes } of this.#sent.splice(0, count)) {
      this.#record = record
      this.#present = value
      written(changes.length)
    }
  }

  /** Resends a failed transaction and its successors, which have failed too, one at a time. */
  async #retryInOrder(written: Written): Promise<void> {
    await this.#confirm(written)
    for (let batch = this.#sent[0]; batch !== undefined; batch = this.#sent[0]) {
      let outcome = await this.#try(batch)
      const [only] = batch.changes
      if (outcome instanceof BalsaError && outcome.code === 'TOO_LARGE' && batch.changes.length === 1 && only !== undefined) {
        // Write the pair and the progress record separately: a pair at the server's size limit leaves no space for the record.
        if (only.put !== null) await this.#putAlone(only.key, only.put)
        outcome = await this.#try({ ...batch, changes: [] })
      }
      if (outcome instanceof BalsaError) throw explainDenial(outcome, 'target', `write both the migrated keys and ${PROGRESS_KEY_TEXT}`)
      if (outcome === 'notInOrder') throw concurrentMigration()
      this.#done(1, written)
    }
  }

  async #putAlone(key: Uint8Array, put: Omit<PutRequestInit, 'key'>): Promise<void> {
    try {
      await this.#client.call(Put, { ...put, key }, { repeatable: true })
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'TOO_LARGE') throw error
      const name = JSON.stringify(new TextDecoder().decode(key.subarray(0, SHOWN_KEY_BYTES)))
      const pair = `key ${name}${key.length > SHOWN_KEY_BYTES ? '...' : ''} of ${key.length} bytes, with a value of ${put.value?.length ?? 0}`
      throw new BalsaError('TOO_LARGE', `the target rejected the ${pair}: ${error.message}`, {
        hint: 'Make it smaller in the source, or delete it there; then run the same command again.',
        cause: error,
      })
    }
  }

  /** Waits for all transactions in flight, then reads the progress record to see which were applied. */
  async #confirm(written: Written = () => undefined): Promise<void> {
    const sent = this.#sent
    await Promise.all(sent.map(({ outcome }) => outcome))
    const { kvs } = await this.#client.call(Range, { key: PROGRESS_KEY })
    const present = kvs[0]?.value ?? null
    const newest = sent.findLastIndex(({ value }) => isSame(value, present))
    if (newest < 0 && !isSame(this.#present, present)) {
      this.#sent = []
      throw concurrentMigration()
    }
    this.#done(newest + 1, written)
  }

  /** Sends one transaction. Returns a BalsaError instead of throwing it. */
  async #try({ changes, value, before }: Omit<Batch, 'outcome'>): Promise<Outcome> {
    const record = { key: PROGRESS_KEY, result: EQUAL } as const
    const condition: CompareInit =
      before === null
        ? { ...record, target: 1, targetUnion: { case: 'createRevision', value: 0 } }
        : { ...record, target: 3, targetUnion: { case: 'value', value: before } }
    try {
      const { succeeded, responses } = await this.#client.call(
        Txn,
        {
          compare: [condition],
          success: [...changes.map(operationOf), { request: { case: 'requestPut', value: { key: PROGRESS_KEY, value } } }],
          failure: [{ request: { case: 'requestRange', value: { key: PROGRESS_KEY } } }],
        },
        { repeatable: true },
      )
      const response = responses[0]?.response
      const [present] = response?.case === 'responseRange' ? response.value.kvs : []
      // If the record is already this transaction's, an earlier attempt succeeded and its response was lost.
      return succeeded || isSame(value, present?.value ?? null) ? 'done' : 'notInOrder'
    } catch (error) {
      if (error instanceof BalsaError) return error
      throw error
    }
  }
}

const concurrentMigration = (): BalsaError =>
  new BalsaError('INVALID', 'another migration is writing to the target, or its progress key was changed', {
    hint: 'Stop the other migration, then run the command again to resume.',
  })

const isSame = (a: Uint8Array | null, b: Uint8Array | null): boolean => (a === null || b === null ? a === b : bytesEqual(a, b))

const operationOf = ({ key, put }: Change): RequestOpInit => ({
  request: put === null ? { case: 'requestDeleteRange', value: { key } } : { case: 'requestPut', value: { ...put, key } },
})
