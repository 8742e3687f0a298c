/** The two repairs that discard files: rebuilding the state from the local log, and starting over with an empty log. */
import { invariant } from '@balsa/util/internal'
import { DEFAULT_SEGMENT_BYTES, createLog } from '../log/durable-storage.js'
import { type ResetPoint, writeIdentity } from '../log/identity-file.js'
import { recoverLog } from '../log/recovery.js'
import { isSegmentName } from '../log/segment.js'
import { readSnapshotState } from '../log/snapshot-file.js'
import { isSnapshotName } from '../log/snapshot-store.js'
import { SparePool } from '../log/spare-pool.js'
import { readStore } from '../log/survey.js'
import { withFile } from '../ports/with-file.js'
import { type MemberFiles, nullIfDamaged, quarantine, removeQuarantined } from './files.js'

/** A snapshot up to this size is assumed to be only a reference to the durable state. A wrong guess just selects a slower repair. */
const MAX_REFERENCE_BYTES = 32

export interface RebuildOptions {
  /** Durably quarantines the state machine's own files, so that it opens empty. May be repeated after a crash. */
  quarantineState(): Promise<void>
  readonly segmentBytes?: number | undefined
}

/** Returns the local source for rebuilding the state: a complete snapshot, or a log that starts at index 1. Null if neither exists. */
export async function findRebuildSource(files: MemberFiles): Promise<'snapshot' | 'log' | null> {
  const { fileSystem, logDirectory: directory } = files
  if ((await verifySnapshot(files).catch(nullIfDamaged)) === true) return 'snapshot'
  const log = await recoverLog({ ...files, directory, cacheBytes: 0, snapshot: null }, await fileSystem.list(directory)).catch(
    nullIfDamaged,
  )
  return log === null ? null : 'log'
}

/** Reads the log and the whole snapshot. Returns whether the snapshot holds the state. Throws CORRUPT, MISSING_SEGMENT (fatal). */
export async function verifySnapshot(files: MemberFiles): Promise<boolean> {
  const { snapshot } = await readStore(files)
  return snapshot !== null && holdsState(files, snapshot.path)
}

/** Verifies a snapshot file. Returns true if it contains the state, false if it only refers to it. Throws CORRUPT (fatal). */
export async function holdsState(files: MemberFiles, path: string): Promise<boolean> {
  return withFile(files.fileSystem.open(path, 'read'), async (handle) => {
    let bytes = 0
    for await (const chunk of readSnapshotState(handle, files.crc32)) bytes += chunk.length
    return bytes > MAX_REFERENCE_BYTES
  })
}

/**
 * Quarantines the state if the next startup can rebuild it. Returns whether it did.
 *
 * Safety: the term, the vote and every log entry stay as they are, and the state is a function of the log.
 */
export async function rebuildState(files: MemberFiles, options: RebuildOptions): Promise<boolean> {
  const source = await findRebuildSource(files)
  if (source === null) return false
  await options.quarantineState()
  if (source === 'log') await quarantine(files.fileSystem, files.home, isSnapshotName)
  return true
}

/**
 * Replaces state, snapshots and log by an empty log at `point`, which a Fence has produced.
 *
 * Safety: the identity file records the point before any file is touched. While it says `reset` no version opens the log, and this
 * function runs again. While it says `catchUp` the log opens only with the vote floor.
 */
export async function resetLog(files: MemberFiles, point: ResetPoint, options: RebuildOptions): Promise<void> {
  const { fileSystem, directory, home, logDirectory, identity, crc32 } = files
  const { segmentBytes = DEFAULT_SEGMENT_BYTES } = options
  const { term, leader } = point
  invariant(term > 0 && leader !== identity.memberId, 'a log is reset only into the term of another leader', { term, leader })
  const begun = identity.repair?.stage === 'reset' ? identity.repair : point
  invariant(begun.term === term && begun.leader === leader, 'an interrupted reset continues at its recorded point', {
    term,
    begun: begun.term,
  })
  if (identity.repair?.stage !== 'reset') for (const each of new Set([home, logDirectory])) await removeQuarantined(fileSystem, each)
  await writeIdentity(fileSystem, directory, { ...identity, repair: { ...point, stage: 'reset' } }, crc32)
  await options.quarantineState()
  await quarantine(fileSystem, home, isSnapshotName)
  await quarantine(fileSystem, logDirectory, isSegmentName)
  const spares = new SparePool(fileSystem, logDirectory, segmentBytes)
  await spares.removeLeftovers(await fileSystem.list(logDirectory))
  const { writer } = await createLog(
    {
      ...files,
      directory: logDirectory,
      incarnation: identity.incarnation,
      segmentBytes,
      spares,
      baseConfiguration: () => point.configuration,
    },
    { term: point.term, votedFor: point.leader },
  )
  await writer.close()
  await writeIdentity(fileSystem, directory, { ...identity, repair: { ...point, stage: 'catchUp' } }, crc32)
}
