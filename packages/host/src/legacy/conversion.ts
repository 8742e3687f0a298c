/**
 * Converts the LMDB file of an earlier release to the storage engine's format on startup.
 *
 * The LMDB file and the engine's files each hold a prefix of the committed log, so whichever has the higher applied index is used. That
 * covers a first upgrade, an interrupted conversion, and a second upgrade after a rollback. A conversion never changes the LMDB file.
 */
import { Engine, type EngineFiles, type EngineOptions, quarantineFiles, StoredState } from '@balsa/engine/internal'
import { isDamage } from '@balsa/raft/internal'
import { invariant } from '@balsa/util/internal'
import type { DiskBackendOptions } from '../storage/disk-options.js'
import { LmdbDirectory } from './lmdb/lmdb-directory.js'
import { LmdbReader } from './lmdb/lmdb-reader.js'

/** The fraction of the reported conversion progress that verification accounts for. */
const VERIFY_SHARE = 0.25

/**
 * Opens the LMDB file if it is ahead of the engine, and otherwise returns null. Changes nothing. @throws CORRUPT, NEWER_VERSION or
 * IO_ERROR.
 */
export async function openUnconverted(files: EngineFiles): Promise<LmdbReader | null> {
  let reader: LmdbReader
  try {
    const directory = new LmdbDirectory(files)
    const name = await directory.current()
    if (name === null) return null
    reader = await LmdbReader.open(files.fileSystem, directory.path(name))
  } catch (error) {
    // If the engine has a state, ignore a corrupt LMDB file: it was probably kept only for a rollback. Should the engine's state be too
    // old, the replica reports that later.
    if (isDamage(error) && (await engineIndex(files)) > 0) return null
    throw error
  }
  let isAhead = false
  try {
    isAhead = reader.appliedIndex > (await engineIndex(files))
    return isAhead ? reader : null
  } finally {
    if (!isAhead) await reader.close()
  }
}

/** The engine's applied index, or -1 if it has stored nothing. */
async function engineIndex(files: EngineFiles): Promise<number> {
  const stored = await StoredState.open(files)
  await stored?.close()
  return stored === null || (stored.appliedIndex === 0 && stored.usedBytes === 0) ? -1 : stored.appliedIndex
}

export async function openConverted(
  options: EngineOptions,
  { onConverting, onVerified }: Pick<DiskBackendOptions, 'onConverting' | 'onVerified'> = {},
): Promise<Engine> {
  const reader = await openUnconverted(options)
  if (reader === null) return Engine.open(options)
  let engine: Engine | undefined
  try {
    const startMs = performance.now()
    onConverting?.(0)
    const contents = await reader.verify((bytes, totalBytes) => onConverting?.((VERIFY_SHARE * bytes) / (totalBytes + 1)))
    onVerified?.({ ...contents, ms: performance.now() - startMs, occasion: 'start' })
    engine = await openEmptied(options)
    await reader.copyTo(engine, (bytes, totalBytes) => onConverting?.(VERIFY_SHARE + ((1 - VERIFY_SHARE) * bytes) / (totalBytes + 1)))
    invariant(engine.durableIndex === reader.appliedIndex, 'a conversion ends when the whole state is durable')
    onConverting?.(1)
    return engine
  } catch (error) {
    await engine?.close({ flush: false })
    throw error
  } finally {
    await reader.close()
  }
}

/** Opens the engine and empties it. Engine files from before a rollback are obsolete, and must not take space or fail the conversion. */
async function openEmptied(options: EngineOptions): Promise<Engine> {
  const engine = await Engine.open(options).catch(async (error: unknown) => {
    if (!isDamage(error)) throw error
    await quarantineFiles(options)
    return Engine.open(options)
  })
  try {
    if (engine.usedBytes > 0) await engine.replace().commit(0)
    return engine
  } catch (error) {
    await engine.close({ flush: false })
    throw error
  }
}
