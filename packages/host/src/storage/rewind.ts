/** Rewinds a stopped member's tables to an intact checkpoint. No write is lost, because the member replays its log on startup. */
import { type EngineFiles, findRewind, type Rewind, rewind } from '@balsa/engine/internal'
import type { FileSystem } from '@balsa/raft'
import { nullIfDamaged, type StoreOptions } from '@balsa/raft/internal'
import { openUnconverted } from '../legacy/conversion.js'
import { tablesIn } from './engine-files.js'

/** Finds an intact checkpoint from which the log can be replayed. Returns null if there is none or the log is corrupt. Changes nothing. */
export async function planRewind(files: EngineFiles, log: StoreOptions): Promise<Rewind | null> {
  const unconverted = await openUnconverted(files).catch(nullIfDamaged)
  // If an LMDB file (the old storage format) has newer data than the engine, the member converts that file on startup. The result replaces
  // the current checkpoint, so a rewind would have no effect.
  if (unconverted !== null) return unconverted.close().then(() => null)
  return findRewind(files, log)
}

/** Rewinds the tables to an intact checkpoint. Returns whether it did or, with `dryRun`, whether it could. */
export async function rewindTables(
  dataDir: string,
  { fileSystem, dryRun = false }: { readonly fileSystem?: FileSystem; readonly dryRun?: boolean } = {},
): Promise<boolean> {
  const files = tablesIn(dataDir, fileSystem)
  const log = { ...files, directory: dataDir }
  const plan = await planRewind(files, log)
  if (plan !== null && !dryRun) await rewind(files, log, plan)
  return plan !== null
}
