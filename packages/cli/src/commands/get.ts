import type { EntriesOptions, KeyValue, KeyValueStore, Selection } from '@balsa/kv'
import type { ReadMode } from '@balsa/machine/internal'
import { escapeControl } from '@balsa/server/internal'
import { displayLines, type Encoding, type EncodingFlags, encodingOf } from '../bytes.js'
import { entryJson, entryLines, entryTable } from '../entries.js'
import { EXIT, type ExitCode, type Io, tableWidth } from '../io.js'
import { type CommonFlags, type CommonOptions, commonOptions } from '../options.js'
import { json } from '../output.js'
import { type ReadFlags, readModeOf } from '../read-mode.js'
import { isRange, keyOf, type SelectionFlags, selectionOf, wholeNumber } from '../selection.js'
import { withStore } from '../store.js'
import { UsageError } from '../text.js'

export interface GetFlags extends CommonFlags, EncodingFlags, ReadFlags, SelectionFlags {
  readonly rev?: string
  readonly limit?: string
  readonly keysOnly?: boolean
  readonly count?: boolean
  readonly descending?: boolean
  readonly ttl?: boolean
}

export async function get(keyText: string, flags: GetFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const encoding = encodingOf(flags)
  const mode = readModeOf(flags)
  const revision = wholeNumber(flags.rev, '--rev')
  const at = revision === undefined ? {} : { revision }
  const isListing = isRange(flags) || flags.count === true || flags.keysOnly === true || flags.limit !== undefined
  if (flags.ttl === true && (isListing || revision !== undefined || mode.consistency !== 'linearizable'))
    throw new UsageError('--ttl reads the current state of one key, so it takes no range, --rev or --consistency')
  if (isListing) return getRange(selectionOf(keyText, flags, encoding), { ...mode, ...at }, flags, options, io)
  const key = keyOf(keyText, encoding)
  const found = await withStore(options, (store) => (flags.ttl === true ? store.getWithTtl(key) : store.get(key, { ...mode, ...at })))
  if (found === null) {
    io.err(`balsactl get: key ${escapeControl(keyText)} not found\n`)
    return EXIT.notFound
  }
  await print(found, encoding, options, io)
  return EXIT.ok
}

async function print(
  found: KeyValue & { readonly remainingMs?: number },
  encoding: Encoding,
  { output }: CommonOptions,
  io: Io,
): Promise<void> {
  const { revision, ageMs, remainingMs } = found
  const ttl = remainingMs === undefined ? {} : { remainingMs: Number.isFinite(remainingMs) ? remainingMs : null }
  if (output === 'json') return io.out(json({ ...entryJson(found, encoding), revision, ageMs, ...ttl }))
  if (remainingMs !== undefined) return io.out(Number.isFinite(remainingMs) ? `${(remainingMs / 1000).toFixed(1)}s\n` : 'never\n')
  if (output === 'table') return io.out(entryTable([found], encoding, tableWidth(io)))
  // A pipe or file receives the raw bytes. For a terminal, control characters are escaped.
  const bytes = encoding === 'text' && !io.stdoutIsTerminal ? found.value : Buffer.from(displayLines(found.value, encoding))
  await io.out(Buffer.concat([bytes, Buffer.from('\n')]))
}

type RangeRead = ReadMode & Pick<EntriesOptions, 'revision'>

async function getRange(selection: Selection, read: RangeRead, flags: GetFlags, options: CommonOptions, io: Io): Promise<ExitCode> {
  const limit = wholeNumber(flags.limit, '--limit')
  const cut: EntriesOptions = {
    ...read,
    keysOnly: flags.keysOnly ?? false,
    ...(flags.descending === true ? { order: 'descending' } : {}),
    ...(limit === undefined ? {} : { limit }),
  }
  return withStore(options, async (store) => {
    if (flags.count === true) return printCount(store, selection, read, options, io)
    if (options.output === 'plain') return printLines(store, selection, cut, encodingOf(flags), io)
    return printAll(store, selection, cut, encodingOf(flags), options, io)
  })
}

async function printCount(
  store: KeyValueStore,
  selection: Selection,
  read: RangeRead,
  { output }: CommonOptions,
  io: Io,
): Promise<ExitCode> {
  const { count, revision } = await store.range(selection, { ...read, countOnly: true })
  await io.out(output === 'json' ? json({ count, revision }) : `${count}\n`)
  return EXIT.ok
}

/** Prints one tab-separated key and value per line. Reads page by page, so the range can be of any size. */
async function printLines(store: KeyValueStore, selection: Selection, cut: EntriesOptions, encoding: Encoding, io: Io): Promise<ExitCode> {
  for await (const entry of store.entries(selection, cut)) {
    await io.out(entryLines([entry], encoding, cut.keysOnly))
    if (!io.hasReader()) break
  }
  return EXIT.ok
}

async function printAll(
  store: KeyValueStore,
  selection: Selection,
  cut: EntriesOptions,
  encoding: Encoding,
  { output }: CommonOptions,
  io: Io,
): Promise<ExitCode> {
  const entries: KeyValue[] = []
  for await (const entry of store.entries(selection, cut)) entries.push(entry)
  const keysOnly = cut.keysOnly ?? false
  if (output === 'table') await io.out(entryTable(entries, encoding, tableWidth(io), keysOnly))
  else {
    const revision = entries[0]?.revision ?? cut.revision ?? null
    await io.out(json({ entries: entries.map((entry) => entryJson(entry, encoding, keysOnly)), revision }))
  }
  return EXIT.ok
}
