import { BalsaError } from '@balsa/util/internal'
import type { AppliedCommand } from '../ports/state-machine.js'
import { isDamage } from './files.js'
import { readableTail } from './readable-tail.js'
import { asIndex, type Entry, EntryType, plainBytes } from '../base/types.js'
import { IDENTITY_NAME } from '../log/identity-file.js'
import { readEntriesFromDisk } from '../log/log-reader.js'
import { type ReadStore, readStore, type StoreOptions } from '../log/survey.js'

const BATCH_BYTES = 1024 * 1024

/**
 * The commands after `index` in the log of a stopped member, committed or not. Changes nothing.
 * @throws CORRUPT or MISSING_SEGMENT if the log is damaged or does not continue from `index`.
 */
export async function* commandsAfter(store: StoreOptions, index: number): AsyncGenerator<AppliedCommand, void> {
  let read: ReadStore
  try {
    if (!(await store.fileSystem.exists(`${store.directory}/${IDENTITY_NAME}`)))
      throw new BalsaError('CORRUPT', `${store.directory} has no identity file`)
    read = await readStore(store)
  } catch (error) {
    if (isDamage(error)) yield* commandsIn(await readableTail(store, index))
    throw error
  }
  const { log, logDirectory, snapshot } = read
  const lastIndex = asIndex(log.discard ? (snapshot?.meta.index ?? 0) : log.state.lastIndex)
  const files = { ...store, ...log.place, directory: logDirectory, names: await store.fileSystem.list(logDirectory) }
  for (let next = index + 1; next <= lastIndex;) {
    const entries = log.discard ? [] : await readEntriesFromDisk(files, asIndex(next), lastIndex, BATCH_BYTES)
    if (entries.length === 0) throw new BalsaError('CORRUPT', `the log in ${logDirectory} lacks entry ${next}`)
    yield* commandsIn(entries)
    next += entries.length
  }
}

function* commandsIn(entries: readonly Entry[]): Generator<AppliedCommand, void> {
  for (const { type, payload, ...place } of entries) if (type === EntryType.command) yield { ...place, command: plainBytes(payload) }
}
