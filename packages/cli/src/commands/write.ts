import {
  type CompareFailed,
  type DeleteResult,
  type KeyMetadata,
  KeyValue,
  type KeyValueStore,
  type PutOptions,
  type PutResult,
  type Selection,
} from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'
import { escapeControl } from '@balsa/server/internal'
import { type Encoding, type EncodingFlags, encodingOf, readValue } from '../bytes.js'
import { entryJson, entryLines } from '../entries.js'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { parseLease } from '../leases.js'
import { type CommonFlags, type CommonOptions, commonOptions, readTtl } from '../options.js'
import { json, table } from '../output.js'
import { isRange, keyOf, type SelectionFlags, selectionOf, wholeNumber } from '../selection.js'
import { withStatusLine } from '../status-line.js'
import { withLargeWrite, withStore } from '../store.js'
import { UsageError } from '../text.js'

export interface WriteFlags extends CommonFlags, EncodingFlags {}

export interface PutFlags extends WriteFlags {
  readonly ifAbsent?: boolean
  readonly ifRevision?: string
  readonly ttl?: string
  readonly lease?: string
  readonly keepLease?: boolean
  readonly prev?: boolean
}

export interface DeleteFlags extends WriteFlags, SelectionFlags {
  readonly prev?: boolean
  readonly inPieces?: boolean
}

export async function put(keyText: string, valueText: string, flags: PutFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const encoding = encodingOf(flags)
  const how = putOptions(flags)
  const key = keyOf(keyText, encoding)
  const value = await readValue(valueText, encoding, io)
  const result = await withLargeWrite(options, (store) => conditionalPut(store, key, value, how))
  if (!('actual' in result)) {
    const conditional = flags.ifAbsent === true || flags.ifRevision !== undefined
    await report('OK', conditional ? { succeeded: true, ...result } : result, encoding, options, io)
    return EXIT.ok
  }
  if (options.output === 'json') await io.out(json(result))
  const actual = result.actual === null ? 'it does not exist' : `its revision is ${result.actual.modRevision}`
  io.err(`balsactl put: COMPARE_FAILED: key ${escapeControl(keyText)} is not as expected: ${actual}\nNothing was written.\n`)
  return EXIT.notFound
}

async function conditionalPut(
  store: KeyValueStore,
  key: Uint8Array,
  value: Uint8Array,
  how: PutOptions,
): Promise<PutResult | CompareFailed> {
  try {
    return await store.put(key, value, how)
  } catch (error) {
    if (!(error instanceof BalsaError) || error.code !== 'COMPARE_FAILED') throw error
    const actual = await store.get(key)
    const seen = { createRevision: actual?.createRevision ?? 0, modRevision: actual?.modRevision ?? 0, version: actual?.version ?? 0 }
    return { succeeded: false, revision: actual?.revision ?? 0, actual: actual === null ? null : seen }
  }
}

function putOptions(flags: PutFlags): PutOptions {
  if (flags.ifAbsent === true && flags.ifRevision !== undefined) throw new UsageError('--if-absent and --if-revision cannot be combined')
  if (flags.lease !== undefined && flags.keepLease === true) throw new UsageError('--lease and --keep-lease cannot be combined')
  if (flags.ttl !== undefined && (flags.lease !== undefined || flags.keepLease === true))
    throw new UsageError('--ttl cannot be combined with --lease or --keep-lease')
  const ifModRevision = wholeNumber(flags.ifRevision, '--if-revision')
  return {
    ifAbsent: flags.ifAbsent ?? false,
    keepLease: flags.keepLease ?? false,
    previous: flags.prev ?? false,
    ...(ifModRevision === undefined ? {} : { ifModRevision }),
    ...(flags.ttl === undefined ? {} : { ttlMs: readTtl(flags.ttl, '--ttl') }),
    ...(flags.lease === undefined ? {} : { lease: parseLease(flags.lease, '--lease') }),
  }
}

export async function append(keyText: string, valueText: string, flags: WriteFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const encoding = encodingOf(flags)
  const key = keyOf(keyText, encoding)
  const value = await readValue(valueText, encoding, io)
  await report('OK', await withStore(options, (store) => store.append(key, value)), encoding, options, io)
  return EXIT.ok
}

export async function del(keyText: string, flags: DeleteFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const encoding = encodingOf(flags)
  const selection = selectionOf(keyText, flags, encoding)
  const { prev: previous = false, inPieces = false } = flags
  if (previous && inPieces) throw new UsageError('--prev and --in-pieces cannot be combined')
  const { entries, ...result } = await withStore(options, (store) =>
    withStatusLine(io, 'deleting', (_io, progress) =>
      inPieces ? deleteInBatches(store, selection, progress) : store.delete(selection, { previous }),
    ),
  )
  await report(String(result.count), { ...result, ...(flags.prev === true ? { entries } : {}) }, encoding, options, io)
  if (result.deleted) return EXIT.ok
  io.err(`balsactl del: ${isRange(flags) ? 'no key found' : `key ${escapeControl(keyText)} not found`}\n`)
  return EXIT.notFound
}

const DELETE_BATCH_KEYS = 10_000

/**
 * Deletes a range in batches, each at its own revision. One large delete would stay in every member's memory until it is durable, and would
 * block other writes.
 */
async function deleteInBatches(store: KeyValueStore, selection: Selection, progress: (detail: string) => void): Promise<DeleteResult> {
  for (let count = 0; ;) {
    const { isLast, result } = await deleteBatch(store, selection).catch((cause: unknown) => {
      if (count === 0) throw cause
      // Report OUTCOME_UNKNOWN, because the original error's exit code would imply that nothing was deleted.
      throw new BalsaError('OUTCOME_UNKNOWN', `${count} keys are deleted; run it again for the rest: ${messageOf(cause)}`, { cause })
    })
    count += result.count
    progress(`${count} keys`)
    if (isLast) return { ...result, deleted: count > 0, count }
  }
}

async function deleteBatch(
  store: KeyValueStore,
  selection: Selection,
): Promise<{ readonly isLast: boolean; readonly result: DeleteResult }> {
  const { entries, more } = await store.range(selection, { keysOnly: true, limit: DELETE_BATCH_KEYS })
  const [first] = entries
  const last = entries.at(-1)
  const isLast = !more || first === undefined || last === undefined
  return { isLast, result: await store.delete(isLast ? selection : { from: first.key, to: Buffer.concat([last.key, Buffer.alloc(1)]) }) }
}

interface Written {
  readonly succeeded?: true
  readonly revision: number
  readonly previous: KeyMetadata | null
  readonly entries?: readonly KeyValue[]
}

/** Prints the result of a write. The plain format shows only a summary; JSON has all fields. */
async function report(plain: string, result: Written, encoding: Encoding, { output }: CommonOptions, io: Io): Promise<void> {
  const { entries, previous } = result
  if (output === 'json') {
    const before = previous instanceof KeyValue ? entryJson(previous, encoding) : previous
    const shown = entries === undefined ? {} : { entries: entries.map((entry) => entryJson(entry, encoding)) }
    return io.out(json({ ...result, previous: before, ...shown }))
  }
  if (output === 'table') {
    const columns = [{ title: 'RESULT' }, { title: 'REVISION', right: true }, { title: 'PREVIOUS', right: true }]
    return io.out(table(columns, [[plain, String(result.revision), previous === null ? '' : String(previous.modRevision)]]))
  }
  await io.out(`${plain}\n`)
  const shown = entries ?? (previous instanceof KeyValue ? [previous] : [])
  await io.out(entryLines(shown, encoding))
}
