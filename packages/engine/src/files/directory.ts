/**
 * The engine's directory. Other names are ignored.
 *
 *     MANIFEST     the current state
 *     G-N.seg      segment N of generation G
 *     G-N.spare    copies of its branches, and of manifests
 *     G.staged     the manifest of a received state that is not in use yet
 *     G.tmp        a manifest that is being written
 */
import { quarantine } from '@balsa/raft'
import { type Context, corrupt, type EngineFiles, hasCode } from '../context.js'
import { byAge, emptyManifest, hasIntactRoot, MANIFEST, type Manifest, readManifest, writeManifest } from './manifest.js'
import { segmentName } from './segment.js'
import { isSpareName, lastManifestIn, spareName } from './spare-file.js'

const GENERATION_FILE = /^\d+(-\d+\.seg|-\d+\.spare|\.staged|\.tmp)$/

export const stagedName = (generation: number): string => `${generation}.staged`

export const segmentNames = ({ generation, segments }: Manifest): string[] => segments.map(({ id }) => segmentName(generation, id))

const spareNames = ({ generation, segments }: Manifest): string[] => segments.map(({ id }) => spareName(generation, id))

export const namesIn = async ({ fileSystem, directory }: Context): Promise<readonly string[]> =>
  (await fileSystem.exists(directory)) ? fileSystem.list(directory) : []

/** Returns null if the directory has never held a state. Changes nothing. */
export async function findManifest(context: Context): Promise<Manifest | null> {
  const names = await namesIn(context)
  if (names.includes(MANIFEST)) return readUnlessStale(context, names)
  // The first manifest is durable before any segment is created.
  if (names.some((name) => name.endsWith('.seg'))) throw corrupt(context.path(MANIFEST), 'it is missing')
  return null
}

/** Opening a stale manifest would delete the segments of the newer state, which the log may no longer replace. */
async function readUnlessStale(context: Context, names: readonly string[]): Promise<Manifest> {
  const copies: (Manifest | null)[] = []
  // Before the manifest, which a running engine may replace meanwhile.
  for (const name of names.filter(isSpareName)) copies.push(await lastManifestIn(context, name))
  const manifest = await readManifest(context, MANIFEST)
  for (const copy of copies) {
    if (copy === null || byAge(copy, manifest) <= 0 || !(await hasIntactRoot(context, copy))) continue
    throw corrupt(context.path(MANIFEST), `it is an older copy, at index ${manifest.appliedIndex} instead of ${copy.appliedIndex}`)
  }
  return manifest
}

export async function createDirectory(context: Context): Promise<Manifest> {
  const manifest = emptyManifest(1)
  await context.retry(() => context.fileSystem.makeDirectory(context.directory))
  await removeLeftovers(context, manifest)
  await writeManifest(context, MANIFEST, manifest)
  return manifest
}

/** Removes the files of unfinished work. Returns the received states that can still be adopted. */
export async function removeLeftovers(context: Context, current: Manifest): Promise<Manifest[]> {
  const { fileSystem, directory } = context
  // After a process crash the manifest may not be durable yet, and a power cut would bring back one that needs these files.
  await fileSystem.syncDirectory(directory)
  const names = (await namesIn(context)).filter((name) => GENERATION_FILE.test(name))
  const staged: Manifest[] = []
  for (const name of names.filter((each) => each.endsWith('.staged'))) {
    try {
      const manifest = await readManifest(context, name)
      if (manifest.appliedIndex > current.appliedIndex) staged.push(manifest)
    } catch (error) {
      // If the log needs this state, the replica reports the loss.
      if (!hasCode(error, 'CORRUPT')) throw error
    }
  }
  const stagedNames = staged.map(({ generation }) => stagedName(generation))
  const kept = new Set([...[current, ...staged].flatMap(segmentNames), ...spareNames(current), ...stagedNames])
  const leftovers = names.filter((name) => !kept.has(name))
  for (const name of leftovers) await fileSystem.remove(context.path(name))
  // Their names will be used again.
  if (leftovers.length > 0) await fileSystem.syncDirectory(directory)
  return staged
}

/** Renames the files of a closed engine to `*.damaged`, so that it opens empty. It can be repeated after a crash. */
export async function quarantineFiles({ fileSystem, directory }: EngineFiles): Promise<void> {
  if (!(await fileSystem.exists(directory))) return
  await quarantine(fileSystem, directory, (name) => GENERATION_FILE.test(name))
  // Last, because segments without a manifest would hide how old the state is.
  await quarantine(fileSystem, directory, (name) => name === MANIFEST)
}
