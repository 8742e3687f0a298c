/**
 * The engine's directory. Other names are ignored.
 *
 *     MANIFEST     the current state
 *     G-N.seg      segment N of generation G
 *     G-N.spare    copies of its branches, and of manifests
 *     G.staged     the manifest of a received state that is not in use yet
 *     G.tmp        a manifest that is being written
 */
import { quarantine } from '@balsa/raft/internal'
import { type EngineContext, corrupt, type EngineFiles, hasCode } from '../context.js'
import { byAge, emptyManifest, hasIntactRoot, MANIFEST, type Manifest, readManifest, writeManifest } from './manifest.js'
import { segmentName } from './segment.js'
import { isSpareName, lastManifestIn, spareName } from './spare-file.js'

const GENERATION_FILE = /^\d+(-\d+\.seg|-\d+\.spare|\.staged|\.tmp)$/

export const stagedName = (generation: number): string => `${generation}.staged`

export const segmentNames = ({ generation, segments }: Manifest): string[] => segments.map(({ id }) => segmentName(generation, id))

const spareNames = ({ generation, segments }: Manifest): string[] => segments.map(({ id }) => spareName(generation, id))

export const namesIn = async ({ fileSystem, directory }: EngineContext): Promise<readonly string[]> =>
  (await fileSystem.exists(directory)) ? fileSystem.list(directory) : []

/** Reads the current manifest, without changing any file. Returns null if the directory has never held a state. */
export async function findManifest(context: EngineContext): Promise<Manifest | null> {
  const names = await namesIn(context)
  if (names.includes(MANIFEST)) return readUnlessStale(context, names)
  // The first manifest is durable before any segment is created, so segments without a manifest mean corruption.
  if (names.some((name) => name.endsWith('.seg'))) throw corrupt(context.path(MANIFEST), 'it is missing')
  return null
}

/** Reads MANIFEST. Throws if a spare file has a newer manifest, because opening the stale one would delete the newer state's segments. */
async function readUnlessStale(context: EngineContext, names: readonly string[]): Promise<Manifest> {
  const copies: (Manifest | null)[] = []
  // Read the spare files first, because a running engine may replace MANIFEST in the meantime.
  for (const name of names.filter(isSpareName)) copies.push(await lastManifestIn(context, name))
  const manifest = await readManifest(context, MANIFEST)
  for (const copy of copies) {
    if (copy === null || byAge(copy, manifest) <= 0 || !(await hasIntactRoot(context, copy))) continue
    throw corrupt(context.path(MANIFEST), `it is an older copy, at index ${manifest.appliedIndex} instead of ${copy.appliedIndex}`)
  }
  return manifest
}

export async function createDirectory(context: EngineContext): Promise<Manifest> {
  const manifest = emptyManifest(1)
  await context.retry(() => context.fileSystem.makeDirectory(context.directory))
  await removeLeftovers(context, manifest)
  await writeManifest(context, MANIFEST, manifest)
  return manifest
}

/** Removes the files of unfinished work. Returns the received states that can still be adopted. */
export async function removeLeftovers(context: EngineContext, current: Manifest): Promise<Manifest[]> {
  const { fileSystem, directory } = context
  // Sync first: after a process crash MANIFEST may not be durable, and a power loss could restore an older one that needs these files.
  await fileSystem.syncDirectory(directory)
  const names = (await namesIn(context)).filter((name) => GENERATION_FILE.test(name))
  const staged: Manifest[] = []
  for (const name of names.filter((each) => each.endsWith('.staged'))) {
    try {
      const manifest = await readManifest(context, name)
      if (manifest.appliedIndex > current.appliedIndex) staged.push(manifest)
    } catch (error) {
      // Skip a corrupt staged state. If the Raft log needs that state, the replica reports the loss.
      if (!hasCode(error, 'CORRUPT')) throw error
    }
  }
  const stagedNames = staged.map(({ generation }) => stagedName(generation))
  const kept = new Set([...[current, ...staged].flatMap(segmentNames), ...spareNames(current), ...stagedNames])
  const leftovers = names.filter((name) => !kept.has(name))
  for (const name of leftovers) await fileSystem.remove(context.path(name))
  // Make the removals durable, because the file names will be reused.
  if (leftovers.length > 0) await fileSystem.syncDirectory(directory)
  return staged
}

/** Renames the files of a closed engine to `*.damaged`, so that it opens empty. It can be repeated after a crash. */
export async function quarantineFiles({ fileSystem, directory }: EngineFiles): Promise<void> {
  if (!(await fileSystem.exists(directory))) return
  await quarantine(fileSystem, directory, (name) => GENERATION_FILE.test(name))
  // Move the manifest last. After a crash in between, it is the only record of how old the remaining segments are.
  await quarantine(fileSystem, directory, (name) => name === MANIFEST)
}
