/** Salvage on the files of a stopped member. The rules are in kv/salvage. */
import { Engine, type EngineFiles, StoredState } from '@balsa/engine/internal'
import { Salvage } from '@balsa/kv/internal'
import type { FileSystem } from '@balsa/raft'
import { commandsAfter, nullIfDamaged } from '@balsa/raft/internal'
import { openUnconverted } from './conversion.js'
import { tablesIn } from './engine-files.js'
import { Slice } from './slice.js'
import { thenClose } from './then-close.js'

/** Surveys the tables and keeps them open for `use`. Null if there are none. @throws CORRUPT if even their entries cannot be found. */
export async function withSalvage<Result>(files: EngineFiles, use: (salvage: Salvage) => Promise<Result>): Promise<Result | null> {
  const old = await openUnconverted(files)
  const tables = old ?? (await StoredState.open(files))
  if (tables === null) return null
  try {
    if (old?.check.state.isStaged === true) old.file.fail('it holds an interrupted batch, which only an intact file can complete')
    await old?.verify(undefined, { toleratesBadValues: true })
    const slice = new Slice()
    return await use(await Salvage.survey(tables, () => (slice.isOver ? slice.next() : null)))
  } finally {
    await tables.close()
  }
}

/** For a state whose entries are all readable: whether a start refuses it all the same, because a file is short. */
async function hasLostGarbage(files: EngineFiles): Promise<boolean> {
  const stored = await StoredState.open(files)
  return stored !== null && (await thenClose(stored.verify(), stored).catch(nullIfDamaged)) === null
}

/**
 * If only old revisions are damaged, rewrites the tables without them. Returns the revision to which that compacts the history, or null.
 * Only for the sole member of a cluster, because its state then differs from that of any peer.
 */
export async function dropDamagedHistory(
  dataDir: string,
  { fileSystem, dryRun = false }: { readonly fileSystem?: FileSystem; readonly dryRun?: boolean } = {},
): Promise<number | null> {
  const files = tablesIn(dataDir, fileSystem)
  try {
    return await withSalvage(files, async (salvage) => {
      const tail = commandsAfter({ ...files, directory: dataDir }, salvage.appliedIndex)
      if (!(await (salvage.losses.length === 0 ? hasLostGarbage(files) : salvage.losesOnlyHistory(tail)))) return null
      if (!dryRun) {
        const engine = await Engine.open({ ...files, toleratesDamage: true })
        await thenClose(salvage.copyTo(engine), engine)
      }
      return salvage.compactedRevision
    })
  } catch (error) {
    return nullIfDamaged(error)
  }
}
