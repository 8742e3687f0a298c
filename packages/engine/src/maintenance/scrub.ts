import { hasCode, type OnScanProgress } from '../context.js'
import { MANIFEST, type Manifest, readManifest } from '../files/manifest.js'
import type { State } from '../state.js'
import type { Reclaimer } from './reclaimer.js'
import { readEverything } from './scan.js'

const CHUNKS_PER_READ = 4

/**
 * Reads the files of the newest checkpoint sequentially and verifies their checksums. If only garbage or a redundant copy is corrupt, it
 * repairs the file by rewriting it. `check` cancels the scrub by throwing.
 *
 * @throws CORRUPT if live data is damaged.
 */
export async function scrub(state: State, reclaimer: Reclaimer, check: () => void, onProgress?: OnScanProgress): Promise<void> {
  const { manifest, context } = state
  const unpin = state.segments.pin()
  let damaged: readonly number[]
  try {
    damaged = await damagedSegments(state, manifest, (bytes, totalBytes) => {
      check()
      onProgress?.(bytes, totalBytes)
    })
    if (damaged.length > 0) await context.inSlices(readEverything(state.nodes, manifest, check))
  } finally {
    unpin()
  }
  if (damaged.length > 0 || !(await isManifestIntact(state, manifest))) await reclaimer.rewrite(({ id }) => damaged.includes(id))
}

async function damagedSegments({ context, segments }: State, manifest: Manifest, onProgress: OnScanProgress): Promise<number[]> {
  const totalBytes = manifest.segments.reduce((sum, { length }) => sum + length, 0)
  const memory = new Uint8Array(CHUNKS_PER_READ * context.limits.chunkBytes)
  const damaged: number[] = []
  let bytes = 0
  for (const { id, length, crc } of manifest.segments) {
    const segment = segments.get(id)
    let found = 0
    let isUnreadable = false
    for (let offset = 0; offset < length; offset += memory.length) {
      const count = Math.min(memory.length, length - offset)
      try {
        found = context.crc32(await segment.readDurable(offset, count, memory.subarray(0, count)), found)
      } catch (error) {
        if (!hasCode(error, 'IO_ERROR')) throw error
        isUnreadable = true
      }
      bytes += count
      onProgress(bytes, totalBytes)
    }
    // A deleted file counts as damaged: its open handle still reads, but the next startup would fail.
    if (found !== crc || isUnreadable || !(await context.fileSystem.exists(segment.path))) damaged.push(id)
  }
  return damaged
}

async function isManifestIntact({ context }: State, known: Manifest): Promise<boolean> {
  if (!(await context.fileSystem.exists(context.path(MANIFEST)))) return false
  try {
    const { isIntact, appliedIndex } = await readManifest(context, MANIFEST)
    return isIntact && appliedIndex >= known.appliedIndex
  } catch (error) {
    if (hasCode(error, 'CORRUPT')) return false
    throw error
  }
}
