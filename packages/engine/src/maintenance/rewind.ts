/** Rewinds a stopped member's tables to an intact checkpoint. No write is lost, because the member replays its log on startup. */
import { KvStateMachine } from '@balsa/machine/internal'
import { asIndex, type AppliedCommand } from '@balsa/raft'
import { commandsAfter, nullIfDamaged, type StoreOptions, surveyStore } from '@balsa/raft/internal'
import type { EngineFiles } from '../context.js'
import { Engine } from '../engine.js'
import type { Manifest } from '../files/manifest.js'
import { firstIntact, listCheckpoints, rewindTo } from './checkpoints.js'

export interface Rewind {
  readonly checkpoint: Manifest
  /** The index of the log's snapshot. To start, the member needs tables at this index or later. */
  readonly snapshotIndex: number
}

/** Finds an intact checkpoint from which the log can be replayed. Returns null if there is none or the log is corrupt. Changes nothing. */
export async function findRewind(files: EngineFiles, log: StoreOptions): Promise<Rewind | null> {
  const survey = await surveyStore(log).catch(nullIfDamaged)
  const checkpoints = await listCheckpoints(files)
  // Never rewind tables that are ahead of the log, because they hold the only copy of their last writes.
  if (survey === null || !survey.holdsData || checkpoints.some(({ appliedIndex }) => appliedIndex > survey.lastIndex)) return null
  const continued = checkpoints.filter(({ appliedIndex }) => appliedIndex >= (survey.baseIndex ?? survey.snapshotIndex))
  const checkpoint = await firstIntact(files, continued)
  return checkpoint === null ? null : { checkpoint, snapshotIndex: survey.snapshotIndex }
}

export async function rewind(files: EngineFiles, log: StoreOptions, { checkpoint, snapshotIndex }: Rewind): Promise<void> {
  await rewindTo(files, checkpoint)
  if (checkpoint.appliedIndex >= snapshotIndex) return
  const engine = await Engine.open(files)
  try {
    await replay(engine, commandsAfter(log, checkpoint.appliedIndex), snapshotIndex)
  } finally {
    await engine.close()
  }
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
