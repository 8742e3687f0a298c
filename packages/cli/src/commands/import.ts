import { statSync } from 'node:fs'
import { type KeyValueStore, MAX_REQUEST_BYTES } from '@balsa/kv'
import { DEFAULT_TXN_OPERATIONS, keyToString } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { ImportLeases } from '../import-leases.js'
import { type ImportRecord, parseRecord } from '../import-record.js'
import { inputLines, sourceName } from '../input.js'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { type CommonFlags, type CommonOptions, commonOptions } from '../options.js'
import { json } from '../output.js'
import { withStatusLine } from '../status-line.js'
import { overEtcd, withStore } from '../store.js'
import { UsageError } from '../text.js'

/** The longest input line. It has room for the largest value even if every byte is escaped. */
const MAX_LINE_LENGTH = 64 * 1024 * 1024
const BATCH_BYTES = 512 * 1024

/** Streams JSON Lines into the store, in their order. */
export async function importKeys(file: string, flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const { imported, expired } = await withStatusLine(io, 'importing', async (_io, report) => {
    let total = 0
    let oversized: ImportRecord | undefined
    // Validate a regular file before writing, so that a bad line leaves the store untouched. A pipe cannot be read twice.
    if (file !== '-' && !file.startsWith('/dev/') && statSync(file, { throwIfNoEntry: false })?.isFile() === true)
      for await (const batch of batchesOf(file, io)) {
        for (const record of batch)
          if (sizeOf(record) > (oversized === undefined ? MAX_REQUEST_BYTES : sizeOf(oversized))) oversized = record
        report(`${(total += batch.length)} keys checked`)
      }
    if (oversized !== undefined) await requireAccepted(oversized, options)
    return withStore(options, async (store) => {
      const writer = new BatchWriter(store, options)
      try {
        for await (const batch of batchesOf(file, io)) {
          await writer.write(batch)
          report(`${writer.written}${total === 0 ? '' : ` of ${total}`} keys`)
        }
        return { imported: writer.written, expired: writer.expired }
      } catch (cause) {
        if (writer.written === 0) throw cause
        // Report OUTCOME_UNKNOWN, because the original error's exit code would imply that nothing was written.
        throw new BalsaError('OUTCOME_UNKNOWN', `stopped after importing ${writer.written} keys: ${messageOf(cause)}`, { cause })
      }
    })
  })
  const skipped = expired === 0 ? '' : `, skipped ${expired} that had expired`
  const text = `imported ${imported} ${imported === 1 ? 'key' : 'keys'}${skipped}\n`
  await io.out(options.output === 'json' ? json({ imported, ...(expired > 0 && { expired }) }) : text)
  return EXIT.ok
}

const sizeOf = ({ key, value }: ImportRecord): number => key.length + value.length

/** Throws if the record exceeds the cluster's request limit. Sends it in a transaction branch that never runs, so nothing is written. */
async function requireAccepted({ key, value }: ImportRecord, options: CommonOptions): Promise<void> {
  try {
    const failure = [{ type: 'put', key, value }] as const
    await withStore(overEtcd(options), (store) => store.transaction({ success: [], failure }))
  } catch (error) {
    if (!(error instanceof BalsaError) || error.code !== 'TOO_LARGE') throw error
    throw new UsageError(
      `the key ${JSON.stringify(Buffer.from(key).toString('utf8', 0, 100))} and its value have ${key.length + value.length} bytes, more than the cluster's --max-request-bytes`,
    )
  }
}

/** Yields the records in batches that each fit one transaction. A repeated key starts a new batch: a transaction cannot write it twice. */
async function* batchesOf(file: string, io: Io): AsyncGenerator<ImportRecord[]> {
  const batch = new Map<string, ImportRecord>()
  let [number, bytes] = [0, 0]
  for await (const line of inputLines(file, io.stdin, MAX_LINE_LENGTH)) {
    number++
    if (line.trim() === '') continue
    const record = recordAt(line.trim(), `${sourceName(file)}: line ${number}`)
    const [key, size] = [keyToString(record.key), sizeOf(record)]
    if (batch.has(key) || batch.size >= DEFAULT_TXN_OPERATIONS || (bytes > 0 && bytes + size > BATCH_BYTES)) {
      yield [...batch.values()]
      batch.clear()
      bytes = 0
    }
    batch.set(key, record)
    bytes += size
  }
  if (batch.size > 0) yield [...batch.values()]
}

function recordAt(line: string, place: string): ImportRecord {
  try {
    return parseRecord(line)
  } catch (error) {
    throw new UsageError(`${place}: ${messageOf(error)}`)
  }
}

/** Shortens the TTL of a record to the time until its `expiresAt`. Null if that time has passed. */
function withTimeLeft(record: ImportRecord, nowMs: number): ImportRecord | null {
  const { ttlMs, expiresAtMs } = record
  if (ttlMs === null || expiresAtMs === null) return record
  return expiresAtMs <= nowMs ? null : { ...record, ttlMs: Math.min(ttlMs, expiresAtMs - nowMs) }
}

class BatchWriter {
  written = 0
  expired = 0
  readonly #store: KeyValueStore
  readonly #options: CommonOptions
  readonly #leases: ImportLeases

  constructor(store: KeyValueStore, options: CommonOptions) {
    this.#options = options
    this.#store = store
    this.#leases = new ImportLeases(store)
  }

  async write(all: readonly ImportRecord[]): Promise<void> {
    const records = all.flatMap((record) => withTimeLeft(record, Date.now()) ?? [])
    this.expired += all.length - records.length
    if (records.length === 0) return
    const putOf = async (record: ImportRecord) =>
      ({ type: 'put', key: record.key, value: record.value, ...(await this.#leases.expiryOf(record)) }) as const
    const success = await Promise.all(records.map(putOf))
    const only = success.length === 1 ? success[0] : undefined
    try {
      // Send a single record without a lease as a plain put: the largest values do not fit in a transaction.
      const send = (store: KeyValueStore): Promise<unknown> =>
        only?.lease === 0n ? store.put(only.key, only.value) : store.transaction({ success })
      await (records.some((record) => sizeOf(record) > MAX_REQUEST_BYTES) ? withStore(overEtcd(this.#options), send) : send(this.#store))
      this.written += records.length
    } catch (error) {
      const code = error instanceof BalsaError ? error.code : null
      // Retry in halves if a lease expired during the import, or if the server's limits are lower than the default.
      const mayFitInHalves = only === undefined && (code === 'TOO_MANY_OPERATIONS' || code === 'TOO_LARGE')
      if (code !== 'LEASE_NOT_FOUND' && !mayFitInHalves) throw error
      // Replace a lease only once the batch is down to one record. A larger batch may also use live leases, which their keys must keep.
      if (only !== undefined) this.#leases.forget(records[0] as ImportRecord)
      const half = Math.ceil(records.length / 2)
      for (const part of [records.slice(0, half), records.slice(half)]) if (part.length > 0) await this.write(part)
    }
  }
}
