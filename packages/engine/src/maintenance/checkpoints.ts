/**
 * Finds earlier checkpoints in a stopped member's spare files, and rewinds to one. Segments are append-only, so an earlier checkpoint
 * stays readable until one of its segments is deleted.
 *
 * Safety: every manifest here was once durable, so it names a prefix of the committed log. A checkpoint is used only after all its entries
 * have passed their checksums. The caller must check that the Raft log has the entries that follow it.
 */
import { EngineContext, type EngineFiles, hasCode } from '../context.js'
import { namesIn } from '../files/directory.js'
import { byAge, decodeManifest, MANIFEST, type Manifest, readManifest, writeManifest } from '../files/manifest.js'
import { segmentName } from '../files/segment.js'
import { isSpareName, readSpare, recordsIn } from '../files/spare-file.js'
import { StoredState } from './stored-state.js'

function nullIfUnreadable(error: unknown): null {
  if (hasCode(error, 'CORRUPT', 'IO_ERROR')) return null
  throw error
}

/** Returns the manifests in MANIFEST and the spare files, newest first. */
export async function listCheckpoints(files: EngineFiles): Promise<Manifest[]> {
  const context = new EngineContext(files)
  const names = await namesIn(context)
  const found: Manifest[] = []
  for (const name of names.filter(isSpareName).sort((a, b) => a.length - b.length || (a < b ? -1 : 1)))
    for (const { bytes } of recordsIn(context, await readSpare(context, name))) found.push(...[decodeManifest(context, bytes) ?? []].flat())
  const current = names.includes(MANIFEST) ? await readManifest(context, MANIFEST).catch(nullIfUnreadable) : null
  // Reclaiming space can write several manifests at one index. The sort is stable, so it keeps them in order.
  return [...(current === null ? [] : [current]), ...found].sort(byAge).reverse()
}

const isPowerOfTwo = (number: number): boolean => (number & (number - 1)) === 0

/** Returns the first checkpoints, later ones at growing distances, and the last. */
export const sampleOf = (checkpoints: readonly Manifest[]): Manifest[] =>
  checkpoints.filter((_, at) => isPowerOfTwo(at) || at === checkpoints.length - 1)

/** Returns the first intact checkpoint among a sample of the list, or null. It tries only a sample, as each may read the whole state. */
export async function firstIntact(files: EngineFiles, checkpoints: readonly Manifest[]): Promise<Manifest | null> {
  const sizes = await segmentSizes(new EngineContext(files))
  const complete = checkpoints.filter(({ generation, segments }) =>
    segments.every(({ id, length }) => (sizes.get(segmentName(generation, id)) ?? 0) >= length),
  )
  for (const manifest of sampleOf(complete)) {
    const stored = await StoredState.openAt(files, manifest)
    try {
      if ((await stored.verify().catch(nullIfUnreadable)) !== null) return manifest
    } finally {
      await stored.close()
    }
  }
  return null
}

async function segmentSizes(context: EngineContext): Promise<Map<string, number>> {
  const sizes = new Map<string, number>()
  for (const name of (await namesIn(context)).filter((each) => each.endsWith('.seg'))) {
    const handle = await context.fileSystem.open(context.path(name), 'read')
    try {
      sizes.set(name, await handle.size())
    } finally {
      await handle.close()
    }
  }
  return sizes
}

/** Makes the checkpoint current. The next startup deletes what was written after it. Safe to repeat after a crash. */
export async function rewindTo(files: EngineFiles, manifest: Manifest): Promise<void> {
  const context = new EngineContext(files)
  const temporary = context.path(`${manifest.generation}.tmp`)
  if (await context.fileSystem.exists(temporary)) await context.fileSystem.remove(temporary)
  await writeManifest(context, MANIFEST, manifest)
  // Truncate newer manifests from the spare files, because they would make the new MANIFEST look stale.
  for (const name of (await namesIn(context)).filter(isSpareName)) {
    let keptBytes = 0
    for (const { bytes, end } of recordsIn(context, await readSpare(context, name))) {
      const found = decodeManifest(context, bytes)
      if (found !== null && byAge(found, manifest) > 0) break
      keptBytes = end
    }
    const handle = await context.fileSystem.open(context.path(name), 'readwrite')
    try {
      await handle.truncate(keptBytes)
      await handle.datasync()
    } finally {
      await handle.close()
    }
  }
}
