/** Recovers what is still readable from a stopped member's corrupt tables. The rules are in machine/salvage. */
import { Engine, type EngineFiles, firstIntact, listCheckpoints, sampleOf, StoredState } from '@balsa/engine/internal'
import { Salvage } from '@balsa/machine/internal'
import type { FileSystem } from '@balsa/raft'
import { commandsAfter, isDamage, nullIfDamaged } from '@balsa/raft/internal'
import { openUnconverted } from '../legacy/conversion.js'
import { tablesIn } from './engine-files.js'
import { planRewind } from './rewind.js'
import { Slice } from './slice.js'
import { thenClose } from './then-close.js'

type Checkpoint = Parameters<typeof StoredState.openAt>[1]
type Use<Result> = (salvage: Salvage) => Promise<Result>

async function survey<Result>(tables: Parameters<typeof Salvage.survey>[0], use: Use<Result>): Promise<Result> {
  const slice = new Slice()
  if (tables instanceof StoredState) await tables.useSpares()
  return use(await Salvage.survey(tables, () => (slice.isOver ? slice.next() : null)))
}

/** Scans the current tables for losses, and passes the result to `use`. Null without tables. @throws CORRUPT if the manifest is lost. */
async function withCurrent<Result>(files: EngineFiles, use: Use<Result>): Promise<Result | null> {
  const old = await openUnconverted(files)
  const tables = old ?? (await StoredState.open(files))
  if (tables === null) return null
  try {
    if (old?.check.state.isStaged === true) old.file.fail('it holds an interrupted batch, which only an intact file can complete')
    await old?.verify(undefined, { toleratesBadValues: true })
    return await survey(tables, use)
  } finally {
    await tables.close()
  }
}

async function withCheckpoint<Result>(files: EngineFiles, checkpoint: Checkpoint, use: Use<Result>): Promise<Result> {
  const tables = await StoredState.openAt(files, checkpoint)
  return thenClose(survey(tables, use), tables)
}

/** Calls `use` with a sample of the checkpoints, newest first, and ends with the first intact one. */
export async function withEarlierCheckpoints(dataDir: string, use: Use<void>): Promise<void> {
  const files = tablesIn(dataDir)
  const earlier = await listCheckpoints(files)
  const intact = await firstIntact(files, earlier)
  const candidates = intact === null ? earlier : earlier.slice(0, earlier.indexOf(intact) + 1)
  for (const checkpoint of sampleOf(candidates)) await withCheckpoint(files, checkpoint, use).catch(nullIfDamaged)
}

/**
 * Calls `use` once, with a checkpoint that leads to the newest state: the current one if it is intact, else an intact one from which the
 * log can be replayed, else the newest. Returns null if there are no tables. @throws CORRUPT if no manifest is left.
 */
export async function withSalvage<Result>(dataDir: string, use: Use<Result>, fileSystem?: FileSystem): Promise<Result | null> {
  const files = tablesIn(dataDir, fileSystem)
  const findIntact = async () => (await planRewind(files, { ...files, directory: dataDir }))?.checkpoint
  let isSurveyed = false
  try {
    return await withCurrent(files, async (salvage) => {
      isSurveyed = true
      const intact = salvage.losses.length === 0 ? undefined : await findIntact()
      return intact === undefined ? use(salvage) : withCheckpoint(files, intact, use)
    })
  } catch (error) {
    const checkpoint = isSurveyed || !isDamage(error) ? undefined : ((await findIntact()) ?? (await listCheckpoints(files))[0])
    if (checkpoint === undefined) throw error
    return withCheckpoint(files, checkpoint, use)
  }
}

/** Whether verification fails although all entries are readable: a file is truncated, or only the spare copy of a tree node is intact. */
async function hasLostGarbage(files: EngineFiles): Promise<boolean> {
  const stored = await StoredState.open(files)
  return stored !== null && (await thenClose(stored.verify(), stored).catch(nullIfDamaged)) === null
}

/**
 * If only old revisions are corrupt, rewrites the tables without them and returns the new compacted revision; otherwise returns null. Use
 * it only on a single-member cluster, because the state would differ from that of any peer.
 */
export async function dropDamagedHistory(
  dataDir: string,
  { fileSystem, dryRun = false }: { readonly fileSystem?: FileSystem; readonly dryRun?: boolean } = {},
): Promise<number | null> {
  const files = tablesIn(dataDir, fileSystem)
  try {
    return await withCurrent(files, async (salvage) => {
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
