/** Rewinds a stopped member's tables to an intact checkpoint. No write is lost, because the member replays its log on startup. */
import { Engine, type EngineFiles, firstIntact, listCheckpoints, type Manifest, rewindTo } from '@balsa/engine/internal'
import { KvStateMachine } from '@balsa/kv'
import { asIndex, type AppliedCommand, type FileSystem, type StoreOptions, surveyStore } from '@balsa/raft'
import { commandsAfter, nullIfDamaged } from '@balsa/raft/internal'
import { openUnconverted } from '../legacy/conversion.js'
import { tablesIn } from './engine-files.js'
import { thenClose } from './then-close.js'

export interface Rewind {
  readonly checkpoint: Manifest
  /** The index of the log's snapshot. To start, the member needs tables at this index or later. */
  readonly snapshotIndex: number
}

/** Finds an intact checkpoint from which the log can be replayed. Returns null if there is none or the log is corrupt. Changes nothing. */
export async function planRewind(files: EngineFiles, log: StoreOptions): Promise<Rewind | null> {
  const unconverted = await openUnconverted(files).catch(nullIfDamaged)
  // If an LMDB file (the old storage format) has newer data than the engine, the member converts that file on startup. The result replaces
  // the current checkpoint, so a rewind would have no effect.
  if (unconverted !== null) return unconverted.close().then(() => null)
  const survey = await surveyStore(log).catch(nullIfDamaged)
  const checkpoints = await listCheckpoints(files)
  // Never rewind tables that are ahead of the log, because they hold the only copy of their last writes.
  if (survey === null || !survey.holdsData || checkpoints.some(({ appliedIndex }) => appliedIndex > survey.lastIndex)) return null
  const continued = checkpoints.filter(({ appliedIndex }) => appliedIndex >= (survey.baseIndex ?? survey.snapshotIndex))
  const checkpoint = await firstIntact(files, continued)
  return checkpoint === null ? null : { checkpoint, snapshotIndex: survey.snapshotIndex }
}

/** Rewinds the tables to an intact checkpoint. Returns whether it did or, with `dryRun`, whether it could. */
export async function rewindTables(
  dataDir: string,
  { fileSystem, dryRun = false }: { readonly fileSystem?: FileSystem; readonly dryRun?: boolean } = {},
): Promise<boolean> {
  const files = tablesIn(dataDir, fileSystem)
  const log = { ...files, directory: dataDir }
  const plan = await planRewind(files, log)
  if (plan === null || dryRun) return plan !== null
  const { checkpoint, snapshotIndex } = plan
  await rewindTo(files, checkpoint)
  if (checkpoint.appliedIndex < snapshotIndex) {
    const engine = await Engine.open(files)
    await thenClose(replay(engine, commandsAfter(log, checkpoint.appliedIndex), snapshotIndex), engine)
  }
  return true
}

/** Applies the log up to `snapshotIndex`. That is safe, because entries up to a snapshot are committed. */
async function replay(engine: Engine, commands: AsyncIterable<AppliedCommand>, snapshotIndex: number): Promise<void> {
  const machine = new KvStateMachine({ backend: engine })
  for await (const command of commands) {
    if (command.index > snapshotIndex) break
    machine.applyAtOnce([command])
    await engine.ready()
  }
  await machine.durable?.flush(asIndex(snapshotIndex))
}
